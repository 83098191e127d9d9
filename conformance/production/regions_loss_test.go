package production

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
)

// disaster has what both runbooks share of the loss of a region. The clients run in home, except while it is lost or being rebuilt.
// conformance/comeback has all the ways in which a region can return, with single nodes and idle clients.
type disaster struct {
	home, survivor *region
	payments       *payments
	auditor        int // the number of the only auditor who may read the payments
	reconnect      func()
}

func newDisaster(home, survivor *region, offsets offsetPromise) *disaster {
	d := &disaster{home: home, survivor: survivor, payments: &payments{t: home.t, offsets: offsets}}
	home.run("admin", "acl allow", auditorACL(d.auditor)...)
	d.payments.start(home)
	return d
}

func (d *disaster) announce(step string) { d.home.t.Log(time.Now().Format(time.TimeOnly), "##", step) }

func auditorACL(number int) []string {
	return []string{fmt.Sprint("auditor-", number), "read", "topic:" + paymentsTopic}
}

// replaceAuditor grants one ACL and revokes another, so that a region with older ACLs both lacks one and allows too much.
func (d *disaster) replaceAuditor(r *region) {
	r.run("admin", "acl allow", auditorACL(d.auditor+1)...)
	r.run("admin", "acl remove --yes", auditorACL(d.auditor)...)
	d.auditor++
}

var auditors = regexp.MustCompile(`auditor-\d+`)

func (d *disaster) checkAuditor(r *region) error {
	got, want := auditors.FindAllString(r.run("admin", "acl list"), -1), fmt.Sprint("auditor-", d.auditor)
	if !slices.Equal(slices.Compact(got), []string{want}) {
		return fmt.Errorf("the ACLs in %s name %q, want only %s", r.name, got, want)
	}
	return nil
}

// awaitReplicated returns when the region without clients has the ACLs, records and offsets of the account.
func (d *disaster) awaitReplicated(r *region) {
	r.await(r.name+" has the ACLs", func() error { return d.checkAuditor(r) })
	d.payments.awaitReplicated(r)
}

// backUp takes a backup of home whose records, offsets and ACLs are outdated at the next loss.
func (d *disaster) backUp() {
	d.home.run("backup", "backup run --once --exclude millrace-test-.*")
}

// cutOff makes home silent for the other region, while it still acknowledges the writes of its clients.
func (d *disaster) cutOff() {
	d.replaceAuditor(d.home)
	d.awaitReplicated(d.survivor)
	d.reconnect = network.Cut(d.home.hosts, d.survivor.hosts, apart.All)
	d.payments.awaitMore(d.home)
}

// loseHome kills home under its running applications. They are then stopped, which is the first step of both runbooks.
func (d *disaster) loseHome(stopApplications ...func()) {
	d.home.lose()
	var stopping sync.WaitGroup
	for _, stop := range append(stopApplications, d.payments.abandon) {
		stopping.Go(stop)
	}
	stopping.Wait()
}

// resume moves the payments to the promoted region.
func (d *disaster) resume() {
	d.payments.checkFailover(d.survivor)
	require(d.home.t, d.checkAuditor(d.survivor))
	d.payments.start(d.survivor)
	d.replaceAuditor(d.survivor)
}

// failBack moves the payments home with a planned failover, once home is a complete copy again.
func (d *disaster) failBack(moveOtherClients func()) {
	d.awaitReplicated(d.home)
	require(d.home.t, d.checkAuditor(d.survivor))
	d.checkSurvivorUnharmed()
	d.payments.stopWithBacklog(d.survivor)
	moveOtherClients()
	d.payments.start(d.home)
}

// finish checks the last failback, as the next loss does for the others.
func (d *disaster) finish() {
	d.awaitReplicated(d.survivor)
	d.payments.stopWithBacklog(d.home)
	d.checkSurvivorUnharmed()
	d.survivor.canary.finish()
}

func (d *disaster) checkSurvivorUnharmed() {
	d.survivor.askDoctor(func(node.Check) bool { return false })
}

// rules returns all ACLs and quotas.
func (r *region) rules() string { return r.run("admin", "acl list") + r.run("admin", "quota list") }

func (r *region) requireRules(want string) {
	r.t.Helper()
	if got := r.rules(); got != want {
		r.t.Fatalf("the damaged region has changed the rules of %s from\n%s\nto\n%s", r.name, want, got)
	}
}

// startEmpty starts the nodes of a lost region without its disks, its object storage and the state of its applications.
func (r *region) startEmpty() {
	for _, m := range r.nodes {
		require(r.t, os.RemoveAll(m.logDir))
	}
	require(r.t, os.RemoveAll(r.path("tier")))
	require(r.t, os.Mkdir(r.path("tier"), 0o700))
	r.stateDir = r.t.TempDir()
	r.startNodes()
}

// topics returns the sorted names of all topics but Kafka's internal ones.
func (r *region) topics() []string {
	admin := kadm.NewClient(r.connect("admin"))
	defer admin.Close()
	topics, err := admin.ListTopics(r.ctx)
	require(r.t, err)
	return topics.Names()
}

// awaitEmptyGroups waits for the sessions of the members that were lost with the region.
func (r *region) awaitEmptyGroups() {
	admin := kadm.NewClient(r.connect("admin"))
	defer admin.Close()
	r.await("the lost members in "+r.name+" have timed out", func() error {
		groups, err := admin.ListGroups(r.ctx)
		for _, group := range groups {
			if group.State != "Empty" {
				return fmt.Errorf("%s is %s", group.Group, group.State)
			}
		}
		return err
	})
}

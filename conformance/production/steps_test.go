package production

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// step is a procedure of the manual, or a failure that needs none. It updates the model, and returns with all processes started.
type step struct {
	name   string
	length length
	budget time.Duration // the longest outage, until the cluster has recovered
	run    func(*rehearsal)
	manual string
}

type length int

const (
	quick length = iota // the short calendar may draw it
	slow
)

var (
	upgradeStep  = step{"upgrade", slow, routine, upgrade, "docs/start/install.md#upgrades"}
	rollbackStep = step{"rollback", slow, routine, rollBack, "docs/start/install.md#upgrades"}
)

var steps = []step{
	{"roll", slow, routine, roll, "docs/operate/balancing.md#rolling-restarts-and-upgrades"},
	{"scale", slow, routine, scale, "docs/operate/balancing.md#decommission-a-broker"},
	{"reset-group", quick, routine, resetGroup, "docs/use/groups.md"},
	{"create-and-delete", quick, routine, createAndDelete, "docs/use/apply.md"},
	{"compact", slow, routine, compact, "docs/operate/operations.md#compaction"},

	{"rotate-password", quick, routine, rotatePassword, "docs/operate/multi-tenancy.md#rotate-a-password-without-downtime"},
	{"rotate-certificates", quick, routine, rotateCertificates, "docs/operate/access.md#tls"},
	{"replace-ca", slow, routine, replaceAuthority, "docs/operate/security-changes.md#replace-the-certificate-authority"},

	{"kill-node", quick, nodeFailure, killNode, "docs/operate/cluster.md#node-failures"},
	{"pause-node", slow, nodeFailure, pauseNode, "docs/operate/cluster.md#node-failures"},
	{"degrade-node", slow, nodeFailure, degradeNode, "docs/operate/cluster.md#node-failures"},
	{"kill-all-nodes", slow, fullOutage, killAllNodes, "docs/operate/operations.md#durability-and-fsync"},
	{"suspend-all", slow, fullOutage, suspendAll, "docs/reference/fault-model.md"},
	{"kill-services", slow, routine, killServices, "docs/operate/health.md#detecting-a-stopped-service"},

	{"accept-loss", slow, routine, acceptLoss, "docs/operate/operations.md#accepting-data-loss"},
	{"elect-unclean", slow, routine, electUnclean, "docs/reference/recovery.md#partitions-restored-from-a-disk-snapshot"},
	{"lose-quorum", slow, fullOutage, loseQuorum, "docs/runbooks/quorum-lost.md#if-a-majority-is-lost-for-good"},
	{"lose-objects", slow, fullOutage, loseObjects, "docs/operate/tiered-storage.md#when-an-object-is-missing-or-damaged"},
	{"damage-backup", slow, routine, damageBackup, "docs/operate/backup.md#restore-from-a-damaged-backup"},

	{"replace-disk", slow, nodeFailure, replaceDisk, "docs/operate/operations.md#troubleshooting-by-log-message"},
	{"restore-disk", slow, nodeFailure, restoreDisk, "docs/operate/operations.md#restoring-a-broker-from-a-disk-snapshot"},
	{"recopy", quick, routine, recopy, "docs/operate/verify.md#when-a-replica-differs"},
	{"undelete", quick, routine, undelete, "docs/operate/backup.md#recover-a-deleted-topic"},
	{"undo-release", slow, routine, undoRelease, "docs/operate/backup.md#undo-a-bad-release"},
	{"restore-cluster", slow, routine, restoreCluster, "docs/operate/backup.md#restore-a-lost-cluster"},
	{"promote-link", slow, routine, promoteLink, "docs/move/linking.md#the-cut-over"},
}

// otherProcedures has the links in the manual's table of disasters that no step names, and what runs each.
var otherProcedures = map[string]string{
	"docs/operate/tiered-storage.md#when-all-disks-of-a-partition-are-lost": "the step elect-unclean",
	"docs/operate/kubernetes.md#a-lost-volume-or-machine":                   "TestNodes in conformance/kubernetes",
	"docs/operate/cluster.md#add-or-remove-controllers":                     "TestAStaticVoterIsReplaced and TestVotersChange in nodetest",
}

// runbookSteps has the runbooks whose procedure is that of a step, which names the page with the details.
var runbookSteps = map[string]string{
	"docs/runbooks/disk-failure.md#replace-the-disk": "replace-disk",
	"docs/runbooks/lost-machine.md":                  "replace-disk",
	"docs/runbooks/partition-offline.md":             "elect-unclean",
}

// regionLosses are the procedures that the tests of unplanned failovers rehearse on two sites.
var regionLosses = []string{"docs/move/standby.md#unplanned-failover", "docs/move/failover.md#fail-over"}

func TestEveryDisasterHasAStep(t *testing.T) {
	page := string(must(os.ReadFile("../../docs/operate/disaster-recovery.md")))
	table := regexp.MustCompile(`(?m)^\| what happened .*\n.*\n((?:\|.*\n)+)`).FindStringSubmatch(page)
	if table == nil {
		t.Fatal("the page has no table of procedures")
	}
	for row := range strings.Lines(table[1]) {
		rehearsed := false
		for _, link := range regexp.MustCompile(`\]\((.*?)\)`).FindAllStringSubmatch(row, -1) {
			procedure := path.Join("docs/operate", link[1])
			rehearses := func(s step) bool { return s.manual == procedure || s.name == runbookSteps[procedure] }
			if slices.Contains(regionLosses, procedure) || slices.ContainsFunc(steps, rehearses) {
				rehearsed = true
			} else if otherProcedures[procedure] == "" {
				t.Errorf("nothing runs %s", procedure)
			}
		}
		if !rehearsed {
			t.Errorf("no step rehearses this row:\n%s", row)
		}
	}
}

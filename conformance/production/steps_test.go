package production

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// step is a procedure of the manual, or a failure that needs none. It updates the model, and returns with all processes started.
type step struct {
	name   string
	length length
	run    func(*rehearsal)
	manual string
}

type length int

const (
	quick length = iota // the short calendar may draw it
	slow
)

var (
	upgradeStep  = step{"upgrade", slow, upgrade, "docs/start/install.md#upgrades"}
	rollbackStep = step{"rollback", slow, rollBack, "docs/start/install.md#upgrades"}
)

var steps = []step{
	{"roll", slow, roll, "docs/operate/balancing.md#rolling-restarts-and-upgrades"},
	{"scale", slow, scale, "docs/operate/balancing.md#decommission-a-broker"},
	{"reset-group", quick, resetGroup, "docs/use/groups.md"},
	{"create-and-delete", quick, createAndDelete, "docs/use/apply.md"},
	{"compact", slow, compact, "docs/operate/operations.md#compaction"},

	{"rotate-password", quick, rotatePassword, "docs/operate/multi-tenancy.md#rotate-a-password-without-downtime"},
	{"rotate-certificates", quick, rotateCertificates, "docs/operate/access.md#tls"},
	{"replace-ca", slow, replaceAuthority, "docs/operate/security-changes.md#replace-the-certificate-authority"},

	{"kill-node", quick, killNode, "docs/operate/cluster.md#node-failures"},
	{"pause-node", slow, pauseNode, "docs/operate/cluster.md#node-failures"},
	{"kill-all-nodes", slow, killAllNodes, "docs/operate/operations.md#durability-and-fsync"},
	{"suspend-all", slow, suspendAll, "docs/reference/fault-model.md"},
	{"kill-services", slow, killServices, "docs/operate/health.md#detecting-a-stopped-service"},

	{"accept-loss", slow, acceptLoss, "docs/operate/operations.md#accepting-data-loss"},
	{"elect-unclean", slow, electUnclean, "docs/reference/recovery.md#partitions-restored-from-a-disk-snapshot"},
	{"lose-quorum", slow, loseQuorum, "docs/operate/cluster.md#permanent-loss-of-the-controller-quorum"},
	{"lose-objects", slow, loseObjects, "docs/operate/tiered-storage.md#when-an-object-is-missing-or-damaged"},
	{"damage-backup", slow, damageBackup, "docs/operate/backup.md#restore-from-a-damaged-backup"},

	{"replace-disk", slow, replaceDisk, "docs/operate/operations.md#troubleshooting-by-log-message"},
	{"restore-disk", slow, restoreDisk, "docs/operate/operations.md#restoring-a-broker-from-a-disk-snapshot"},
	{"recopy", quick, recopy, "docs/operate/verify.md#when-a-replica-differs"},
	{"undelete", quick, undelete, "docs/operate/backup.md#recover-a-deleted-topic"},
	{"undo-release", slow, undoRelease, "docs/operate/backup.md#undo-a-bad-release"},
	{"restore-cluster", slow, restoreCluster, "docs/operate/backup.md#restore-a-lost-cluster"},
	{"promote-link", slow, promoteLink, "docs/move/linking.md#the-cut-over"},
}

// otherProcedures has the links in the manual's table of disasters that no step names, and what runs each.
var otherProcedures = map[string]string{
	"docs/operate/tiered-storage.md#when-all-disks-of-a-partition-are-lost": "the step elect-unclean",
	"docs/operate/kubernetes.md#a-lost-volume-or-machine":                   "TestNodes in conformance/kubernetes",
	"docs/operate/cluster.md#add-or-remove-controllers":                     "TestAStaticVoterIsReplaced and TestVotersChange in nodetest",
	"docs/move/failover.md#fail-over":                                       "conformance/documents",
}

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
			if slices.ContainsFunc(steps, func(s step) bool { return s.manual == procedure }) {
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

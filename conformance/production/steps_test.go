package production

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

var upgradeStep = step{"upgrade", slow, upgrade, "docs/start/install.md#upgrades"}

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
	{"kill-services", slow, killServices, "docs/operate/health.md#detecting-a-stopped-service"},

	{"replace-disk", slow, replaceDisk, "docs/operate/operations.md#troubleshooting-by-log-message"},
	{"restore-disk", slow, restoreDisk, "docs/operate/operations.md#restoring-a-broker-from-a-disk-snapshot"},
	{"recopy", quick, recopy, "docs/operate/verify.md#when-a-replica-differs"},
	{"undelete", quick, undelete, "docs/operate/backup.md#recover-a-deleted-topic"},
	{"undo-release", slow, undoRelease, "docs/operate/backup.md#undo-a-bad-release"},
	{"restore-cluster", slow, restoreCluster, "docs/operate/backup.md#restore-a-lost-cluster"},
	{"promote-link", slow, promoteLink, "docs/move/linking.md#the-cut-over"},
}

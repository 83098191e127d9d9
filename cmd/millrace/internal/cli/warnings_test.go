package cli_test

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestWarningsLeaveNoDenialInTheAuditLog(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("audit.topic", "audit"), kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	s.cluster.CreateTopic("t", 1)
	s.run("v\n", "produce", "t")
	for _, group := range []string{"own", "foreign"} {
		s.tells(0, "group reset "+group+" t --to start --execute", "")
	}
	for _, rule := range []string{"ANONYMOUS delete topic:t", "other all group:foreign", "other all topic:last", "other alter cluster"} {
		s.tells(0, "acl allow "+rule, "Added")
	}
	s.tells(0, "config describe group own", "")
	s.tells(0, "group delete own", "1 unread record")
	s.tells(0, "topic delete t", "Deleted")
	s.tells(1, "topic delete last", "last")
	s.comesToSay(`"name":"last","allowed":false`, "consume audit")
	for line := range strings.Lines(s.run("", "consume", "audit")) {
		if strings.Contains(line, `"name":"t","allowed":false`) || strings.Contains(line, `"name":"foreign","allowed":false`) {
			t.Error(line)
		}
	}
}

func TestLinkCommandsWarnOfTheirEffects(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	source, s := newShell(t), newShell(t)
	source.cluster.CreateTopic("t", 1)
	source.run("a\nb\n", "produce", "t")
	s.tells(0, "link create l --topics t --from "+source.cluster.Addrs()[0], "")
	s.comesToSay("a\nb\n", "consume t")
	s.tells(0, "link restart l t --dry-run", "deletes up to 2 records")
	s.tells(0, "link alter l --unset link.rat", "link.rat is not set")
}

func TestBackupWarnsOfAMisspelledExclusion(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("logs", 1)
	s.reports(0, "--exclude lgos matches no topic", "", "backup", "run", t.TempDir(), "--once", "--exclude", "lo.*,lgos")
}

package cli_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestOnlyTheFirstProtectedTopicNeedsAllControllers(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const protect = "deletion.protection.enable=true"
	s := newShell(t, kafkatest.Controllers(3))
	s.tells(0, "topic create first -c "+protect, "Created")
	s.cluster.StopNode(4)
	s.comesToSay("Would create", "topic create second --dry-run -c "+protect)
	s.comesToSay("Altered", "config delete topic first deletion.protection.enable")
	s.tells(1, "topic create second -c "+protect, "node 4 does not answer")
	s.tells(1, "config set topic first "+protect, "node 4 does not answer")
}

package cli_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestATopicCanBeProtectedWhileAControllerIsDown(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const protect = "deletion.protection.enable=true"
	s := newShell(t, kafkatest.Controllers(3))
	s.tells(0, "topic create first", "Created")
	s.cluster.StopNode(4)
	s.comesToSay("Would create", "topic create second --dry-run -c "+protect)
	s.comesToSay("Altered", "config set topic first "+protect)
}

func TestApplyRespectsDeletionProtection(t *testing.T) {
	t.Parallel()
	const topic = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaTopic\nmetadata: {name: t}\nspec: "
	s := newShell(t)
	s.tells(0, "topic create t -c deletion.protection.enable=true", "Created")
	s.reports(0, "stays true", topic+"{config: {segment.ms: 3600000}}", "apply", "-f", "-")
	s.reports(1, "has deletion.protection.enable=true", topic+"{state: absent}", "apply", "-f", "-", "--dry-run")
	s.reports(0, "1 changed", topic+"{config: {deletion.protection.enable: null}}", "apply", "-f", "-")
	s.tells(0, "topic delete t", "Deleted")
}

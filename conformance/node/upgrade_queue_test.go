package node_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// A queue of the last release gets a dead letter, and two new ones get their start offsets. All continue after a rollback and a second upgrade.
func TestUpgradeOfQueuesIsRolledBack(t *testing.T) {
	previous, current := testrun.NeedsVariable(t, "MILLRACE_PREVIOUS"), node.Binary(t)
	t.Parallel()
	s := newSite(t, previous, thisCommit)
	runOn := func(binary string) {
		s.killAll()
		s.binary = binary
		s.main = s.startCluster("main")
	}
	hasLetter := func() error {
		if !strings.Contains(s.run("", "group dead-letters helpers -b", s.main), " tasks ") {
			return errors.New("it has none")
		}
		return nil
	}
	runOn(previous)
	writeUnfinishedShares(s)
	s.createTopic("mails", "old")

	runOn(current)
	checkUnfinishedShares(s)
	s.produce("tasks", kgo.NoCompression(), "invalid")
	s.must(equal(strings.Join(s.acknowledgeTasks(kgo.AckReject), " "), "invalid"))
	node.Await(t, "the group has a dead letter", hasLetter)
	for _, group := range []string{"early", "late"} {
		s.run("", "config set group "+group+" share.retry.backoff.ms=10 -b", s.main)
	}
	s.produce("mails", kgo.NoCompression(), "1")
	s.expectOutput("1\n", "consume mails --share early --count 1 -b", s.main)

	runOn(previous)
	s.produce("tasks", kgo.NoCompression(), "6")
	s.produce("mails", kgo.NoCompression(), "2")
	s.expectOutput("6\n", "consume tasks --share helpers --count 1 -b", s.main)
	s.expectOutput("2\n", "consume mails --share early --count 1 -b", s.main)
	s.run("", "config set group late share.retry.backoff.ms=20 -b", s.main)

	runOn(current)
	s.expectOutput("1\n2\n", "consume mails --share late --count 2 -b", s.main)
	s.must(hasLetter())
}

package cli_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/kafkatest"
)

func TestChecklistJudgesTheDefaultsBeforeATopicExists(t *testing.T) {
	t.Parallel()
	var options []kafkatest.Option
	var want []string
	for key, value := range map[string]string{
		"offsets.topic.replication.factor": "1", "transaction.state.log.replication.factor": "2", "transaction.state.log.min.isr": "1",
		"share.coordinator.state.topic.replication.factor": "3", "share.coordinator.state.topic.min.isr": "3",
		"default.replication.factor": "3", "min.insync.replicas": "3", "log.durability": "cache", "unclean.leader.election.enable": "true",
	} {
		options = append(options, kafkatest.Property(key, value))
		want = append(want, key+" is "+value)
	}
	s := newShell(t, options...)
	s.tells(1, "doctor --production", want...)
	_, out, _ := s.try("", "doctor", "--production")
	if !regexp.MustCompile(`^Not ready for production: .*\n\nfailed `).MatchString(out) || !strings.Contains(out, "\nmanual ") {
		t.Errorf("the verdict and the failures are not first:\n%s", out)
	}
}

package nodetest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/kafkatest"
)

// findingsOf asks a broker and the controllers that it adds.
func findingsOf(t *testing.T, broker *kgo.Broker) finding.Response {
	t.Helper()
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(finding.QuestionTag, finding.QueryControllersToo.Field())
	response, err := request.RequestWith(t.Context(), broker)
	if err != nil {
		t.Fatal(err)
	}
	var field []byte
	response.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == finding.QuestionTag {
			field = value
		}
	})
	answer, err := finding.ResponseOfField(field)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

// expectFindings compares what a broker answers, after so much time.
func expectFindings(t *testing.T, broker *kgo.Broker, after time.Duration, want ...string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait() // a question does not wait for a round that the same moment has begun
	var got []string
	for _, node := range findingsOf(t, broker).Nodes {
		for _, f := range node.Findings {
			line := strings.TrimSpace(fmt.Sprint(f.Severity, " ", f.Code, " ", f.Subject))
			if !f.Muted.IsZero() {
				line = "muted " + line
			}
			got = append(got, line)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(slices.Compact(got), want) {
		t.Fatalf("the findings are %q, want %q", got, want)
	}
}

func expectSubmission(t *testing.T, broker *kgo.Broker, s finding.Submission, want kafka.ErrorCode) {
	t.Helper()
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(finding.SubmissionTag, s.Field())
	response, err := request.RequestWith(t.Context(), broker)
	if err != nil {
		t.Fatal(err)
	}
	if got := kafka.ErrorCode(response.ErrorCode); got != want || (response.UnknownTags.Len() == 1) != (want == kafka.None) {
		t.Fatalf("%s: %v with %d tags, want %v", s.Bytes(), got, response.UnknownTags.Len(), want)
	}
}

// lasting is the delay of an error about the metadata, with the time to notice it and a round on each side.
const lasting = 25 * time.Second

func TestABrokerRelaysTheVerdictOfTheControllers(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.Brokers(1), kafkatest.Controllers(3), kafkatest.InMemory())
		broker := c.Client().Broker(1)
		expectFindings(t, broker, time.Second)
		active := controllerOf(t, broker)
		for _, node := range findingsOf(t, broker).Nodes {
			if node.Active != (int(node.Node) == active) {
				t.Errorf("node %d is the active controller, and the answer has %+v", active, node)
			}
		}

		c.StopNode(active)
		stopped := fmt.Sprint(" node/", active)
		expectFindings(t, broker, lasting, "note node.down"+stopped, "note check.unknown"+stopped)

		next := controllerOf(t, broker)
		c.KillNode(next)
		time.Sleep(lasting)
		own := findingsOf(t, broker).Nodes[0].Findings
		if !slices.ContainsFunc(own, func(f finding.Finding) bool { return f.Code == finding.QuorumNoLeader }) {
			t.Errorf("without a majority the broker has %+v", own)
		}
		expectSubmission(t, broker, finding.Submission{Forget: "backup/b"}, kafka.RequestTimedOut)

		c.StartNode(active)
		killed := fmt.Sprint(" node/", next)
		expectFindings(t, broker, lasting, "warning node.down"+killed, "unknown check.unknown"+killed)
	})
}

func TestAMuteEndsForGoodWhenItsFindingGetsWorse(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.Controllers(1), kafkatest.InMemory())
		broker := c.Client().Broker(1)
		c.KillNode(2)
		expectFindings(t, broker, lasting, "warning node.down node/2")
		mute := finding.NewMute(finding.NodeDown, "", time.Hour, findingsOf(t, broker).Nodes[1].Findings)
		expectSubmission(t, broker, finding.Submission{Mute: &mute}, kafka.None)
		if mutes := findingsOf(t, broker).Mutes; len(mutes) != 1 || mutes[0].By != "User:ANONYMOUS" {
			t.Errorf("the mutes are %+v", mutes)
		}
		expectFindings(t, broker, time.Second, "muted warning node.down node/2")

		c.KillNode(3)
		expectFindings(t, broker, lasting, "warning node.down node/2", "warning node.down node/3")
		c.StartNode(3)
		expectFindings(t, broker, lasting, "warning node.down node/2")
		expectSubmission(t, broker, finding.Submission{Unmute: &mute}, kafka.ResourceNotFound)
	})
}

func TestTheRosterOutlivesARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		broker := c.Client().Broker(1)
		report := &finding.ServiceReport{Service: "backup/b", Phase: finding.Running, Findings: []finding.Finding{finding.New(finding.CheckUnknown, "x", "")}}
		expectSubmission(t, broker, finding.Submission{Report: report}, kafka.None)
		expectFindings(t, broker, finding.Interval, "unknown check.unknown x")

		c.Restart()
		broker = c.Client().Broker(1)
		expectFindings(t, broker, finding.Interval, "note service.silent service/backup%2Fb")
		expectFindings(t, broker, finding.ReportSilence, "error service.silent service/backup%2Fb")
		expectSubmission(t, broker, finding.Submission{Forget: report.Service}, kafka.None)
		expectFindings(t, broker, 0)
	})
}

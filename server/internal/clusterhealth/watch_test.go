package clusterhealth

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func brief(found []finding.Finding) string {
	finding.Sort(found)
	var lines []string
	for _, f := range found {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(f.Severity, " ", f.Code, " ", f.Subject)))
	}
	return strings.Join(lines, "; ")
}

// watched is a watch with its metadata, its quorum and its clock. It begins with the brokers 1 and 2.
type watched struct {
	*Watch
	t      *testing.T
	latest *metadata.Image
	status quorum.Status
	now    time.Time
	late   time.Duration // how long ago the records were written that it reads
	looked int           // topics
}

func newWatched(t *testing.T) *watched {
	w := &watched{Watch: NewWatch(), t: t, latest: metadata.Empty(), now: noon}
	w.replay(&wire.RegisterBrokerRecord{BrokerID: 1}, &wire.RegisterBrokerRecord{BrokerID: 2})
	w.now = w.now.Add(time.Hour)
	return w
}

func (w *watched) replay(records ...wire.Message) {
	w.t.Helper()
	d := metadata.NewDelta(w.latest)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			w.t.Fatal(err)
		}
	}
	w.latest = d.Apply(w.latest.Offset()+1, 1, w.now.Add(-w.late).UnixMilli())
	w.Publish(w.latest, d, w.now)
	w.now = w.now.Add(time.Second)
}

func (w *watched) expect(when, want string) {
	w.t.Helper()
	w.looked = 0
	minInSync := func(*metadata.Image, string) int {
		w.looked++
		return 1
	}
	if got := brief(w.View(w.status, minInSync, w.now).Evaluate()); got != want {
		w.t.Errorf("%s: %q, want %q", when, got, want)
	}
}

func topicID(i int) kafka.TopicID { return kafka.TopicID{1, byte(i), byte(i >> 8)} }

func inSync(topic int, brokers ...int32) wire.Message {
	change := wire.NewPartitionChangeRecord()
	change.TopicID = topicID(topic)
	change.PartitionID = 0
	change.Isr = brokers
	return change
}

func (w *watched) createTopics(n int) {
	var records []wire.Message
	for i := range n {
		records = append(records, &wire.TopicRecord{Name: fmt.Sprint("t", i), TopicID: topicID(i)},
			&wire.PartitionRecord{TopicID: topicID(i), Replicas: []int32{1, 2}, Isr: []int32{1, 2}, Leader: 1})
	}
	w.replay(records...)
}

func TestAViewLooksAtAilingTopicsOnly(t *testing.T) {
	w := newWatched(t)
	w.createTopics(1000)
	w.expect("at first", "")
	w.replay(inSync(7, 1), inSync(8, 1), inSync(9, 1))
	w.replay(inSync(8, 1, 2), &wire.RemoveTopicRecord{TopicID: topicID(9)})
	w.expect("with one topic left that lags", "warning partition.under_replicated topic/t7/partition/0")
	if w.looked != 1 {
		t.Errorf("the view has looked at %d topics", w.looked)
	}
	w.replay(&wire.UnregisterBrokerRecord{BrokerID: 2})
	w.expect("without the registration", "warning node.down node/2")
}

func TestACleanStopIsANoteForSomeTime(t *testing.T) {
	for name, announce := range map[string]func(*watched){
		"by a notice": func(w *watched) {
			w.Notice(finding.Notice{Node: 2, Version: finding.EarlierRelease, Uptime: time.Hour, Stopping: true}, w.now)
		},
		"by the metadata": func(w *watched) { w.replay(&wire.BrokerRegistrationChangeRecord{BrokerID: 2, InControlledShutdown: 1}) },
	} {
		w := newWatched(t)
		w.createTopics(1)
		announce(w)
		w.replay(inSync(0, 1), &wire.FenceBrokerRecord{ID: 2})
		w.expect(name, "note node.down node/2")

		w.replay(&wire.RegisterBrokerRecord{BrokerID: 2, Fenced: true, IncarnationID: kafka.UUID{2}})
		w.Notice(finding.Notice{Node: 2, Version: finding.EarlierRelease}, w.now)
		w.expect(name+", while it starts", "note node.down node/2")
		w.replay(&wire.UnfenceBrokerRecord{ID: 2})
		w.expect(name+", while it catches up", "note partition.under_replicated topic/t0/partition/0")
		w.replay(&wire.FenceBrokerRecord{ID: 2})
		w.expect(name+", when it fails", "warning node.down node/2")

		w.replay(&wire.UnfenceBrokerRecord{ID: 2})
		w.now = w.now.Add(finding.Grace)
		w.expect(name+", later", "warning partition.under_replicated topic/t0/partition/0")
		if resting := w.Resting(w.now); len(resting) > 0 {
			t.Errorf("%s: %v still rest", name, resting)
		}
	}
}

func TestAnOldCleanStopExcusesNothingAfterARestart(t *testing.T) {
	stop, fence := &wire.BrokerRegistrationChangeRecord{BrokerID: 2, InControlledShutdown: 1}, &wire.FenceBrokerRecord{ID: 2}
	w := newWatched(t)
	w.late = 2 * finding.Grace
	w.replay(stop)
	w.replay(fence)
	w.expect("when it reads record by record", "warning node.down node/2")

	w = newWatched(t)
	w.replay(stop, fence)
	w.expect("when it reads all at once, up to a new record", "warning node.down node/2")
}

func TestVotersThatTheLeaderDoesNotHear(t *testing.T) {
	w := newWatched(t)
	now, before := w.now.UnixMilli(), w.now.Add(-time.Minute).UnixMilli()
	w.status.Voters = []quorum.Replica{{ID: 1, LastFetchMs: now}, {ID: 2, LastFetchMs: now}, {ID: 3, LastFetchMs: -1, DirectoryID: kafka.UUID{3}}}
	w.expect("without its process", "warning node.down node/3")
	w.status.Observers = []quorum.Replica{{ID: 3, LastFetchMs: now}}
	w.expect("with a process on another disk", "error quorum.voter_lost node/3/directory/"+kafka.UUID{3}.String())
	w.status.Observers[0].LastFetchMs = before
	w.expect("when that has ended", "warning node.down node/3")
}

func TestANodeWithoutNoticesIsOfAnEarlierRelease(t *testing.T) {
	w := newWatched(t)
	notice := func(id int32) { w.Notice(finding.Notice{Node: id, Version: "v2", Uptime: time.Hour}, w.now) }
	notice(1)
	notice(2)
	w.expect("with notices of both", "")
	w.now = w.now.Add(finding.ReportSilence)
	notice(1)
	w.expect("with notices of one", "warning cluster.mixed_releases")
}

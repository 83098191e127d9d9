package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/coordinatortest"
)

// storeAsEarlier stores offset 100 of t/0 without a stamp, as Kafka and earlier releases do.
func (w *world) storeAsEarlier(id kafka.TopicID) {
	runtimeOf(w.c).Do(0, func(*Shard, time.Time) coordinator.Result {
		stored := Offset{Offset: 100, CommitMs: w.now.UnixMilli(), ExpireMs: -1, TopicID: id}
		return coordinator.Result{Records: []coordinator.Record{groupPartition{"g", "t", 0}.record(stored)}}
	}, func(err error) { w.t.Fatal(err) })
}

func init() {
	commands["earlier"] = func(w *world, _ []string, _ options) { w.storeAsEarlier(w.image.Topic("t").ID) }
	commands["idless"] = func(w *world, _ []string, _ options) { w.storeAsEarlier(kafka.TopicID{}) }
	// replace TOPIC [incarnation=] [skew=] deletes a topic and creates a copy in one delta. skew is how far the controller's clock is ahead.
	commands["replace"] = func(w *world, args []string, o options) {
		old := w.image.Topic(args[0]).ID
		id := old
		id[14] = byte(o.number("life", int(old[14])))
		born := w.now.UnixMilli() + int64(o.millis("skew", "0"))
		w.apply(&wire.RemoveTopicRecord{TopicID: old}, &wire.TopicRecord{Name: args[0], TopicID: id}, coordinatortest.Copied(id, 0, born))
	}
}

// Each history begins with the topic t. "unseen" runs its commands while no coordinator can write, and then elects another one.
func TestAnOffsetBelongsToOneLife(t *testing.T) {
	const unseen = "log refuse; %s; reload; log accept"
	copied, recreated := fmt.Sprintf(unseen, "replace t"), fmt.Sprintf(unseen, "replace t life=1")
	pending := "commit - g t/0=100; " + copied + "; commit - g t/0=2 producer=7; advance 1m"
	const early = "idless; log refuse; reload; replace t life=1; log accept"
	for name, c := range map[string]struct {
		history string
		want    int
	}{
		"a copy with the same id":             {"commit - g t/0=100; " + copied, -1},
		"an offset with its own retention":    {"commit - g t/0=100 v=4 retention=24h; " + copied, -1},
		"a pending offset":                    {"commit - g t/0=100 producer=7; " + copied + "; end 7 commit", -1},
		"a second copy":                       {"replace t; commit - g t/0=100; advance 1ms; " + copied, -1},
		"the controller's clock is behind":    {"commit - g t/0=100; " + fmt.Sprintf(unseen, "replace t skew=-1h"), -1},
		"the controller's clock is ahead":     {"replace t skew=1h; commit - g t/0=2", 2},
		"the copy's own offset":               {"commit - g t/0=100; " + copied + "; commit - g t/0=2", 2},
		"the copy's offset is pending":        {pending + "; end 7 commit", 2},
		"the copy's offset is aborted":        {pending + "; end 7 abort", -1},
		"no stamp, from before the copy":      {"earlier; advance 2m; " + copied, -1},
		"no stamp, from the copy":             {"replace t skew=30s; earlier", 100},
		"no id, the topic stays":              {"idless; reload", 100},
		"no id, a new topic later":            {"idless; reload; " + recreated, -1},
		"no id, the topic is gone at a load":  {"idless; " + fmt.Sprintf(unseen, "droptopic t") + "; topic t life=1", -1},
		"no id, a new topic before the write": {early, -1},
		"no id, and the new topic's offset":   {early + "; commit - g t/0=2 producer=7; end 7 commit", 2},
		// An offset that is written again lies behind the pending one. It would prevail, and the application would repeat its input.
		"no id, and a transaction commits": {"idless; commit - g t/0=200 producer=7; reload; advance 1m; end 7 commit", 200},
		"no id, and a transaction aborts":  {"idless; commit - g t/0=200 producer=7; reload; advance 1m; end 7 abort", 100},
		"no id, written after the abort":   {"idless; commit - g t/0=200 producer=7; reload; end 7 abort; advance 11m; " + recreated, -1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			for command := range strings.SplitSeq("topic t; "+c.history, "; ") {
				w.run(command)
			}
			for _, next := range []string{"advance 11m", "reload", "list"} {
				if got := w.run("fetch g t/0"); !strings.Contains(got, fmt.Sprintf("is at %d ", c.want)) {
					t.Errorf("before %s: %s", next, got)
				}
				w.run(next)
			}
			if stored := w.c.Stats().Offsets; stored != 1 && c.want >= 0 || stored != 0 && c.want < 0 {
				t.Errorf("%d offsets are stored in the end", stored)
			}
		})
	}
}

// The share coordinator deletes the states of a deleted topic, so the group must initialize the copy.
func TestAShareGroupInitializesACopyWithTheIDOfADeletedTopic(t *testing.T) {
	for _, history := range []string{"replace t", "log refuse; replace t; reload; log accept"} {
		w := newWorld(t, nil)
		for command := range strings.SplitSeq("topic t; sharebeat a g; sharebeat a g; "+history, "; ") {
			w.run(command)
		}
		for _, want := range []bool{true, false} {
			if got := w.run("sharebeat a g"); strings.Contains(got, "share coordinator: initialize t[0]") != want {
				t.Errorf("%s: want an initialization: %t, got:\n%s", history, want, got)
			}
			w.run("reload")
		}
	}
}

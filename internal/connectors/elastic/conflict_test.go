package elastic

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
)

func numbered(key string, n int) connect.SinkRecord {
	return record("t", key, connect.Free(map[string]any{"n": n}))
}

func TestATombstoneDeletesAnUpsertedDocument(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "write.method", "UPSERT", "behavior.on.null.values", "delete")
	s.Put(numbered("tea", 1), record("t", "tea", connect.Datum{}))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{})
}

func TestAKeyMovesToANewPartition(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "behavior.on.null.values", "delete")
	s.Put(numbered("a", 0), numbered("a", 1), numbered("moves", 2), numbered("goes", 3))
	s.Flush()
	for _, r := range []connect.SinkRecord{numbered("moves", 4), record("t", "goes", connect.Datum{}), numbered("moves", 5)} {
		r.Partition = new(int32(1))
		s.Put(r)
		s.Flush()
	}
	same(t, f.Texts("t"), map[string]string{"a": `{"n":1}`, "moves": `{"n":5}`})
}

// Earlier releases and Confluent's connector use the offset as the version. A recreated topic has lower offsets, a continued one higher.
func TestDocumentsOfOtherSinksAreUpdated(t *testing.T) {
	f := elasticmock.New(t, 1)
	for key, version := range map[string]int64{"equal": 0, "higher": 1_000_000, "lower": 1} {
		f.Documents[elasticmock.Target{Index: "t", ID: key}] = elasticmock.Stored{Version: version, Text: `{"n":-1}`}
	}
	s := newSink(t, f)
	s.Put(numbered("equal", 0), numbered("higher", 1), numbered("lower", 2))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"equal": `{"n":0}`, "higher": `{"n":1}`, "lower": `{"n":2}`})
	if got := f.Documents[elasticmock.Target{Index: "t", ID: "lower"}].Version; got != 2 {
		t.Errorf("the version is %d, want the offset 2", got)
	}
}

func TestAReplayDoesNotBringBackOlderValues(t *testing.T) {
	f := elasticmock.New(t, 1)
	f.Documents[elasticmock.Target{Index: "t", ID: "a"}] = elasticmock.Stored{Version: 2, Text: `{"n":2}`}
	s := connecttest.NewSink(t, waiting(time.Hour), map[string]string{"connection.url": f.URL, "max.in.flight.requests": "1"})
	s.Put(numbered("a", 0), numbered("b", 1))
	for deadline := time.Now().Add(connecttest.Patience); f.Texts("t")["b"] == ""; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the first request did not come")
		}
	}
	s.Put(numbered("a", 2))
	s.Flush()
	if want := []string{`{"n":1}`, `{"n":2}`}; !slices.Equal(f.History, want) {
		t.Errorf("the index stored %v, want %v", f.History, want)
	}
}

// conflicting returns a queue and a function that adds a record of one key, sends what is due and answers each version with a conflict.
func conflicting(t *testing.T) (q *queue, step func(at time.Duration, add bool) (overwritten bool)) {
	c, err := Sink.Config.Parse(map[string]string{"connection.url": "localhost"})
	if err != nil {
		t.Fatal(err)
	}
	q = newQueue(100)
	offset := int64(0)
	return q, func(at time.Duration, add bool) bool {
		now := time.Unix(1000, 0).Add(at)
		if add {
			r := numbered("a", 0)
			r.Mark = connect.NewMark(&connect.TopicPartition{Topic: "t"}, offset)
			offset++
			op, err := newBuilder(c).build(&r)
			if err != nil {
				t.Fatal(err)
			}
			q.add(op, now)
		}
		for {
			batch, _ := q.take(now, 10, -1, 0)
			if len(batch) == 0 {
				return false
			}
			if !strings.Contains(string(batch[0].lines), "version") {
				q.finished(batch[0], now)
				return true
			}
			q.conflicted(batch[0], now)
		}
	}
}

func TestFrequentUpdatesDoNotPostponeTheOverwrite(t *testing.T) {
	_, step := conflicting(t)
	var got []bool
	for i := range 4 {
		got = append(got, step(time.Duration(i)*conflictWait/2, true))
	}
	got = append(got, step(10*conflictWait, true)) // after a pause the sink waits again
	if want := []bool{false, false, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("overwritten: %v, want %v", got, want)
	}
}

func TestATaskThatLostThePartitionDoesNotOverwrite(t *testing.T) {
	q, step := conflicting(t)
	step(0, true)
	q.revoke(connect.TopicPartition{Topic: "t"})
	if step(conflictWait, false) || q.waiting != 0 {
		t.Errorf("the document was overwritten, or %d records still wait", q.waiting)
	}
}

// One key is in two partitions. The offset of the partition that stays would otherwise never be committed.
func TestADroppedConflictLeavesTheRecordOfAnotherPartition(t *testing.T) {
	q, step := conflicting(t)
	step(0, true)
	other := connect.TopicPartition{Topic: "t", Partition: 1}
	op := q.chains[target{index: "t", id: "a"}].current
	earlier := *op
	earlier.mark, op.replaced = connect.NewMark(&other, 0), &earlier
	q.waiting++
	q.revoke(connect.TopicPartition{Topic: "t"})
	if !step(conflictWait, false) || q.waiting != 0 {
		t.Errorf("the record of the other partition was not written, or %d records still wait", q.waiting)
	}
}

func TestTheHighestVersionOfARequestWins(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "external.version.header", "v", "batch.size", "2", "linger.ms", "50")
	for _, version := range []int{9, 3} {
		r := numbered("a", version)
		r.Headers = []connect.Header{{Key: "v", Value: connect.String(fmt.Sprint(version))}}
		s.Append(r)
	}
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"a": `{"n":9}`})
}

func TestWhatTheIndexRefusesIsRejected(t *testing.T) {
	f := elasticmock.New(t, 1)
	s := newSink(t, f, "drop.invalid.message", "true")
	s.Put(numbered("a", 0), record("t", "b", connect.String("unrouted")), record("t", "c", connect.String("unparsable")), numbered("", 3), numbered("e", 4),
		record("no*index", "f", connect.String("text")))
	s.Flush()
	same(t, f.Texts("t"), map[string]string{"a": `{"n":0}`, "e": `{"n":4}`})
	rejected := s.Rejected()
	for i, want := range []string{"routing_missing_exception", "x_content_parse_exception", "has no key", "invalid_index_name_exception"} {
		if len(rejected) != 4 || !strings.Contains(rejected[i].Err.Error(), want) {
			t.Fatalf("rejected %v, want %s", rejected, want)
		}
	}
	// A closed index is no fault of the record.
	if err := s.Err(record("closed", "a", connect.String("text"))); !strings.Contains(err.Error(), "index_closed_exception") || len(s.Rejected()) != 4 {
		t.Error(err, s.Rejected())
	}
}

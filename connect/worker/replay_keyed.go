package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/routing"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/elastic"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// A sink that writes by key would put a replayed record over the newer records of its row. So a replay for such a sink reads the partition
// from the original of the dead letter to its end:
//
//   - In a topic that is not compacted, it puts back the dead letter and then the later records of its row, because those may be partial
//     updates. Other sinks skip them all.
//   - In a compacted topic, the last record of a key stands for all. A dead letter that has a later record is therefore not put back.
//   - If a producer writes to the row meanwhile, that record follows once more.

// rowKeys tells which records of a sink that writes by key are about the same row.
type rowKeys struct {
	spec    task.Spec
	inValue []string // the fields of the value that identify a row; nil if the key does
	ignored []string // the topics whose records the sink only appends
	close   func()
}

// rowKeysOf returns nil for a sink that appends.
func (w *Worker) rowKeysOf(ctx context.Context, sink string, class *connect.Sink, props map[string]string) (*rowKeys, error) {
	setting := func(names ...string) string {
		return strings.TrimSpace(cmp.Or(props[names[0]], props[names[len(names)-1]]))
	}
	k := &rowKeys{spec: task.Spec{Stats: &task.Stats{}, Health: &task.Health{}}}
	switch class.Class {
	case elastic.Sink.Class:
		if strings.EqualFold(setting("key.ignore"), "true") {
			return nil, nil
		}
		k.ignored = routing.List(setting("topic.key.ignore"))
	case jdbc.Sink.Class, jdbc.DebeziumSink.Class:
		mode := strings.ToLower(setting("pk.mode", "primary.key.mode"))
		if mode == "record_value" {
			k.inValue = routing.List(setting("pk.fields", "primary.key.fields"))
		}
		if strings.EqualFold(cmp.Or(setting("insert.mode"), "insert"), "insert") || mode == "kafka" {
			return nil, nil
		}
	default:
		return nil, nil
	}
	defaults, err := w.defaultsFor(ctx, sink, props, false)
	if err != nil {
		return nil, err
	}
	steps, err := buildChain(&k.spec, w.plugins, props, defaults)
	leaveKeysToSink(k.spec.Steps)
	k.close = func() { _ = plugin.CloseChain(steps) } // they have only been read
	return k, err
}

// rowOf returns the key of a record's row after the sink's transforms, or "" if the sink can make nothing of the record.
func (k *rowKeys) rowOf(ctx context.Context, raw *kgo.Record) (string, error) {
	var r connect.SinkRecord
	keep, err := k.spec.Decode(ctx, raw, &r)
	switch {
	case errors.Is(err, connect.ErrRetriable):
		return "", err
	case !keep || err != nil:
		return "", nil
	case k.inValue == nil && r.Key.IsNull():
		return "", nil
	case k.inValue == nil:
		return string(r.Key.AppendJSON(nil)), nil
	}
	var row []byte
	for _, name := range k.inValue {
		after, _ := r.Value.Field("after")
		before, _ := r.Value.Field("before")
		for _, from := range []connect.Value{r.Value.Value, after, before, r.Key.Value} { // a tombstone has only its key
			if v, has := from.Field(name); has {
				row = append(v.AppendJSON(row), ',')
				break
			}
		}
	}
	return string(row), nil
}

// namesOf returns the texts by which two records are known to be about one row: its key in the sink, and the record's own key.
func (k *rowKeys) namesOf(ctx context.Context, raw *kgo.Record) (names []string, err error) {
	if raw.Key != nil {
		names = append(names, "key "+string(raw.Key))
	}
	if raw.Key != nil && k.inValue == nil {
		return names, nil
	}
	row, err := k.rowOf(ctx, raw)
	if row != "" {
		names = append(names, "row "+row)
	}
	return names, err
}

// letter is a dead letter on its way back.
type letter struct {
	back   *kgo.Record
	offset int64  // of its original; negative if that is unknown
	place  string // in the dead-letter queue, for messages
}

// unsafeLetters is the error for dead letters whose later records are unknown.
type unsafeLetters struct {
	letters []letter
	why     string
}

func (u unsafeLetters) Error() string {
	return fmt.Sprintf("the dead letter at %s stays in the queue, because it could replace a newer row: %s. To replay it anyway, pass "+
		"--force, or name another topic with --to", u.letters[0].place, u.why)
}

func (l letter) refusal(why string) error { return unsafeLetters{[]letter{l}, why} }

const readsTooLong = "reading the records that followed it takes too long"

// readingContext takes the context of a step. All its readings together leave a third of its time for writing, because a write that is cut
// short can store a dead letter without the later records of its row.
func readingContext(step context.Context) (context.Context, context.CancelFunc) {
	deadline, _ := step.Deadline()
	return context.WithDeadline(step, deadline.Add(-replayStuck/3))
}

// putBackKeyed replays the dead letters of one partition, and returns how many it has put back.
func (r *replay) putBackKeyed(ctx context.Context, letters []letter) (count int, _ error) {
	slices.SortStableFunc(letters, func(a, b letter) int { return cmp.Compare(a.offset, b.offset) })
	for len(letters) > 0 {
		first := letters[0].back
		k := keyedReplay{replay: r, tail: scan.Tail{Client: r.reader, Topic: first.Topic, Isolation: scan.Settled},
			partition: first.Partition, topic: r.topics[first.Topic], rows: map[string]bool{}}
		n, err := k.putBack(ctx, letters)
		refused, is := errors.AsType[unsafeLetters](err)
		if !is {
			return count + n, err
		}
		if !r.force {
			return count, badRequest("%v", err)
		}
		var forced []*kgo.Record
		for _, l := range refused.letters {
			forced = append(forced, l.back)
		}
		if err := r.produce(ctx, forced); err != nil {
			return count, err
		}
		count += len(forced)
		letters = slices.DeleteFunc(letters, func(l letter) bool { return slices.Contains(forced, l.back) })
	}
	return count, nil
}

// keyedReplay is the replay of some dead letters of one partition.
type keyedReplay struct {
	*replay
	tail      scan.Tail
	partition int32
	topic     replayTopic
	// rows has the names of the dead letters that the reading has passed. The value says that an original was itself put back, so the
	// records that followed it are copies too.
	rows map[string]bool
}

// putBack takes dead letters in the order of their originals. It has written nothing if its error is unsafeLetters.
func (k *keyedReplay) putBack(ctx context.Context, letters []letter) (int, error) {
	if k.partition < 0 {
		return 0, unsafeLetters{letters, "the partition of its original is unknown"}
	}
	if letters[0].offset < 0 {
		return 0, letters[0].refusal("it does not say where its original is")
	}
	ends, err := k.admin.ListEndOffsets(ctx, k.tail.Topic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return 0, fmt.Errorf("the end of %s: %w", k.tail.Topic, err)
	}
	end, _ := ends.Lookup(k.tail.Topic, k.partition)
	if last := letters[len(letters)-1]; last.offset >= end.Offset {
		return 0, last.refusal("its topic no longer has its offset")
	}
	records, count, err := k.withSuccessors(ctx, letters, end.Offset)
	for read := end.Offset; err == nil && len(records) > 0; {
		if err := k.produce(ctx, records); err != nil {
			return 0, err
		}
		written := records
		records, err = k.overtaken(ctx, read, written)
		read = written[len(written)-1].Offset + 1
	}
	return count, err
}

// read calls visit for each record of a range of the partition.
func (k *keyedReplay) read(ctx context.Context, from, to int64, visit func(r *kgo.Record, names []string) error) error {
	if from >= to {
		return nil
	}
	return k.tail.Read(ctx, []scan.Range{{Partition: k.partition, From: from, To: to}}, func(p scan.Part) error {
		for _, record := range p.Records {
			names, err := k.keys.namesOf(ctx, record)
			if err == nil {
				err = visit(record, names)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// follows reports whether a record is about the row of an earlier dead letter, and must be repeated after it.
func (k *keyedReplay) follows(r *kgo.Record, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		ofCopy, replayed := k.rows[name]
		return replayed && (ofCopy || !task.IsReplayed(r))
	})
}

// withSuccessors returns the records to put back, and how many of them are dead letters.
func (k *keyedReplay) withSuccessors(ctx context.Context, letters []letter, end int64) (records []*kgo.Record, count int, err error) {
	const maxBytes = 64 << 20
	reading, cancel := readingContext(ctx)
	defer cancel()
	unread, size := map[int64]letter{}, 0
	for _, l := range letters {
		unread[l.offset] = l
	}
	var expired error
	k.tail.Deleted = func(gone scan.Range) {
		deleted := slices.DeleteFunc(slices.Clone(letters), func(l letter) bool { return l.offset >= gone.To })
		expired = unsafeLetters{deleted, "retention has deleted its original, and perhaps later records of its row"}
	}
	latest, superseded := map[string]*kgo.Record{}, map[*kgo.Record]bool{}
	err = k.read(reading, letters[0].offset, end, func(r *kgo.Record, names []string) error {
		l, isLetter := unread[r.Offset]
		delete(unread, r.Offset)
		for _, name := range names {
			superseded[latest[name]] = true
		}
		switch {
		case expired != nil:
			return expired
		case isLetter && !(bytes.Equal(r.Key, l.back.Key) && bytes.Equal(r.Value, l.back.Value)):
			return l.refusal("its topic has another record at its offset")
		case isLetter && r.Key == nil && k.topic.partitions > 1:
			return unsafeLetters{slices.DeleteFunc(slices.Clone(letters), func(l letter) bool { return l.back.Key != nil }),
				"it has no key, so the other records of its row may be in any partition"}
		case isLetter:
			for _, name := range names {
				k.rows[name], latest[name] = k.rows[name] || task.IsReplayed(r), l.back
			}
			records = append(records, l.back)
			count++
		case k.topic.deletes && k.follows(r, names):
			records = append(records, k.copyOf(r))
			size += len(r.Key) + len(r.Value)
		}
		if size > maxBytes {
			return unsafeLetters{letters, "the later records of the rows are too many to repeat"}
		}
		return nil
	})
	switch {
	case err != nil && reading.Err() != nil && ctx.Err() == nil:
		return nil, 0, unsafeLetters{letters, readsTooLong}
	case err != nil || expired != nil:
		return nil, 0, cmp.Or(err, expired)
	case !k.topic.deletes: // compaction has removed the originals that are unread, so those had later records
		records = slices.DeleteFunc(records, func(r *kgo.Record) bool { return superseded[r] })
		return records, len(records), nil
	case len(unread) > 0:
		return nil, 0, unread[slices.Min(slices.Collect(maps.Keys(unread)))].refusal("its topic no longer has its original")
	}
	return records, count, nil
}

// overtaken returns copies of the records that producers have written to the replayed rows between an offset and the last written record.
func (k *keyedReplay) overtaken(ctx context.Context, from int64, written []*kgo.Record) (records []*kgo.Record, err error) {
	own := map[int64]bool{}
	for _, r := range written {
		own[r.Offset] = true
	}
	err = k.read(ctx, from, written[len(written)-1].Offset, func(r *kgo.Record, names []string) error {
		if !own[r.Offset] && !task.IsReplayed(r) && k.follows(r, names) {
			records = append(records, k.copyOf(r))
		}
		return nil
	})
	return records, err
}

// copyOf returns the record that repeats another one.
func (k *keyedReplay) copyOf(r *kgo.Record) *kgo.Record {
	back := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: r.Timestamp}
	for _, h := range task.WithoutReplay(r.Headers) {
		back.Headers = append(back.Headers, kgo.RecordHeader{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	k.address(back)
	return back
}

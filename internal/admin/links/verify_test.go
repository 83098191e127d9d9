package links

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// stored is a batch and the offsets by which a broker finds it.
type stored struct {
	last  int64
	bytes []byte
}

// memoryLog is a topic of one partition. It answers with two batches and the beginning of a third.
type memoryLog struct {
	start, end int64
	batches    []stored
	deleted    int64 // the start from the first read on
}

func (m *memoryLog) ranges(context.Context) ([]scan.Range, error) {
	return []scan.Range{{From: m.start, To: m.end}}, nil
}

func (m *memoryLog) read(_ context.Context, _ int32, offset int64) (scan.Chunk, error) {
	if offset < m.deleted {
		return scan.Chunk{Gone: m.deleted}, nil
	}
	chunk, n := scan.Chunk{Gone: -1, End: m.end}, 0
	for _, b := range m.batches {
		if b.last < offset {
			continue
		}
		if n++; n == 3 {
			chunk.Batches = append(chunk.Batches, b.bytes[:20]...)
			break
		}
		chunk.Batches = append(chunk.Batches, b.bytes...)
	}
	return chunk, nil
}

// logOf builds a log from words. Each takes the next offset:
//
//	a=1  a record      a=  a tombstone      a=1+  a record of a transaction      _  a hole
//	commit, abort      markers              opened  the record of a promotion    old:a=1  a message of format 1
//
// @N sets the leader epoch of what follows, and ~N after a value its timestamp.
func logOf(text string) *memoryLog {
	m, epoch := new(memoryLog), int32(0)
	for word := range strings.FieldsSeq(text) {
		var b []byte
		switch {
		case word[0] == '@':
			fmt.Sscan(word[1:], &epoch)
			continue
		case word == "_":
		case word == "commit" || word == "abort":
			b = record.AppendMarker(nil, m.end, epoch, record.Marker{ProducerID: 7, Commit: word == "commit"})
		case word == "opened":
			b = record.AppendControl(nil, m.end, epoch, 20000, nil, 0)
		case strings.HasPrefix(word, "old:"):
			key, value, _ := strings.Cut(word[4:], "=")
			b = oldMessage(m.end, key, value)
		default:
			b = batchOf(m.end, epoch, word)
		}
		if b != nil {
			m.batches = append(m.batches, stored{m.end, b})
		}
		m.end++
	}
	return m
}

func batchOf(offset int64, epoch int32, word string) []byte {
	options := record.NewBuilderOptions()
	options.BaseOffset, options.LeaderEpoch = offset, epoch
	if word, options.Transactional = strings.CutSuffix(word, "+"); options.Transactional {
		options.ProducerID, options.ProducerEpoch, options.BaseSequence = 7, 0, 0
	}
	key, value, _ := strings.Cut(word, "=")
	r := record.Record{Key: []byte(key), Timestamp: 1000}
	if _, timestamp, has := strings.Cut(value, "~"); has {
		fmt.Sscan(timestamp, &r.Timestamp)
	}
	if value != "" {
		r.Value = []byte(value)
	}
	b := record.NewBuilder(options)
	b.Append(r)
	return b.Build(nil)
}

func oldMessage(offset int64, key, value string) []byte {
	be := binary.BigEndian
	body := be.AppendUint64([]byte{1, 0}, 1000)
	body = append(be.AppendUint32(body, uint32(len(key))), key...)
	body = append(be.AppendUint32(body, uint32(len(value))), value...)
	head := be.AppendUint32(be.AppendUint64(nil, uint64(offset)), uint32(4+len(body)))
	return append(be.AppendUint32(head, crc32.ChecksumIEEE(body)), body...)
}

// compared returns the number of equal records, what the source has more, and the differences.
func compared(t *testing.T, ours, theirs *memoryLog, kind string) string {
	t.Helper()
	topic := localTopic{settings: map[string]string{keyCleanup: kind}}
	if !strings.Contains(kind, "promoted") {
		topic.settings[kafka.TopicLink] = "eu"
	}
	all, err := comparisons(t.Context(), topic, [2]log{ours, theirs})
	if err == nil {
		err = all[0].run(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("%d+%d", all[0].records, all[0].uncopied)
	for _, d := range all[0].differences {
		text += "; " + strings.TrimPrefix(d.String(), "partition 0, ")
	}
	return text
}

func TestVerify(t *testing.T) {
	const noLater = ", and no later ones have their keys"
	const late = "1 record reached the source after the promotion, or a forced one did not wait"
	for _, c := range []struct{ name, kind, ours, theirs, want string }{
		{"equal", "delete", "a=1 b=2+ commit @3 c=3 d=4", "a=1 b=2+ commit @3 c=3 d=4", "4+0"},
		{"empty", "delete", "", "", "0+0"},
		{"behind", "delete", "a=1", "a=1 b=2 c=3", "1+2"},
		{"ahead", "delete", "a=1 b=2 c=3", "a=1", "1+0; offsets 1 to 2: the records are only here"},
		{"another value", "delete", "a=1 b=2 c=3", "a=1 b=9 c=3", "2+0; offset 1: the source has other records"},
		{"another epoch", "delete", "a=1 @1 b=2", "a=1 @2 b=2", "1+0; offset 1: the leader epoch is 1 here and 2 at the source"},
		{"a source without epochs", "delete", "a=1 b=2", "@-1 a=1 b=2", "2+0"},
		{"another marker", "delete", "a=1+ abort", "a=1+ commit", "1+0; offset 1: the source has other records"},
		{"a hole here", "delete", "a=1 _ _ a=4", "a=1 a=2 a=3 a=4", "2+0; offsets 1 to 2: the records are only at the source"},
		{"a hole there", "delete", "a=1 a=2 a=3", "a=1 _ a=3", "2+0; offset 1: the records are only here"},
		{"promoted", "promoted", "a=1+ @1048600 abort opened x=1", "a=1+ b=2", "1+0; offset 1: " + late},
		{"promoted, and different", "promoted", "a=1 @1048600 opened", "a=2", "0+0; offset 0: the source has other records"},
		{"old format", "delete", "a=1 b=2 c=3", "old:a=1 old:b=2 c=3", "3+0"},
		{"old format, another value", "delete", "a=1 b=2", "old:a=1 old:b=3", "1+0; offset 1: the source has other records"},
		{"old format, a hole", "delete", "a=1 _ a=3", "old:a=1 old:a=2 a=3", "2+0; offset 1: the records are only at the source"},

		{"compacted there", "compact", "a=1 b=2 a=3", "_ b=2 a=3", "2+0"},
		{"compacted on both sides", "compact", "_ b=2 a=3 b=4", "a=1 _ a=3 b=4", "2+0"},
		{"compacted by what is not copied yet", "compact", "a=1 b=2", "_ b=2 a=3", "1+1"},
		{"a tombstone that is gone there", "compact", "a=1 a= b=2", "_ _ b=2", "1+0"},
		{"a tombstone that never came", "compact", "a=1 _ b=2", "_ _ b=2", "1+0; offset 0: the records are only here" + noLater},
		{"a key that is lost here", "compact", "_ b=2", "a=1 b=2", "1+0; offset 0: the records are only at the source" + noLater},
		{"an aborted record that is gone", "compact", "a=1+ abort b=2", "_ _ b=2", "1+0"},
		{"a committed one", "compact", "a=1+ commit c=1+ abort b=2", "_ _ _ _ b=2", "1+0; offset 0: the records are only here" + noLater},
		{"compacted, another value", "compact", "a=1 a=2", "a=9 a=2", "1+0; offset 0: the source has other records"},
		{"compacted and promoted", "compact promoted", "_ b=2 @1048600 opened a=5", "a=1 b=2 c=3", "1+0; offset 2: " + late},
	} {
		if got := compared(t, logOf(c.ours), logOf(c.theirs), c.kind); got != c.want {
			t.Errorf("%s: %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestVerifyBeginsWhereBothLogsDo(t *testing.T) {
	const text = "a=1 b=2 c=3 d=4 e=5 f=6"
	for _, kind := range []string{"delete", "compact,delete"} {
		ours, theirs := logOf(text), logOf(text)
		theirs.start, theirs.deleted = 1, 4 // retention goes on during the comparison
		if got := compared(t, ours, theirs, kind); got != "2+0" {
			t.Errorf("%s: %s", kind, got)
		}
	}
}

func TestVerifyFindsEveryFlippedByte(t *testing.T) {
	const text = "a=1 @2 b=2+ commit c=3"
	for _, kind := range []string{"delete", "compact"} {
		for _, damaged := range []side{here, there} {
			for i, b := range logOf(text).batches {
				for at := range b.bytes {
					logs := [2]*memoryLog{logOf(text), logOf(text)}
					logs[damaged].batches[i].bytes = slices.Clone(b.bytes)
					logs[damaged].batches[i].bytes[at] ^= 0x10
					if got := compared(t, logs[here], logs[there], kind); !strings.Contains(got, "offset") {
						t.Errorf("%s: byte %d of batch %d %s: %s", kind, at, i, damaged, got)
					}
				}
			}
		}
	}
}

// Retention on either side may have deleted the offset of the promotion.
func TestVerifyFindsLateRecordsWithoutTheOpenedRecord(t *testing.T) {
	const late = "reached the source after the promotion"
	for _, kind := range []string{"promoted", "compact promoted"} {
		for _, starts := range [][2]int64{{2, 0}, {0, 2}, {2, 3}, {0, 4}} {
			ours, theirs := logOf("a=1 @1048600 opened"), logOf("a=1 b=2 c=3 d=4")
			ours.start, theirs.start = starts[here], starts[there]
			if got := compared(t, ours, theirs, kind); !strings.Contains(got, late) {
				t.Errorf("%s, from %v: %s", kind, starts, got)
			}
		}
	}
}

func TestVerifyTellsTheCopiesOfAFailbackFromLateWrites(t *testing.T) {
	for _, c := range []struct {
		name, policy, ours, theirs string
		start                      int64
		late                       bool
	}{
		{"copies", "delete", "b=2 c=3 d=4", "b=2+ commit c=3+ commit", 0, false},
		{"repeated copies", "delete", "b=2 c=3", "b=2+ c=3+ abort b=2+ c=3+ commit", 0, false},
		{"a write between copies", "delete", "b=2 c=3", "b=2 x=9 c=3", 0, true},
		{"a repeated record from before the promotion", "delete", "b=2", "b=2 a=1", 0, true},
		{"an expired original", "delete", "b=2~5 c=3~6", "b=2~5+ commit c=3~6+ commit", 3, false},
		{"a write after an expired original", "delete", "b=2~5 c=3~6", "b=2~5 c=3~6 x=9~7 x=9~8", 3, true},
		{"an old write without a mirror", "delete", "b=2~5 c=3~6", "x=1~1 x=2~1 x=3~1 x=4~1", 3, true},
		{"a compacted original", "compact", "_ c=3 b=4~6", "b=2~5 c=3", 0, false},
		{"a newer write of a key", "compact", "c=3 b=4~6", "c=3 b=4~6 b=9~7", 0, true},
		{"an older write of a key without a mirror", "compact", "b=4~6", "b=9~5", 0, true},
	} {
		ours, theirs := logOf("a=1 @1048600 opened "+c.ours), logOf("a=1 "+c.theirs)
		ours.start = c.start
		topic := localTopic{settings: map[string]string{keyCleanup: c.policy}}
		all, err := comparisons(t.Context(), topic, [2]log{ours, theirs})
		if err != nil {
			t.Fatal(err)
		}
		all[0].ranges[here].To, all[0].parted = 1, true // as endAtPromotion does
		if err := all[0].run(t.Context()); err != nil || (len(all[0].differences) > 0) != c.late {
			t.Errorf("%s: %v, %v", c.name, all[0].differences, err)
		}
	}
}

func TestVerifyDoesNotCountTheCopiesOfAFailbackBesideALateWrite(t *testing.T) {
	all, err := comparisons(t.Context(), localTopic{}, [2]log{logOf("a=1 @1048600 opened b=2 c=3"), logOf("a=1 b=2 x=9 c=3")})
	if err != nil {
		t.Fatal(err)
	}
	all[0].ranges[here].To, all[0].parted = 1, true
	err = all[0].run(t.Context())
	if got := fmt.Sprint(all[0].differences); err != nil || !strings.Contains(got, "offsets 2 to 3: at least 1 record ") {
		t.Errorf("%s, %v", got, err)
	}
}

func TestVerifyDoesNotSearchForExpiredOriginals(t *testing.T) {
	all, err := comparisons(t.Context(), localTopic{}, [2]log{logOf("_ c=3~6"), logOf("b=2~5 c=3~6")})
	if err != nil {
		t.Fatal(err)
	}
	s := &originalSearch{comparison: all[0], seed: maphash.MakeSeed(), expired: true, oldestMs: 6}
	if sought, err := s.collect(t.Context(), s.read(there, 0, 2)); err != nil || len(sought) != 1 {
		t.Errorf("%v, %v", sought, err)
	}
}

// growingLog takes a record, which its copy gets too, whenever its end has been read.
type growingLog struct {
	*memoryLog
	copied *memoryLog
}

func (g growingLog) ranges(ctx context.Context) ([]scan.Range, error) {
	ranges, err := g.memoryLog.ranges(ctx)
	for _, m := range []*memoryLog{g.memoryLog, g.copied} {
		m.batches, m.end = append(m.batches, stored{m.end, batchOf(m.end, 1048600, "x=1")}), m.end+1
	}
	return ranges, err
}

func TestVerifyAcceptsASourceThatFollowsThePromotedTopic(t *testing.T) {
	const text = "a=1 @1048600 opened b=2"
	theirs := logOf(text)
	all, err := comparisons(t.Context(), localTopic{}, [2]log{growingLog{logOf(text), theirs}, theirs})
	if err == nil {
		err = all[0].run(t.Context())
	}
	if err != nil || len(all[0].differences) > 0 {
		t.Fatal(err, all[0].differences)
	}
}

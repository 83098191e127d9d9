package commitlog

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// scripted returns a compacted log that rolls only where the script says so.
func scripted(t *testing.T, script string) *history {
	h := newHistory(t, 1)
	h.config.SegmentBytes, h.config.IndexIntervalBytes = 1<<20, 4096
	h.log.SetConfig(h.config)
	h.play(script)
	return h
}

// play writes "key=value" without a producer, and "t:key=value" in a transaction. "+" commits, "-" aborts, and "|" rolls.
func (h *history) play(script string) {
	const id = 10
	for _, word := range strings.Fields(script) {
		var err error
		switch word {
		case "|":
			err = h.log.Roll(h.now)
		case "+", "-":
			_, err = h.log.Append(marker(id, 0, word == "+", 1), AppendOptions{Origin: Coordinator}, h.now)
		default:
			o := record.NewBuilderOptions()
			if word, o.Transactional = strings.CutPrefix(word, "t:"); o.Transactional {
				o.ProducerID, o.ProducerEpoch, o.BaseSequence = id, 0, h.producers[id].sequence
				h.producers[id].sequence++
			}
			key, value, _ := strings.Cut(word, "=")
			b := record.NewBuilder(o)
			b.Append(record.Record{Timestamp: h.now.UnixMilli(), Key: []byte(key), Value: []byte(value)})
			_, err = h.log.Append(b.Build(nil), AppendOptions{ProduceVersion: 12}, h.now)
		}
		h.must(err)
	}
	mustFlush(h, h.log)
}

func (h *history) file(base int64, suffix string) string {
	return h.log.path(segment.FileName(base, suffix))
}

func (h *history) flipBits(base int64, suffix string, position int, mask byte) {
	data, err := vfs.ReadFile(h.fs, h.file(base, suffix))
	h.must(err)
	data[position] ^= mask
	h.must(vfs.WriteFile(h.fs, h.file(base, suffix), data))
}

// lose removes a file while the log is closed. A transaction index loses its checksum too, so that only an audit finds the loss.
func (h *history) lose(base int64, suffix string) {
	mustClose(h, h.log)
	if suffix == segment.TxnIndexSuffix {
		h.must(h.fs.Remove(txnChecksumPath))
	}
	h.must(h.fs.Remove(h.file(base, suffix)))
	h.log = h.openClean(h.moves)
}

// follow copies what a leader has behind the log's end.
func (h *history) follow(leader *history) {
	for end := leader.log.EndOffset(); h.log.EndOffset() < end; {
		s, err := leader.log.Read(h.log.EndOffset(), 1<<10, end, true)
		h.must(err)
		_, err = h.log.AppendFollower(bytesOf(h, s), h.now)
		h.must(err)
	}
}

// compactAll makes a pass, and another if that is given up.
func (h *history) compactAll(admit func(int64) error) error {
	o := CleanOptions{Limit: noError(h.log.LastStable(h.log.EndOffset())), Now: h.now, CheckSpace: admit}
	_, err := h.log.Clean(h.Context(), o)
	if errors.Is(err, ErrSegmentsChanged) {
		_, err = h.log.Clean(h.Context(), o)
	}
	return err
}

// Positions of the lowest bytes in the first entry of a transaction index.
const versionByte, producerByte, firstOffsetByte, stableOffsetByte = 1, 9, 17, 33

// indexCase is a script, and what happens to its log.
type indexCase struct {
	script string
	then   func(*history)
}

// In each case, a reader must get the value "good" and no value "bad" after compaction.
func TestCompactionBesideADoubtfulTransactionIndex(t *testing.T) {
	for name, c := range map[string]indexCase{
		"the start passes all that can be compacted": {"a=1 a=2 | k=good", func(h *history) {
			h.moves.Add(&vfs.Rule{Ops: vfs.OpSync, Path: "*index", Hook: func(vfs.Op, string) { h.must(h.log.AdvanceStart(2)) }})
		}},
		"an entry begins at a deleted marker": {"+ k=good t:k=bad a=1 a=2 - |", func(h *history) {
			h.must(h.log.AdvanceStart(1))
			h.flipBits(0, segment.TxnIndexSuffix, firstOffsetByte, 2)
		}},
		"the start passes a wrong index during the pass": {"", func(h *history) {
			mustAppend(h, h.log, sent{values: []string{"bad"}, ts: h.now.UnixMilli(), pid: 11, txn: true}, 0, h.now)
			h.end(11, false)
			h.play("| t:k=good + |")
			h.flipBits(0, segment.TxnIndexSuffix, producerByte, 1)
			h.config.SegmentBytes = h.log.hot.segs[0].Size() // full segments are not merged
			h.log.SetConfig(h.config)
			h.pass(&countdown{left: 2, do: func() { h.must(h.log.AdvanceStart(2)) }})
		}},
		"a later index has a foreign entry": {"t:k=good + | t:x=bad -", func(h *history) {
			foreign := AbortedTxn{ProducerID: 10, LastOffset: 1, LastStableOffset: 2}
			h.must(vfs.WriteFile(h.fs, h.file(2, segment.TxnIndexSuffix), foreign.AppendTo(nil)))
		}},
		"an entry below the start hides the others": {"t:x=bad - k=good t:k=bad - |", func(h *history) {
			h.must(h.log.AdvanceStart(2))
			h.flipBits(0, segment.TxnIndexSuffix, stableOffsetByte, 128)
			if all, err := h.log.AbortedTxns(2, 5); len(all) != 1 {
				h.Errorf("a reader is given %v, %v", all, err)
			}
		}},
		"an entry begins at an emptied marker": {"", func(h *history) {
			leader := scripted(h.T, "+ a=1 b=1 |")
			for range 2 {
				h.must(leader.compactAll(nil))
				leader.now = leader.now.Add(2 * time.Minute)
			}
			leader.play("k=good t:k=bad -")
			h.follow(leader)
			h.play("|")
			h.flipBits(0, segment.TxnIndexSuffix, firstOffsetByte, 4)
		}},
		"the index changes during the pass": {"t:k=good + | t:x=bad - |", func(h *history) {
			h.must(h.compactAll(func(int64) error {
				h.flipBits(2, segment.TxnIndexSuffix, firstOffsetByte, 2)
				return nil
			}))
		}},
		"a follower with a gap has lost the index": {"", func(h *history) {
			leader := scripted(h.T, "k=good t:k=bad")
			h.follow(leader)
			leader.play("a=1 a=2 - |")
			h.must(leader.compactAll(nil))
			h.follow(leader)
			h.play("|")
			h.lose(0, segment.TxnIndexSuffix)
			s, _, err := h.log.ReadIsolated(0, 1000, h.log.EndOffset(), true, kafka.ReadCommitted) // its first use rebuilds it
			s.Release()
			h.must(err)
		}},
		"the index cannot be parsed": {"k=good t:k=bad - |", func(h *history) {
			h.flipBits(0, segment.TxnIndexSuffix, versionByte, 1)
		}},
		"the marker lies in the active segment": {"k=good t:k=bad | - t:y=bad -", func(h *history) {
			h.lose(2, segment.TxnIndexSuffix)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := scripted(t, c.script)
			c.then(h)
			h.must(h.compactAll(nil))
			all := h.read(h.log)
			served := func(value string) bool {
				return slices.ContainsFunc(all, func(s survivor) bool { return s.value == value && !s.aborted })
			}
			if !served("good") || served("bad") {
				t.Errorf("the log has %+v", all)
			}
		})
	}
}

func TestCompactionStopsWhereAGapMayExplainATransactionIndex(t *testing.T) {
	for name, c := range map[string]indexCase{
		"a lost segment had the commit": {"t:k=good | + | t:x=bad - |", func(h *history) {
			h.must(h.fs.Remove(h.log.path(SegmentRecordFile)))
			h.lose(1, segment.LogSuffix)
		}},
		"compaction has filled its place": {"a=1 a=2 t:k=good | + |", func(h *history) {
			h.must(h.fs.Remove(h.log.path(SegmentRecordFile)))
			h.lose(3, segment.LogSuffix)
			h.must(h.compactAll(nil))
			h.play("t:x=bad - |")
		}},
		"a segment has lost the abort": {"k=good t:k=bad", func(h *history) {
			short, err := vfs.ReadFile(h.fs, h.file(0, segment.LogSuffix))
			h.must(err)
			h.play("- | a=1 |")
			mustClose(h, h.log)
			h.must(vfs.WriteFile(h.fs, h.file(0, segment.LogSuffix), short))
			h.log = h.openClean(h.moves)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := scripted(t, c.script)
			c.then(h)
			before := h.read(h.log)
			h.must(h.log.Scrub(t.Context(), unlimited{}))
			err := h.compactAll(nil)
			if after := h.read(h.log); !errors.Is(err, errUndecidable) || !slices.Equal(after, before) {
				t.Errorf("%v; the log had %+v, and has %+v", err, before, after)
			}
		})
	}
}

func TestAFlippedBaseOffsetChangesNoTransactionIndex(t *testing.T) {
	h := scripted(t, "t:k=good | a=1")
	position := int(h.log.hot.active().Size())
	h.play("b=1 + | t:x=bad - |")
	h.flipBits(1, segment.LogSuffix, position+6, 1)
	for _, err := range []error{h.log.Scrub(t.Context(), unlimited{}), h.compactAll(nil)} {
		if n := h.log.TxnIndexRebuilds(); !errors.Is(err, ErrDamaged) || n != 0 {
			t.Errorf("%v after %d rebuilds; want damage and none", err, n)
		}
	}
}

func TestAFailedReadChangesNoTransactionIndex(t *testing.T) {
	h := scripted(t, "t:x=bad - |")
	h.moves.Add(&vfs.Rule{Ops: vfs.OpRead, Path: "*.txnindex", Err: syscall.EIO})
	h.must(h.log.Scrub(t.Context(), unlimited{}))
	if n := h.log.TxnIndexRebuilds(); n != 0 {
		t.Errorf("%d rebuilds", n)
	}
}

func TestATransactionIndexIsRebuiltBehindDeletedDamage(t *testing.T) {
	h := scripted(t, "a=1 t:x=bad - |")
	h.flipBits(0, segment.TxnIndexSuffix, producerByte, 1)
	h.flipBits(0, segment.LogSuffix, record.HeaderLen+7, 1)
	h.must(h.log.AdvanceStart(1))
	h.must(h.log.Scrub(t.Context(), unlimited{}))
	want := []AbortedTxn{{ProducerID: 10, FirstOffset: 1, LastOffset: 2, LastStableOffset: 3}}
	if got, err := h.log.AbortedTxns(1, 3); !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestALogStaysReadableWhileItsTransactionIndexWaitsForSpace(t *testing.T) {
	h := scripted(t, "t:x=bad - | a=1")
	h.lose(0, segment.TxnIndexSuffix)
	h.moves.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "*.txnindex", Err: syscall.ENOSPC})
	h.must(h.log.Scrub(t.Context(), unlimited{}))
	h.log.Cool()
	if all := h.read(h.log); !all[0].aborted {
		t.Errorf("the log has %+v", all)
	}
}

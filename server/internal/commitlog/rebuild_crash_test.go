package commitlog

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// The log of these tests has three segments with more than a page of entries in each index. The greatest timestamp of a segment is not in
// its last batches, so only a complete time index has it.
const (
	batchesPerSegment = 600
	greatestBatch     = 450
)

func greatestTimestampIn(i int) int64 { return t0.UnixMilli() + int64(i)*1000 + greatestBatch }

func indexFileOf(i int, suffix string) string {
	return testDir + "/" + segment.FileName(int64(i)*batchesPerSegment, suffix)
}

func newLogWithLongIndexes(t *testing.T) *closedLog {
	c := &closedLog{disk: vfs.NewMem(), config: testConfig(func(c *Config) { c.IndexIntervalBytes = 1 })}
	l := newTestLog(t, c.disk, c.config)
	for i := range 3 {
		if err := l.Roll(t0); err != nil {
			t.Fatal(err)
		}
		for n := range int64(batchesPerSegment) {
			distance := max(n-greatestBatch, greatestBatch-n)
			mustAppend(t, l, plain(greatestTimestampIn(i)-distance, "a"), 1, t0)
		}
	}
	c.summary = mustClose(t, l)
	return c
}

// withDamage returns a copy of the log on which the damage is durable.
func (c *closedLog) withDamage(damage func(*closedLog)) *closedLog {
	damaged := *c
	damaged.disk = c.disk.CrashClone(vfs.CrashOptions{All: true})
	damage(&damaged)
	damaged.disk = damaged.disk.CrashClone(vfs.CrashOptions{All: true})
	damaged.fail = vfs.NewFail(damaged.disk)
	return &damaged
}

// recoverFrom opens the log after an unclean stop, with the recovery point at its end.
func (c *closedLog) recoverFrom(t *testing.T, disk vfs.FS) *Log {
	t.Helper()
	o := testOptions(disk, c.config)
	o.RecoveryPoint = c.summary.EndOffset
	l, err := Open(o, t0)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// checkGreatestTimestamps checks the invariant: each segment knows the greatest timestamp of its batches.
func checkGreatestTimestamps(t *testing.T, when string, l *Log) {
	t.Helper()
	segs, err := l.segmentsFrom(0)
	if err != nil || len(segs) != 3 {
		t.Fatalf("%s: the log has %d segments (%v)", when, len(segs), err)
	}
	for i, seg := range segs {
		if times, err := l.timesOf(seg); err != nil || times.largest != greatestTimestampIn(i) {
			t.Fatalf("%s: segment %d has the greatest timestamp %d (%v), want %d", when, i, times.largest, err, greatestTimestampIn(i))
		}
	}
}

// checkRetention checks that retention keeps the second segment while its newest record has not expired.
func checkRetention(t *testing.T, when string, l *Log) {
	t.Helper()
	c := l.Config()
	c.RetentionMs = 1
	l.SetConfig(c)
	if _, err := l.Retain(time.UnixMilli(greatestTimestampIn(1)), l.EndOffset()); err != nil || l.StartOffset() != batchesPerSegment {
		t.Fatalf("%s: the log starts at %d after retention (%v), want %d", when, l.StartOffset(), err, batchesPerSegment)
	}
}

func TestACrashAtEachStepOfAnIndexRebuild(t *testing.T) {
	intact := newLogWithLongIndexes(t)
	remove := func(t *testing.T, c *closedLog, name string) {
		if err := c.disk.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	damages := map[string]func(t *testing.T, c *closedLog, i int){
		"a corrupt time index":   func(t *testing.T, c *closedLog, i int) { c.flipLast(t, indexFileOf(i, segment.TimeIndexSuffix), 7) },
		"a missing time index":   func(t *testing.T, c *closedLog, i int) { remove(t, c, indexFileOf(i, segment.TimeIndexSuffix)) },
		"a missing offset index": func(t *testing.T, c *closedLog, i int) { remove(t, c, indexFileOf(i, segment.IndexSuffix)) },
	}
	for _, tc := range []struct {
		damage  string
		segment int
		unclean bool
	}{
		{"a corrupt time index", 1, false},
		{"a corrupt time index", 1, true},
		{"a corrupt time index", 2, false},
		{"a missing time index", 1, false},
		{"a missing time index", 2, true},
		{"a missing offset index", 1, true},
		{"a missing offset index", 2, true},
	} {
		t.Run(fmt.Sprintf("%s/segment %d/unclean=%t", tc.damage, tc.segment, tc.unclean), func(t *testing.T) {
			c := intact.withDamage(func(c *closedLog) { damages[tc.damage](t, c, tc.segment) })
			luck := rand.New(rand.NewPCG(1, 2))
			var points []crashPoint
			crash := func(when string) {
				for _, o := range []vfs.CrashOptions{{}, {All: true}, {Rand: luck}, {Rand: luck}, {Rand: luck}} {
					points = append(points, crashPoint{what: when, disk: c.disk.CrashClone(o)})
				}
			}
			const changes = vfs.OpCreate | vfs.OpWrite | vfs.OpTruncate | vfs.OpSync | vfs.OpRemove | vfs.OpRename | vfs.OpSyncDir
			c.fail.Add(&vfs.Rule{Ops: changes, Hook: func(op vfs.Op, name string) { crash(fmt.Sprintf("before %v of %s", op, name)) }})
			l := c.cold()
			if tc.unclean {
				l = c.recoverFrom(t, c.fail)
			}
			checkGreatestTimestamps(t, "without a crash", l)
			crash("after the rebuild")
			for _, p := range points {
				recovered := c.recoverFrom(t, p.disk)
				checkGreatestTimestamps(t, p.what, recovered)
				checkRetention(t, p.what, recovered)
			}
			mustClose(t, l)
			checkClean(t, c.disk)
		})
	}
}

func TestAnIndexThatDoesNotFitOnAFullDiskIsRebuiltAgain(t *testing.T) {
	c := newLogWithLongIndexes(t).withDamage(func(c *closedLog) { c.flipLast(t, indexFileOf(1, segment.TimeIndexSuffix), 7) })
	c.fail.Add(&vfs.Rule{Ops: vfs.OpWrite, Path: "*index*", Err: syscall.ENOSPC})
	checkGreatestTimestamps(t, "at first", c.cold())
	l := c.cold()
	checkGreatestTimestamps(t, "when the log is opened again", l)
	checkRetention(t, "when the log is opened again", l)
}

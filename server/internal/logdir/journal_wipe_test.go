package logdir

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestAWipeEmptiesTheJournalAndLosesNoRecord(t *testing.T) {
	for _, before := range []int{3, 40, 75} { // one half, both, and a half that is used again
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			n := newNode(t, mem, nil)
			defer n.close()
			n.d.journal.usualHalfBytes, n.d.journal.maxHalfBytes = 16<<10, 16<<10
			n.host("t", idT, 1)
			var want []string
			write := func(value string, count int) {
				for i := range count {
					want = append(want, fmt.Sprint(value, i))
					check(t, "append", n.append("t", 0, want[len(want)-1]), nil)
				}
			}
			hasSecret := func(disk vfs.FS) bool {
				first, _ := vfs.ReadFile(disk, n.d.File(journalFiles[0]))
				second, _ := vfs.ReadFile(disk, n.d.File(journalFiles[1]))
				return bytes.Contains(append(first, second...), []byte("secret"))
			}
			write("secret", before)
			check(t, "the journal has the records", hasSecret(mem), true)
			var writing sync.WaitGroup
			writing.Go(func() { write("during", 5) })
			check(t, "wipe", n.d.WipeJournal(t.Context()), nil)
			writing.Wait()
			write("after", 2)

			crashed := mem.CrashClone(vfs.CrashOptions{})
			check(t, "the journal still has the records", hasSecret(mem) || hasSecret(crashed), false)
			restarted := newNode(t, crashed, nil)
			defer restarted.close()
			restarted.host("t", idT, 1)
			check(t, "the records after a power cut", restarted.values(0), want)
		})
	}
}

func TestRemainsAreThoseOfOneTopic(t *testing.T) {
	mem := vfs.NewMem()
	d := unloadedNode(t, mem, nil).d
	long := strings.Repeat("x", kafka.MaxTopicNameLen)
	for _, topic := range []string{"t", "t-1", "t.u", long} {
		tp := kafka.TopicPartition{Topic: topic, Partition: 1}
		for _, name := range []string{tp.String(), commitlog.StrayDirName(tp), commitlog.DeleteDirName(tp)} {
			check(t, name, mem.MkdirAll(d.File(name), 0o755), nil)
		}
	}
	check(t, "a kept file", vfs.WriteFile(mem, d.File(preservedFileName(kafka.TopicIDPartition{TopicID: idT})), nil), nil)
	for _, c := range []struct {
		topic string
		id    kafka.TopicID
		want  int
	}{{"t", idT, 3}, {"t-1", idU, 2}, {long, idU, 2}, {"tt", idU, 0}} {
		paths, err := d.UncompactedPaths(c.topic, c.id)
		check(t, c.topic, []any{len(paths), err}, []any{c.want, nil})
	}
}

// wipeJournal takes the steps of WipeJournal, with an append after each, and runs the timers where that waits.
func wipeJournal(l *life, tp kafka.TopicPartition) {
	var w wipeProgress
	for range 4 {
		if d := l.node.d; w.done() || !l.ok("wipe", d.betweenRounds(func() error { return w.step(&d.journal) })) {
			return
		}
		l.append(tp, 10)
		l.timers.run(wipePause)
	}
}

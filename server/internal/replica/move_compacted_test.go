package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A move to another directory copies a value before the original's cleaner removes it.
func TestAMoveBetweenDirectoriesKeepsADeletedKeyDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil, dir1, dir2).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1, "cleanup.policy", "compact", "internal.segment.bytes", "200000", "delete.retention.ms", "1000",
			"min.cleanable.dirty.ratio", "0.01")...)
		large := strings.Repeat("x", maxSwapLag)
		compact := func() {
			for range 3 {
				n.put(0, "pad", large)
				n.put(0, "pad", large)
				time.Sleep(20 * time.Second)
			}
		}
		n.put(0, "erased", large)
		n.put(0, "pad", large)
		n.m.throttles.set(Rates{NoRate, NoRate, 100}, NoRate)
		check(t, "move", n.m.MoveReplica("t", 0, "d2"), nil)
		time.Sleep(time.Second)
		b := record.NewBuilder(record.NewBuilderOptions())
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("erased")})
		check(t, "delete", (<-n.appendAsync("t", 0, -1, b.Build(nil))).Err, nil)
		compact()
		check(t, "a copy grows", n.dirOf("t", 0), "d1 d2+")
		n.m.throttles.set(Rates{NoRate, NoRate, NoRate}, NoRate)
		n.awaitDir("t", 0, "d2")
		compact()
		table, _ := n.table(0)
		_, left := table["erased"]
		check(t, "the key is left", left, false)
	})
}

package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A leader that cannot read object storage must not pass the start of its local log off as that of the partition.
func TestNoReaderSkipsTieredRecords(t *testing.T) {
	for _, state := range []string{"no object storage", "a change of role"} {
		synctest.Test(t, func(t *testing.T) {
			disk, topic := vfs.NewMem(), topicRecords("t", idT, 1, tieredSettings...)
			n := tieredNode(t, disk, tier.NewMemory(), nil)
			n.apply(topic...)
			n.fill("t", 0, 20)
			n.copied("t")
			want := kafka.NotLeaderOrFollower
			if state == "a change of role" {
				n.partition("t").tiering.Swap(nil).End()
			} else {
				n.close()
				n, want = newNode(t, disk, nil).load(), kafka.KafkaStorageError
				n.apply(topic...)
			}
			defer n.close()
			led, err := n.m.CurrentLeaderLog(idT, 0)
			if err != nil {
				t.Fatal(err)
			}
			_, _, shared := led.Fetch(0, 1<<20, false, true, func() {})
			_, deadLetter := led.FetchBlocking(t.Context(), 0, 1<<20)
			_, earliest := led.OffsetOf(kafka.TimestampEarliest)
			_, byTime := led.OffsetOf(0)
			for reader, err := range map[string]error{
				"a consumer": n.fetch(fetchOf("t", 0)).Responses[0].Err, "a share group": shared, "a dead letter": deadLetter,
				"the earliest offset": earliest, "a search by time": byTime,
			} {
				check(t, state+", "+reader, kafka.CodeOf(err), want)
			}
			check(t, state+", the start for a share group", led.LogStart(), int64(-1))
			check(t, state+", the start for a link at the end", n.fetch(fetchOf("t", 20)).Responses[0].LogStartOffset, int64(-1))
		})
	}
}

func TestRetentionFreesAFullStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		n := tieredNode(t, vfs.NewMem(), &tier.Fail{Store: tier.NewMemory(), Rule: func(op, key string) error {
			if op == "put" && strings.HasSuffix(key, ".log") && full.Load() {
				return errors.New("the quota is exceeded")
			}
			return nil
		}}, nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, append([]string{"retention.ms", "60000"}, tieredSettings...)...)...)
		n.fill("t", 0, 20)
		n.copied("t")
		check(t, "the store has segments", n.m.TieredSize("t", 0) > 0, true)
		full.Store(true)
		time.Sleep(40 * time.Second)
		n.fill("t", 20, 40)
		time.Sleep(40 * time.Second)
		check(t, "bytes in the store", n.m.TieredSize("t", 0), int64(0))
		check(t, "the newer records", len(n.consume("t", 20)), 20)
	})
}

func TestASessionSkipsAnIdleTieredPartitionUntilItsStartMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := tieredNode(t, vfs.NewMem(), tier.NewMemory(), func(o *Options) { o.Broker.SessionSlots = 1 })
		defer n.close()
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		stored := n.copied("t")
		synctest.Wait()
		s := &idleSession{node: n, reader: consumerReplica}
		s.id = s.fetch(s.next(0, 20)).ResponseSessionID
		s.fetch(s.next())
		check(t, "partitions that a fetch reads", s.reads(), 0)
		if err := stored.DeleteRecords(5, time.Minute); err != nil {
			t.Fatal(err)
		}
		if got := s.fetch(s.next()).Responses; len(got) != 1 || got[0].LogStartOffset != 5 {
			t.Errorf("after the start has moved, the consumer gets %+v", got)
		}
	})
}

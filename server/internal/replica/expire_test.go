package replica

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestIdleProducersAreForgotten: after producer.id.expiration.ms, at the next look that producer.id.expiration.check.interval.ms asks
// for, and not with the much rarer retention.
func TestIdleProducersAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var expiration atomic.Int64
		expiration.Store(int64(time.Hour))
		n := newNode(t, vfs.NewMem(), func(o *Options) {
			o.Broker.ProducerExpirationCheck, o.Broker.RetentionCheckInterval = 500*time.Millisecond, time.Hour
			o.ProducerExpiration = func(*metadata.Image) time.Duration { return time.Duration(expiration.Load()) } // which may change while the node runs
		}).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 1)...)
		o := record.NewBuilderOptions()
		o.ProducerID, o.ProducerEpoch, o.BaseSequence = 7, 0, 0
		b := record.NewBuilder(o)
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("x")})
		e := <-n.appendAsync("t", 0, -1, b.Build(nil))
		check(t, "append", e.Err, nil)
		known := func() int {
			producers, err := n.m.DescribeProducers("t", 0)
			check(t, "describe", err, nil)
			return len(producers)
		}
		time.Sleep(10 * time.Second)
		check(t, "producers before", known(), 1)
		expiration.Store(int64(15 * time.Second))
		time.Sleep(4 * time.Second)
		check(t, "producers soon", known(), 1)
		time.Sleep(2 * time.Second)
		check(t, "producers after", known(), 0)
	})
}

package live_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// refusing is a decompressor for which each batch is too large.
type refusing struct{}

func (refusing) Decompress([]byte, kgo.CompressionCodecType) ([]byte, error) {
	return nil, kgo.ErrMaxDecompress
}

// damaging is a connection that changes the text "damage", so that the checksum of its batch is wrong.
type damaging struct{ net.Conn }

func (c damaging) Read(response []byte) (int, error) {
	n, err := c.Conn.Read(response)
	copy(response, bytes.ReplaceAll(response[:n], []byte("damage"), []byte("DAMAGE")))
	return n, err
}

// An owner ends at an error, or passes its batch. Either would leave out the records that it has not got by then.
func TestAnErrorComesAfterAllRecordsBeforeIt(t *testing.T) {
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		w := b.writer(live.WriterConfig{})
		b.write(w, 0, 1, 2, 3, 4)
		large := &kgo.Record{Topic: "t", Key: []byte("damage"), Value: make([]byte, 5000)}
		b.must(b.Client(kgo.ProducerBatchCompression(kgo.SnappyCompression())).ProduceSync(b.Context(), large).FirstErr())
		b.write(w, 6)
		for name, obstacle := range map[string]kgo.Opt{
			"too large":               unpack.Option(1000),
			"too large, so kgo stops": kgo.WithDecompressor(refusing{}),
			"damaged": kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := b.Dialer()(ctx, network, address)
				return damaging{conn}, err
			}),
		} {
			for _, maxRecords := range []int{0, 1, 2, 5} {
				c := live.NewConsumer(live.ConsumerConfig{Policy: cursor.Policy{Reset: cursor.Earliest}})
				b.must(c.Open(b.opener(obstacle)))
				c.Follow("t")
				b.expectError(c, maxRecords, 5, fmt.Sprintf("%s, in polls of %d", name, maxRecords))
				if batch := c.StuckAt(cursor.Partition{Topic: "t"}); batch != nil {
					c.Pass(batch)
					if got, _ := b.consume(c); !slices.Equal(got, []int{6}) {
						b.Errorf("%s: read %v behind the batch", name, got)
					}
				}
				c.Close()
			}
		}
	})
}

// expectError polls until an error comes, and checks the number of records before it.
func (b bench) expectError(c *live.Consumer, maxRecords, want int, what string) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	var polled live.Consumed
	read := 0
	for ctx.Err() == nil && len(polled.Errors) == 0 {
		polled = c.Poll(ctx, maxRecords)
		read += polled.NumRecords()
	}
	if read != want || len(polled.Errors) == 0 {
		b.Errorf("%s: the errors %v come after %d of %d records", what, polled.Errors, read, want)
	}
}

// An owner begins anew with a partition that is assigned, so it would forget its unfinished records.
func TestAPartitionIsAssignedOnlyOnceUntilItIsRevoked(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		var held atomic.Int32
		c := live.NewConsumer(live.ConsumerConfig{
			Assigned: func(added []cursor.Partition) { held.Add(int32(len(added))) },
			Revoked:  func(gone []cursor.Partition, _ bool) { held.Add(-int32(len(gone))) },
		})
		b.must(c.Join(live.Membership{Open: b.opener(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.ServerSideBalancer())}))
		defer c.Close()
		b.expectFrom(c, nil)
		c.Client().PurgeTopicsFromConsuming("t") // as with a pattern, when the topic is not listed for a while
		c.Client().AddConsumeTopics("t")
		b.write(b.writer(live.WriterConfig{}), 1)
		b.expectFrom(c, []int{1})
		if held.Load() != 1 {
			b.Errorf("the owner has the partition %d times", held.Load())
		}
	})
}

func TestFinishedRecordsAreCommittedWhenALostPartitionReturns(t *testing.T) {
	testrun.NeedsWhole(t)
	run(t, func(b bench) {
		b.CreateTopic("t", 1)
		b.write(b.writer(live.WriterConfig{}), 1, 2)
		c := live.NewConsumer(live.ConsumerConfig{Policy: cursor.Policy{Commits: cursor.Automatic}})
		b.must(c.Join(live.Membership{Open: b.opener(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.InstanceID("one"),
			kgo.AutoCommitInterval(time.Hour))}))
		defer c.Close()
		batch := c.Poll(b.Context(), 0).Batches[0]
		c.Finish(batch.Lease, batch.Next)
		_, err := b.admin.LeaveGroup(b.Context(), kadm.LeaveGroup("g").InstanceIDs("one"))
		b.must(err)
		again, _ := b.consume(c)
		b.must(c.Commit(b.Context()))
		stored, err := b.admin.FetchOffsets(b.Context(), "g")
		if b.must(err); len(again) > 0 || stored["t"][0].At != 2 {
			b.Errorf("read %v again, and the group has %v", again, stored["t"])
		}
	})
}

//go:build unix

package assess

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/sizing"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// size estimates the load from the logs, because Kafka reports its throughput only through JMX. The bytes of the last hour are a log's
// size times the share of its offsets that have a timestamp in that hour.
func (s *survey) size(ctx context.Context) error {
	load := sizing.Load{Peak: 1, Replicas: 1}
	var partitions []kafka.TopicPartition
	s.topics.EachPartition(func(p kadm.PartitionDetail) {
		partitions = append(partitions, kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition})
		load.Replicas = max(load.Replicas, len(p.Replicas))
	})
	if len(partitions) == 0 {
		return nil
	}
	dirs, err := moves.Logs(ctx, s.cluster.Client, partitions)
	if err != nil {
		return err
	}
	sizes := moves.Largest(dirs)
	if len(sizes) == 0 { // before version 3, the response has no error code
		s.add(unknown, "size", "", "The brokers report no logs. That needs Describe on the cluster.")
		return nil
	}
	var marks [3]offsets.Map
	leaders := offsets.Leaders{Client: s.cluster.Client}
	for i, at := range []int64{kafka.TimestampEarliest, time.Now().Add(-time.Hour).UnixMilli(), kafka.TimestampLatest} {
		if marks[i], err = leaders.At(ctx, partitions, at); err != nil {
			return err
		}
	}
	var stored, written, read float64
	for _, tp := range partitions {
		size := float64(sizes[tp].Size)
		stored += size
		if start, recent, end := marks[0][tp], marks[1][tp], marks[2][tp]; recent >= start && end > recent {
			bytes := size * float64(end-recent) / float64(end-start)
			written += bytes
			read += bytes * float64(s.readers[tp.Topic])
		}
	}
	const year = 365 * 24 * time.Hour // an idle cluster still needs its disks
	kilobytes := math.Ceil(max(written/time.Hour.Seconds(), stored/year.Seconds(), 1) / 1000)
	load.Write, load.Partitions = kilobytes*1000, len(partitions)
	load.Readers = max(1, int(math.Round(read/max(written, 1))))
	hours := max(1, math.Ceil(stored/load.Write/time.Hour.Seconds()))
	load.Keep = time.Duration(hours) * time.Hour
	s.add(note, "size", "", "The topics have %s in %s, without their further replicas.",
		amount.Bytes(int64(stored)), command.Plural(int64(len(partitions)), "partition"))
	s.add(manual, "size", "", "The load is estimated from the last hour's records on the disks, without peaks. Add yours, and your "+
		"machines, to `millrace plan --write %.0fKB/s --keep %.0fh --readers %d --replicas %d --partitions %d`.",
		kilobytes, hours, load.Readers, load.Replicas, load.Partitions)
	s.Plan, err = sizing.Make(load, sizing.Machine{}, nil)
	return err
}

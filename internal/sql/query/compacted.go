package query

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
)

// maxPasses bounds how often a table is read further. The cleaner leaves the active segment alone, so the second pass is usually the last.
const maxPasses = 10

// scanTable is scan for a table. While it reads, compaction may remove a record whose replacement lies beyond the end of its range, and the
// table would lack that row. So it reads on to the present end, until a pass finds no offset missing, or the topic has not grown.
func (q *Query) scanTable(ctx context.Context, in *input, each func(*scan.Record) error) error {
	ranges := slices.Clone(in.ranges)
	for range maxPasses {
		if gaps, err := q.scan(ctx, in, ranges, each); err != nil || !gaps {
			return err
		}
		in.compacted = true
		partitions := make([]int32, len(ranges))
		for i, r := range ranges {
			partitions[i] = r.Partition
		}
		ends, err := in.topic.Offsets(ctx, partitions, scan.Latest)
		if err != nil {
			return err
		}
		for i, r := range ranges {
			ranges[i].From, ranges[i].To = r.To, max(r.To, ends[r.Partition])
		}
		grown := scan.Size(ranges) > 0
		if in.overtaken = grown && in.until != nil; !grown || in.overtaken {
			return nil
		}
	}
	in.lost = append(in.lost, fmt.Sprintf("Compaction removes records of %s faster than they are read, so %s may lack rows. "+
		"Raise its min.compaction.lag.ms.", in.name, in.tableName()))
	return nil
}

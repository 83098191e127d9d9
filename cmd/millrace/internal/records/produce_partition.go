package records

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// placing returns the input's parser, followed by the choice of each record's partition among those of the topic. guessed says that the
// user has chosen neither partitions nor a partitioner.
func (o *produceOptions) placing(in *Input, partitions int, guessed bool) parser {
	parse := in.parse
	warn := sync.OnceFunc(func() {
		in.note("the partitions of the input are ignored, so a key may land in another partition than before; --keep-partition keeps them")
	})
	warnOfTombstone := sync.OnceFunc(func() {
		in.note("a tombstone deletes its key only in the partition that Java's partitioner chooses; --partitioner selects another one, " +
			"and `millrace topic erase` finds a key in all partitions")
	})
	return func(text []byte) (*kgo.Record, error) {
		r, err := parse(text)
		switch {
		case err != nil:
			return nil, err
		case o.keepPartition && (r.Partition < 0 || int(r.Partition) >= partitions):
			return nil, fmt.Errorf("--keep-partition needs a partition from 0 to %d in each record", partitions-1)
		case o.keepPartition:
			return r, nil
		case !guessed || r.Key == nil || partitions == 1:
		case o.input == "json" && r.Partition >= 0:
			warn()
		case r.Value == nil:
			warnOfTombstone()
		}
		r.Partition = max(o.partition, 0)
		return r, nil
	}
}

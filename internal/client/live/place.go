package live

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafka"
)

// placeTimeout bounds the requests of Place. A partition without a leader must not hold back the others.
const placeTimeout = 2 * lookupTimeout

// NoOffset is the position of a partition that has none.
var NoOffset = kgo.EpochOffset{Epoch: -1, Offset: -1}

// ErrNoOffset is the error of a partition without a position, with auto.offset.reset=none.
var ErrNoOffset = errors.New("the partition has no offset, and auto.offset.reset is none")

var errNotListed = errors.New("the brokers list no offset")

// Known is what a consumer knows of its position in a partition.
type Known struct {
	At      kgo.EpochOffset // or NoOffset
	New     bool            // the partition is younger than the consumer, so all its records are wanted
	Reached bool            // the consumer got to At by itself, without a seek or a committed offset
	Refused bool            // the leader has answered that At is out of range
}

// Placement is where a consumer continues in a partition.
type Placement struct {
	At      kgo.EpochOffset
	Deleted *Notice // of the records that were deleted at the known position; nil if there are none
	Err     error   // ErrNoOffset or kerr.OffsetOutOfRange with auto.offset.reset=none, or the error of a lookup
}

// Place turns auto.offset.reset into offsets. kgo would do so without a word, so its owner could neither keep nor commit the result,
// and the next client would skip to a later end. The first row that applies decides:
//
//	known                          earliest   latest, or a time        none
//	an offset in range             it         it                       it
//	no offset, New                 start      start                    start
//	no offset                      start      end, or that time's      ErrNoOffset
//	a deleted offset, Reached      start      start                    kerr.OffsetOutOfRange
//	another offset out of range    start      end, or that time's      kerr.OffsetOutOfRange
func Place(ctx context.Context, consumer *kgo.Client, reset kgo.Offset,
	known map[kafka.TopicPartition]Known) map[kafka.TopicPartition]Placement {
	if len(known) == 0 {
		return nil
	}
	topics := kadm.TopicsSet{}
	for tp := range known {
		topics.Add(tp.Topic, tp.Partition)
	}
	starts, ends, targets := list(ctx, consumer, reset, topics.Topics())
	placed := make(map[kafka.TopicPartition]Placement, len(known))
	for tp, k := range known {
		start := starts.of(tp)
		p := k.decide(reset, start, ends.of(tp), targets.of(tp))
		if p.Err == nil && k.At.Offset >= 0 && k.At.Offset < start.At.Offset {
			p.Deleted = &Notice{Kind: Skipped, Topic: tp.Topic, Partition: tp.Partition, From: k.At.Offset, To: start.At.Offset}
		}
		placed[tp] = p
	}
	return placed
}

// decide is the table of Place. target is the offset that reset selects.
func (k Known) decide(reset kgo.Offset, start, end, target Placement) Placement {
	missing, before := k.At.Offset < 0, k.At.Offset < start.At.Offset
	beyond := k.Refused && k.At.Offset > end.At.Offset // an open transaction keeps the end below valid offsets, so the leader judges
	switch err := cmp.Or(start.Err, end.Err, target.Err); {
	case err != nil && (missing || before || k.Refused):
		return Placement{Err: err}
	case !missing && !before && !beyond:
		return Placement{At: k.At}
	case missing && k.New:
		return start
	case missing && reset == kgo.NoResetOffset():
		return Placement{Err: ErrNoOffset}
	case reset == kgo.NoResetOffset():
		return Placement{Err: kerr.OffsetOutOfRange}
	case !missing && before && k.Reached:
		return start
	case target.At.Offset < end.At.Offset:
		return target
	}
	return end
}

// listing is the answer to a request for offsets. It may have both offsets and an error.
type listing struct {
	offsets kadm.ListedOffsets
	err     error
}

func (l listing) of(tp kafka.TopicPartition) Placement {
	listed, found := l.offsets.Lookup(tp.Topic, tp.Partition)
	if !found || listed.Err != nil || listed.Offset < 0 {
		return Placement{Err: cmp.Or(listed.Err, l.err, errNotListed)}
	}
	return Placement{At: kgo.EpochOffset{Epoch: listed.LeaderEpoch, Offset: listed.Offset}}
}

// list returns the bounds of the logs, and the offsets that reset selects.
func list(ctx context.Context, consumer *kgo.Client, reset kgo.Offset, topics []string) (starts, ends, targets listing) {
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	admin := kadm.NewClient(consumer)
	var asking sync.WaitGroup
	asking.Go(func() { starts.offsets, starts.err = admin.ListStartOffsets(ctx, topics...) })
	ends.offsets, ends.err = Ends(ctx, consumer, topics...)
	asking.Wait()
	switch reset {
	case kgo.NewOffset().AtStart():
		targets = starts
	case kgo.NewOffset().AtEnd(), kgo.NoResetOffset():
		targets = ends
	default: // after the ends, so that a record between the two requests is read
		targets.offsets, targets.err = admin.ListOffsetsAfterMilli(ctx, max(reset.EpochOffset().Offset, 0), topics...)
	}
	return starts, ends, targets
}

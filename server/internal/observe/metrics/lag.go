package metrics

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// partitionLag is the lag of a group in one partition.
type partitionLag struct {
	group.Committed
	here    bool // this node leads the partition
	drained bool // no record waits, whatever the offsets say: see observe.Progress
	counted bool // the end of the partition is known, and so is the field records
	records int64
	timed   bool // seconds is known
	seconds float64
}

func (p *partitionLag) tp() kafka.TopicPartition {
	return kafka.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

func (p *partitionLag) next() unread { return unread{p.Topic, p.Partition, p.Offset} }

// endsAt counts the records up to the end of the partition. Without any, the age is 0.
func (p *partitionLag) endsAt(end int64) {
	p.records, p.counted = grouplag.OffsetLag(p.Offset, end), true
	p.timed = p.records == 0 || p.drained
}

// topicLag is the lag of a group in one topic.
type topicLag struct {
	offsets    int64
	records    int64
	seconds    float64
	timed      bool // the age of some unread record is known
	incomplete bool // the end of some partition is not known
}

func (t *topicLag) add(p *partitionLag) {
	t.offsets += max(0, p.Offset)
	t.records += p.records
	t.seconds = max(t.seconds, p.seconds)
	t.timed = t.timed || p.timed && p.records > 0
	t.incomplete = t.incomplete || !p.counted
}

// collectLag reads how far the groups are behind, by topic, and by partition if asked.
func (f *Collector) collectLag(groups *group.Coordinator, byPartition bool, gauge func(*prometheus.Desc, float64, ...string)) {
	var lags []partitionLag
	progress := f.progress()
	groups.EachCommitted(func(c group.Committed) {
		at, drained := progress[c.Group].Drained[kafka.TopicPartition{Topic: c.Topic, Partition: c.Partition}]
		lags = append(lags, partitionLag{Committed: c, drained: drained && at == c.Offset})
	})
	f.measureLag(lags)
	topics := map[[2]string]topicLag{}
	for i := range lags {
		p := &lags[i]
		name := [2]string{p.Group, p.Topic}
		t := topics[name]
		t.add(p)
		topics[name] = t
		if !byPartition {
			continue
		}
		n := strconv.Itoa(int(p.Partition))
		gauge(currentOffset, float64(p.Offset), p.Group, p.Group, p.Topic, n)
		if p.counted {
			gauge(lag, float64(p.records), p.Group, p.Group, p.Topic, n)
		}
		if p.timed {
			gauge(lagSeconds, p.seconds, p.Group, p.Group, p.Topic, n)
		}
	}
	var lagging []string
	for name, t := range topics {
		if t.records > 0 {
			lagging = append(lagging, name[0])
		}
		gauge(offsetSum, float64(t.offsets), name[0], name[0], name[1])
		if t.incomplete {
			continue
		}
		gauge(lagSum, float64(t.records), name[0], name[0], name[1])
		if t.timed || t.records == 0 {
			gauge(lagSecondsMax, t.seconds, name[0], name[0], name[1])
		}
	}
	f.lagging.Store(&lagging)
}

// measureLag finds the records and seconds of each lag within lagTimeout. This node reads its logs while the other leaders read theirs.
func (f *Collector) measureLag(lags []partitionLag) {
	k := f.lags.begin(time.Now())
	defer k.end()
	for i := range lags {
		p := &lags[i]
		if high, leads := f.node.Parts().Replicas.HighWatermark(p.Topic, p.Partition); leads {
			p.here = true
			p.endsAt(high)
		}
	}
	wait := f.node.Parts().Ends().WithTimestamps(remoteQuestions(k, lags))
	for i := range lags {
		if p := &lags[i]; p.here && !p.timed {
			p.seconds, p.timed = k.age(p.next())
		}
	}
	ends := wait(k.ctx)
	for i := range lags {
		p := &lags[i]
		if end, ok := ends[p.tp()]; ok && !p.here {
			p.endsAt(end.Offset)
			if !p.timed {
				p.seconds, p.timed = k.remoteAge(p.next(), end.Timestamps)
			}
		}
	}
}

// remoteQuestions lists the partitions that this node does not lead, and their committed offsets whose timestamps are not cached.
func remoteQuestions(k *lagSample, lags []partitionLag) (partitions []kafka.TopicPartition, at map[kafka.TopicPartition][]int64) {
	at = make(map[kafka.TopicPartition][]int64)
	for i := range lags {
		p := &lags[i]
		if p.here {
			continue
		}
		offsets, listed := at[p.tp()]
		if !listed {
			partitions = append(partitions, p.tp())
		}
		if _, known := k.cached(p.next()); !known && !p.drained {
			offsets = append(offsets, p.Offset)
		}
		at[p.tp()] = offsets
	}
	for tp, offsets := range at {
		slices.Sort(offsets)
		at[tp] = slices.Compact(offsets)
	}
	return partitions, at
}

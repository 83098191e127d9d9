package txn

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// delivery tracks the markers of one transaction while they are written to its partitions.
type delivery struct {
	Producer                        // as the markers name it
	left     []kafka.TopicPartition // the partitions that have no marker yet
	underway bool
	tries    int
}

// The time between two tries to write markers grows from redeliverFirst to maxRedeliver.
const (
	redeliverFirst = 50 * time.Millisecond
	maxRedeliver   = time.Second
)

// deliver begins to write the markers of a transaction that enters a Prepare state. The function that it returns must be called when that
// record is committed, or has failed.
func (s *Shard) deliver(id string, t *transaction) func(error) {
	d := &delivery{Producer: t.Producer, left: t.partitions, underway: true}
	s.deliveries[id] = d
	return s.send(id, t, d)
}

// send writes the markers that are left, once everything before them is committed.
func (s *Shard) send(id string, t *transaction, d *delivery) func(error) {
	marker := Marker{TransactionVersion: int8(t.version), Marker: record.Marker{ProducerID: t.ID, ProducerEpoch: t.Epoch, Commit: t.commits(), CoordinatorEpoch: s.epoch}}
	to := d.left
	return func(err error) {
		if err != nil { // it may still be committed: then the markers are written by the timer
			s.c.delivered(s.partition, id, d, func(*delivery) {})
			return
		}
		there := s.c.existing(to)
		arrived := func(errs []error) {
			s.c.delivered(s.partition, id, d, func(d *delivery) { d.left = s.c.unmarked(id, there, errs) })
		}
		if len(there) == 0 {
			arrived(nil)
			return
		}
		s.c.o.Markers.WriteMarker(marker, there, arrived)
	}
}

// existing leaves out the partitions that do not exist any more, and need no marker.
func (c *Coordinator) existing(partitions []kafka.TopicPartition) []kafka.TopicPartition {
	image := c.image.Load()
	there := make([]kafka.TopicPartition, 0, len(partitions))
	for _, tp := range partitions {
		if image.Topic(tp.Topic).Partition(tp.Partition) != nil {
			there = append(there, tp)
		}
	}
	return there
}

// unmarked lists the partitions that still need their marker.
func (c *Coordinator) unmarked(id string, partitions []kafka.TopicPartition, errs []error) (left []kafka.TopicPartition) {
	for i, err := range errs {
		switch kafka.CodeOf(err) {
		case kafka.None:
		case kafka.InvalidProducerEpoch, kafka.TransactionCoordinatorFenced:
			// The partition has seen a later epoch of the producer, or of its coordinator, so the transaction cannot be open there
			// any more. To wait for this marker would hold the transactional id up for ever.
			// Verdict: harmless.
			c.o.Log.Warn("a partition rejected a transaction marker, because its producer or coordinator epoch is fenced; a newer "+
				"producer or coordinator has taken over, and no action is needed",
				"transactional id", id, "partition", partitions[i], "err", err)
		default:
			left = append(left, partitions[i])
		}
	}
	return left
}

// delivered records the results of markers. When all are written the transaction is complete; otherwise they are retried.
func (c *Coordinator) delivered(partition int32, id string, d *delivery, settle func(*delivery)) {
	runtimeOf(c).Do(partition, func(s *Shard, now time.Time) coordinator.Result {
		if s.deliveries[id] != d {
			return coordinator.Result{}
		}
		settle(d)
		d.underway = false
		return s.proceed(id, d, now)
	}, func(error) {}) // the next leader of the partition writes them again
}

// proceed completes a transaction whose markers are written, and plans the next try for one whose are not.
func (s *Shard) proceed(id string, d *delivery, now time.Time) coordinator.Result {
	again := coordinator.Timer{Kind: timerMarkers, Group: id}
	t := s.find(id)
	if t == nil || !t.state.decided() || t.Producer != d.Producer { // the decision was taken back
		delete(s.deliveries, id)
		s.timers.Cancel(again)
		if t != nil && t.state.decided() { // and with it that the transaction before is complete: its markers are written again
			s.timers.Set(again, now)
		}
		return coordinator.Result{}
	}
	d.tries++
	// Also when all are written: the record of that may fail.
	s.timers.Set(again, now.Add(min(redeliverFirst<<min(d.tries-1, 10), maxRedeliver)))
	if len(d.left) > 0 {
		return coordinator.Result{}
	}
	next := complete(t, clock{nowMs: now.UnixMilli()})
	return s.become(id, next, now, func(err error) {
		if err == nil {
			s.c.figures.ended(next.state)
		}
	})
}

// redeliver handles the timer: it sends the missing markers that are not under way.
func (s *Shard) redeliver(id string, now time.Time) coordinator.Result {
	t, d := s.find(id), s.deliveries[id]
	switch {
	case t == nil || !t.state.decided():
		delete(s.deliveries, id)
		return coordinator.Result{}
	case d == nil || d.Producer != t.Producer: // from before this shard was loaded
		return coordinator.Result{Then: []func(error){s.deliver(id, t)}}
	case d.underway:
		return coordinator.Result{}
	case len(d.left) == 0:
		return s.proceed(id, d, now)
	}
	d.underway = true
	return coordinator.Result{Then: []func(error){s.send(id, t, d)}}
}

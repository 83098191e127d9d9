package coordinator

import (
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// load replays the log and makes the shard active. It runs on its own goroutine, which has the machine to itself while the shard is
// loading. If the shard ends meanwhile, load stops soon and changes nothing more.
func (s *shard[M]) load() {
	defer s.markTried()
	s.progress.begun.Store(true)
	begun := s.runtime.o.Now()
	var log Log
	var end int64
	records := 0
	err := s.whole(func() (err error) {
		if log, err = s.runtime.o.Open(s.partition, s.epoch); err == nil {
			end, records, err = s.replay(log)
		}
		return err
	})
	s.mu.Lock()
	defer s.leave()
	if s.state != loading {
		return
	}
	if err == nil {
		err = s.whole(func() error {
			s.activate(log, end, begun)
			return nil
		})
	}
	switch {
	case err == nil:
	case kafka.CodeOf(err) == kafka.NotLeaderOrFollower:
		// Either the leadership has already moved, and the notification that ends the shard is on its way. Or the disk is slow, and the new
		// replica appears later.
		s.runtime.o.Log.Debug("a coordinator did not load a partition that is not led in that epoch", "coordinator", s.runtime.o.Records, "partition", s.partition, "epoch", s.epoch, "err", err)
		s.loadLater()
		return
	case vfs.IsOutOfFiles(err):
		if s.openPause == 0 {
			// Verdict: harmless.
			s.runtime.o.Log.Warn("a coordinator has no file descriptor to load its partition of an internal topic, so its groups or "+
				"transactions are unavailable; will retry. Raise ulimit -n",
				"coordinator", s.runtime.o.Records, "partition", s.partition, "epoch", s.epoch, "err", err)
		}
		s.loadLater()
		return
	default:
		// Verdict: harmless.
		s.runtime.o.Log.Error("a coordinator could not load its partition of an internal topic, so its groups or transactions get "+
			"NOT_COORDINATOR; check that log with `millrace log check`, or move the partition's leadership", logged.HasOwnFinding,
			"coordinator", s.runtime.o.Records, "partition", s.partition, "epoch", s.epoch, "err", err)
		s.stop(kafka.NotCoordinator.Errorf("the coordinator could not load partition %d: %v", s.partition, err))
		return
	}
	if records > 0 {
		s.runtime.o.Log.Info("a coordinator has loaded its partition of an internal topic",
			"coordinator", s.runtime.o.Records, "partition", s.partition, "epoch", s.epoch, "records", records, "took", s.runtime.o.Now().Sub(begun))
	}
}

// openAgainFirst is the first backoff before a log is opened again that this node does not lead yet, or had no file descriptor for.
// maxOpenAgain is the longest backoff.
const (
	openAgainFirst = 100 * time.Millisecond
	maxOpenAgain   = time.Second
)

// loadLater schedules a new load after a pause, from an empty machine, since a part of the log may have been replayed. The caller
// holds mu, and the shard is loading.
func (s *shard[M]) loadLater() {
	s.empty()
	s.openPause = retry.Longer(s.openPause, openAgainFirst, maxOpenAgain)
	s.openAt = s.runtime.o.Now().Add(s.openPause)
}

// openAgain restarts the load when the pause is over. The caller holds mu, and the shard is loading.
func (s *shard[M]) openAgain(now time.Time) {
	if s.openAt.IsZero() || s.openAt.After(now) || !s.runtime.begin() {
		return
	}
	s.openAt = time.Time{}
	s.after = append(s.after, func() { s.runtime.load(s) })
}

// whole does a part of a load. A panic of the machine is an error of it, and the partition is not loaded again: it would
// meet the same records.
func (s *shard[M]) whole(part func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("a panic: %v\n%s", p, debug.Stack())
		}
	}()
	return part()
}

// activate makes the shard accept requests. The caller holds mu.
func (s *shard[M]) activate(log Log, end int64, begun time.Time) {
	now := s.runtime.o.Now()
	s.machine.Loaded(now)
	s.log, s.offset, s.state = log, end, active
	s.progress.serving.Store(true)
	s.journal.open = true
	s.runtime.figures.loaded(now.Sub(begun))
	// Answers wait until all that was loaded is committed, too.
	f := &inflightBatch{deadline: now.Add(s.runtime.o.WriteTimeout)}
	s.flights.begin(f)
	log.Await(end, func(err error) { s.landed(f, err) })
	s.after = append(s.after, s.flights.began(f, nil)...)
	s.applyNotes(now)
}

// abandoned reports whether the shard ended while it was loading.
func (s *shard[M]) abandoned() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state != loading
}

var errAbandoned = errors.New("the leadership ended")

// replay reads the whole log into the machine.
func (s *shard[M]) replay(log Log) (end int64, records int, err error) {
	offset, end := log.Bounds()
	if offset >= end { // most partitions of a new cluster are empty, and need no buffer
		return end, 0, nil
	}
	buf := make([]byte, 0, s.runtime.o.BufferBytes)
	d, r := &record.Decompressor{}, wire.NewCoordinatorReader(s.runtime.o.Records)
	for offset < end {
		if s.abandoned() {
			return 0, 0, errAbandoned
		}
		batches, err := log.Read(offset, buf)
		if err != nil {
			return 0, 0, fmt.Errorf("reading at offset %d: %w", offset, err)
		}
		if len(batches) == 0 { // all that is left was compacted away
			return end, records, nil
		}
		for len(batches) > 0 {
			var b record.Batch
			if b, batches, err = record.NextConverted(batches, d); err != nil {
				return 0, 0, fmt.Errorf("the batch behind offset %d: %w", offset, err)
			}
			n, err := s.replayBatch(b, d, r)
			if err != nil {
				return 0, 0, err
			}
			records += n
			offset = b.NextOffset()
		}
		s.replayedTo(offset)
	}
	return end, records, nil
}

// replayBatch replays one batch and returns how many records were in it.
func (s *shard[M]) replayBatch(b record.Batch, d *record.Decompressor, reader *wire.CoordinatorReader) (int, error) {
	if err := b.CheckCRC(); err != nil {
		return 0, err
	}
	if b.Control() {
		m, ok, err := b.Marker(d)
		if err != nil || !ok {
			return 0, err
		}
		return 1, s.machine.EndTxn(b.BaseOffset(), Producer{m.ProducerID, m.ProducerEpoch}, m.Commit)
	}
	producer := NoProducer
	if b.Transactional() && b.ProducerID() != kafka.NoProducerID {
		producer = Producer{b.ProducerID(), b.ProducerEpoch()}
	}
	n := 0
	for r, err := range b.Records(d) {
		if err != nil {
			return n, fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
		n++
		if err := s.replayStored(r, producer, reader); err != nil {
			return n, fmt.Errorf("record at offset %d: %w", r.Offset, err)
		}
	}
	return n, nil
}

// replayStored decodes and replays one record. Records of a kind that is not known here are passed over, as Kafka does:
// a newer version wrote them, and a newer version will read them.
func (s *shard[M]) replayStored(r record.Record, producer Producer, reader *wire.CoordinatorReader) error {
	if r.Key == nil {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		s.runtime.o.Log.Warn("skipping a record without a key in a coordinator's partition of an internal topic; check that no client "+
			"produces to that topic", "partition", s.partition, "offset", r.Offset)
		return nil
	}
	decoded := Record{Headers: r.Headers}
	var err error
	if decoded.Key, err = reader.Key(r.Key); err != nil {
		var unknown *wire.UnknownRecordError
		if !errors.As(err, &unknown) {
			return err
		}
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		s.runtime.o.Log.Warn("skipping a record of an unknown type in a coordinator's partition of an internal topic; a newer version "+
			"may have written it", logged.CoordinatorRecordUnknown, "partition", s.partition, "offset", r.Offset, "type", unknown.Type)
		return nil
	}
	if r.Value != nil {
		if decoded.Value, decoded.Version, err = reader.Value(decoded.Key.Info().Type, r.Value); err != nil {
			return err
		}
	}
	return s.machine.Replay(r.Offset, producer, decoded)
}

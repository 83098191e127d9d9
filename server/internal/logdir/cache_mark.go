package logdir

import (
	"fmt"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// With durability=cache, records are acknowledged from the page cache, so a power failure can lose the end of the log.
// Whether that may have happened depends on the durability with which the records were acknowledged, not on the topic's
// setting when the broker restarts. So each log with such records gets a cache mark, which is stored in the file of
// durable floors (durable_floor.go). After an unclean shutdown the broker lists the marked logs in its registration, and
// the controller removes those replicas from the ISR and the ELR.
//
// Terms:
//   - The durable floor of a log is the offset up to which the log is known to be fsynced (durable_floor.go).

// mark durably sets the cache mark of a replica, which says that its log may have records that were acknowledged without an fsync.
func (f *durableFloor) mark(log kafka.TopicIDPartition) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, marked := f.cached[log]; marked {
		return nil
	}
	if err := f.syncName(); err != nil { // an append must not wait for a descriptor
		return fmt.Errorf("%w: %w", err, kafka.KafkaStorageError)
	}
	if err := f.put(appendFloor(nil, log.TopicID, -1-log.Partition, 0), true); err != nil {
		f.unwritten = f.unwritten[:len(f.unwritten)-floorEntrySize] // the next write overwrites a single entry, so this one can be taken back
		return fmt.Errorf("mark a log as durability=cache: %w", err)
	}
	if f.cached == nil {
		f.cached = map[kafka.TopicIDPartition]struct{}{}
	}
	f.cached[log] = struct{}{}
	return nil
}

// unmark removes the cache mark of a replica, which says that its log may have records that were acknowledged without an fsync. The
// removal need not be durable at once.
func (f *durableFloor) unmark(log kafka.TopicIDPartition) error {
	return f.append(func(b []byte) []byte { return f.unmarked(b, log) })
}

// unmarked appends to b the entry that removes a replica's cache mark, if it has one. The caller holds mu.
func (f *durableFloor) unmarked(b []byte, log kafka.TopicIDPartition) []byte {
	if _, marked := f.cached[log]; !marked {
		return b
	}
	delete(f.cached, log)
	return appendFloor(b, log.TopicID, -1-log.Partition, -1)
}

func (f *durableFloor) isMarked(log kafka.TopicIDPartition) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, marked := f.cached[log]
	return marked
}

// beginCached durably records that the log may have records that were acknowledged without an fsync. It runs before the log's first
// append with durability=cache.
func (l *Log) beginCached() error {
	d := l.dir
	if err := d.floor.mark(l.key()); err != nil {
		if !isFull(err) && !vfs.IsOutOfFiles(err) {
			d.Fail(err)
			return l.OfflineError()
		}
		return err
	}
	l.cached.Store(true)
	return nil
}

// endCached removes the mark that says that the log may have records that were acknowledged without an fsync. Call it when the log
// was flushed with durability=disk. It does so only after the broker has registered, because the registration must report a mark
// from before the restart.
func (l *Log) endCached() error {
	if !l.cached.Load() || l.dir.host.BrokerEpoch() < 0 {
		return nil
	}
	l.cached.Store(false)
	return l.dir.floor.unmark(l.key())
}

// BecameDurable flushes the records that were acknowledged from the page cache, after the topic has changed to durability=disk.
func (l *Log) BecameDurable() {
	if l.cached.Load() || l.unflushed() {
		l.QueueSync()
		l.dir.StartSync()
	}
}

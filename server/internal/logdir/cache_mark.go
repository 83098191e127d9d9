package logdir

import (
	"fmt"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Whether a replica may have lost its tail in a power failure depends on the class in which its records were acknowledged, not on the
// topic's class when it comes back. So the durable floor marks the logs that have records of class cache (durable_floor.go). After an unclean stop
// the broker lists them in its registration, and the controller removes them from the ISR and the ELR.

// mark marks a replica, durably.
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

// unmark removes the mark. That need not be durable at once.
func (f *durableFloor) unmark(log kafka.TopicIDPartition) error {
	return f.append(func(b []byte) []byte { return f.unmarked(b, log) })
}

// unmarked appends the entry that removes a mark. The caller holds mu.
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

// beginCached marks the log before its first append in class cache.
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

// endCached removes the mark of a log that was flushed in class disk, but only after the broker has registered and so reported it.
func (l *Log) endCached() error {
	if !l.cached.Load() || l.dir.host.BrokerEpoch() < 0 {
		return nil
	}
	l.cached.Store(false)
	return l.dir.floor.unmark(l.key())
}

// BecameDurable flushes what was acknowledged from the page cache, after the topic has changed to class disk.
func (l *Log) BecameDurable() {
	if l.cached.Load() || l.unflushed() {
		l.QueueSync()
		l.dir.StartSync()
	}
}

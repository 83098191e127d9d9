package logdir

import "sync"

// The durable floor of a log is the offset up to which it is known to be fsynced. The entries of the journal, the
// directory's write-ahead log, contain that offset too. But a journal that has lost its last frames, or a whole file,
// looks like one that was never longer. So the logs that are flushed through the journal also get entries in the file of
// durable floors, which reveal such a loss. A timer writes and fsyncs these entries in the background, so that a group
// commit that uses only the journal does not wait for them.

// maxFloorsPerWrite is how many logs get a durable floor entry in each durableFloorSyncDelay. It bounds the growth of the file to 160
// KiB/s.
const maxFloorsPerWrite = 256

// durableFloorQueue has the logs whose last flush is recorded only in the journal, the oldest first. Each log is in it once
// (Log.durableFloorQueued).
type durableFloorQueue struct {
	mu    sync.Mutex
	logs  []*Log
	armed bool // writeQueuedDurableFloors is scheduled or running
}

// queueDurableFloor queues the log for a background write of its durable floor, the offset up to which it is fsynced. Call it when a flush
// through the journal has ended.
func (l *Log) queueDurableFloor() {
	if l.durableFloorQueued.Swap(true) {
		return
	}
	q := &l.dir.durableFloorQueue
	q.mu.Lock()
	defer q.mu.Unlock()
	q.logs = append(q.logs, l)
	if !q.armed {
		q.armed = true
		l.dir.After(durableFloorSyncDelay, l.dir.writeQueuedDurableFloors)
	}
}

func (d *Dir) writeQueuedDurableFloors() {
	if d.Offline() {
		return
	}
	q := &d.durableFloorQueue
	q.mu.Lock()
	logs := q.logs[:min(len(q.logs), maxFloorsPerWrite)]
	q.mu.Unlock()
	for _, l := range logs {
		l.durableFloorQueued.Store(false)
	}
	if err := d.saveDurableFloors(logs, flushedOffsets(logs)); err != nil {
		d.Fail(err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.logs = q.logs[len(logs):]
	q.armed = len(q.logs) > 0
	if q.armed {
		d.After(durableFloorSyncDelay, d.writeQueuedDurableFloors)
	} else {
		q.logs = nil
	}
}

func flushedOffsets(logs []*Log) []int64 {
	offsets := make([]int64, len(logs))
	for i, l := range logs {
		offsets[i] = l.log.Flushed()
	}
	return offsets
}

// saveDurableFloors writes the given durable floors of the logs, and fsyncs them. It skips logs that were removed.
func (d *Dir) saveDurableFloors(logs []*Log, floors []int64) error {
	err := d.durableFloors.append(func(b []byte) []byte {
		for i, l := range logs {
			if !l.Removed() {
				b = d.durableFloors.appendEntryOf(b, l, floors[i])
			}
		}
		return b
	})
	if err != nil {
		return err
	}
	return d.durableFloors.sync()
}

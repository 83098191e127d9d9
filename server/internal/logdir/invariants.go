package logdir

import (
	"fmt"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// The promises of doc.go that a build with the tag "invariants" checks while it runs. They go by the floor's file, as a start would.

// assertRound runs before a round notifies the owners. What they acknowledge is synced in the log or the journal, a log that was synced
// directly has its floor entry, and no entry claims more than is flushed.
func (d *Dir) assertRound(items []syncItem) {
	if !invariants.Enabled {
		return
	}
	var floors map[kafka.TopicIDPartition]int64
	if invariants.Sometimes(8) {
		floors = d.floor.stored()
	}
	for i := range items {
		it, l := &items[i], items[i].log
		if it.err != nil || it.removed || d.floor.limitOf(l) != nil { // only a log with a hold is truncated during a round
			continue
		}
		err := l.log.CheckFlushed()
		floor, flushed := floors[l.key()], l.log.Flushed()
		switch {
		case floors == nil:
		case floor > flushed:
			err = fmt.Errorf("%s has the durable floor %d, and is flushed only up to %d", l.name, floor, flushed)
		case !it.journaled && floor < min(it.flush.End(), flushed):
			err = fmt.Errorf("%s is acknowledged up to %d with the durable floor %d", l.name, it.flush.End(), floor)
		}
		if !l.Removed() {
			invariants.Check(err)
		}
	}
}

// assertChanged runs when the files of a settled log have been truncated or replaced. A start must not take that for damage.
func (d *Dir) assertChanged(l *Log) {
	if !invariants.Enabled {
		return
	}
	if floor, end := d.floor.stored()[l.key()], l.log.EndOffset(); floor > end && !l.Removed() {
		invariants.Check(fmt.Errorf("%s was truncated to %d, below its durable floor %d", l.name, end, floor))
	}
}

// stored returns the floors in the file. It returns nil if the file cannot be read, or lags because the disk is full.
func (f *durableFloor) stored() map[kafka.TopicIDPartition]int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil || len(f.unwritten) > 0 {
		return nil
	}
	data := make([]byte, f.size)
	if n, _ := f.file.ReadAt(data, 0); n < len(data) {
		return nil
	}
	floors, bad, err := parseFloors(data)
	if bad > 0 || err != nil {
		return nil
	}
	return floors
}

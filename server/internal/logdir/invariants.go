package logdir

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// A build with the tag "invariants" checks the guarantees of doc.go at run time. The checks read the durable floors (the offsets up
// to which the logs are known to be fsynced) from their file, as a start would.

// assertRound runs before a round of group commit notifies the owners of its logs. It checks that what they are about to acknowledge
// is fsynced in the log or in the journal, that a log whose own files were fsynced has its durable floor entry, and that no entry
// exceeds the flushed offset.
func (d *Dir) assertRound(items []syncItem) {
	if !invariants.Enabled {
		return
	}
	var floors map[kafka.TopicIDPartition]int64
	if invariants.Sometimes(8) {
		floors = d.durableFloors.stored()
	}
	for i := range items {
		it, l := &items[i], items[i].log
		if it.err != nil || it.removed || d.durableFloors.rewriteLimitOf(l) != nil { // only such a log can be truncated during a round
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

// assertChanged runs after the files of a log were truncated or replaced. It checks that the log still reaches its durable floor,
// because a start would otherwise report lost records.
func (d *Dir) assertChanged(l *Log) {
	if !invariants.Enabled {
		return
	}
	if floor, end := d.durableFloors.stored()[l.key()], l.log.EndOffset(); floor > end && !l.Removed() {
		invariants.Check(fmt.Errorf("%s was truncated to %d, below its durable floor %d", l.name, end, floor))
	}
}

// stored returns the durable floors in the file. It returns nil if the file cannot be read, or lags behind because the disk is full.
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

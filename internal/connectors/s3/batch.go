package s3

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/columns"
)

// batch is a run of records of one partition, with its open files. They are stored together, and the offsets are committed after the last.
type batch struct {
	begin   int64 // the offset of the first record
	last    connect.Mark
	first   time.Time // of the first record that has a value
	timeDir string    // the directory of that record; "" before that record
	count   int
	size    int64 // before compression
	ended   bool  // it takes no more records, and must be stored

	files []*file            // those not stored yet, in the order in which they were opened
	byDir map[string][]*file // one for each view that the directory has
}

// file is an object that is being written.
type file struct {
	name         string
	stem, suffix string // the parts of its preferred name: up to the topic, and after it
	naming       naming
	spare        string // its name if an object of a recreated topic has the preferred one; "": none can
	topicID      string // "": not known
	first, last  int64  // offsets
	count        int
	siblings     []*file // the files with the values, keys and headers of the same records, including this one

	checksums     checksums
	headerBytes   int // what writer has put before the first group
	maxEntryBytes int
	overhead      int64 // what countOverhead has added to the spool

	layout *layout
	group  group       // the entries that writer has not encoded yet
	writer groupWriter // nil before the first group
	body   buffer      // what was not uploaded yet
	closed bool        // body has the end of the file
	err    error       // of a write that failed; the file is then incomplete, and must not be stored

	upload   upload
	expected condition            // the precondition of the write, once the name is chosen
	refused  map[string]condition // shared with part.refused
	stored   bool                 // only its tags are missing
}

func (f *file) write(offset int64, entry []byte, reserve columns.Reserve) error {
	f.last = offset
	f.count++
	f.maxEntryBytes = max(f.maxEntryBytes, len(entry))
	defer f.countOverhead()
	f.checksums.update(offset, entry)
	if f.upload.id == "" { // afterwards the file is never compared
		if err := f.checksums.save(); err != nil {
			return f.check(err)
		}
	}
	if f.layout.open == nil {
		_, err := f.body.Write(entry)
		return f.check(err)
	}
	err := f.group.add(entry)
	if err == nil && f.group.entryBytes >= f.layout.groupBytes {
		err = f.writeGroup(reserve)
	}
	return f.check(err)
}

func (f *file) writeGroup(reserve columns.Reserve) (err error) {
	if f.writer == nil {
		if f.writer, err = f.layout.open(&f.body, reserve); err != nil {
			return err
		}
		f.headerBytes = f.body.size
	}
	defer f.group.reset()
	return f.writer.writeGroup(&f.group, f.closed)
}

// check returns the first error of the file's writes.
func (f *file) check(err error) error {
	if err != nil && f.err == nil {
		f.err = fmt.Errorf("writing %s: %w", f.name, err)
	}
	return f.err
}

// close puts the rest of the file into body.
func (f *file) close(reserve columns.Reserve) error {
	if f.closed || f.err != nil {
		return f.err
	}
	f.closed = true
	if f.layout.open == nil {
		return nil
	}
	err := f.writeGroup(reserve)
	f.writer = nil
	return f.check(err)
}

// release returns the file's buffers to the spool.
func (f *file) release() {
	f.body.spool.count(-f.overhead)
	f.overhead = 0
	f.group.reset()
	f.checksums.discard(f.checksums.size)
	f.body.discard(f.body.size)
}

// rotation has the rules that end a batch. They depend on the records alone, so a replay gives the same batches.
type rotation struct {
	records  int
	bytes    int64
	interval time.Duration // not positive: no limit
	dirs     int           // not positive: no limit
	onDir    bool          // a new directory of a time-based partitioner ends the batch
}

func newRotation(c connect.Config, timeBased bool) rotation {
	r := rotation{records: flushSize.Get(c), interval: time.Duration(rotate.Get(c)) * time.Millisecond, dirs: maxOpen.Get(c), onDir: timeBased && rotateOnDir.Get(c)}
	r.bytes = 9000 * int64(partSize.Get(c)) // an upload has at most 10,000 parts
	if limit := flushBytes.Get(c); limit > 0 {
		r.bytes = min(r.bytes, limit)
	}
	return r
}

// before reports whether the batch ends before a record.
func (r rotation) before(b *batch, dir []byte, at time.Time, tombstone bool) bool {
	if r.dirs > 0 && len(b.byDir) >= r.dirs && b.byDir[string(dir)] == nil {
		return true
	}
	if tombstone || b.timeDir == "" {
		return false
	}
	return r.onDir && b.timeDir != string(dir) || r.interval > 0 && at.Sub(b.first) >= r.interval
}

// after reports whether the batch is full.
func (r rotation) after(b *batch) bool { return b.count >= r.records || b.size >= r.bytes }

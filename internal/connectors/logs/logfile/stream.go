package logfile

import (
	"io"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

// streamKey is the field of a stream's source partition, {"file": "DEVICE:INODE@TIME"}. Its value says in which file the stream was found, and
// when.
const streamKey = "file"

// stream is the text that was written to a log between two rotations.
type stream struct {
	from *connect.Partition

	// These fields are stored in the source offset.
	checkpoint
	head     rotation.Fingerprint // of the first bytes that were seen, also beyond the position
	path     string               // for its events
	log      string               // see file.log
	inode    inode                // of its last file; zero after that was truncated or replaced
	modified time.Time            // of its file, when the position moved last. No older file has its text
	gone     time.Time            // since when it has no file

	dirty   bool     // the stored fields have changed since the last record
	file    *file    // nil: the last scan did not find it
	content *content // nil: closed. It stays open for a while after its file is deleted
	origin  *lines.Origin

	checked stamp     // of its file, when the fingerprints were last compared by a scan
	stamp   stamp     // of its file, at the last poll
	changed time.Time // when stamp changed, or the file
	packed  bool      // its last file is compressed, so the size in stamp is not that of the text
	unread  bool      // the last read has left text after the position
	more    bool      // a read may find something
	due     time.Time // when unfinished text becomes an event; zero: never
}

func storedStream(from *connect.Partition, now time.Time) *stream {
	at := from.Stored()
	st := &stream{from: from, head: rotation.ParseFingerprint(at.Text("head")), path: at.Text("path"), log: at.Text("log"), changed: now}
	st.position, st.tail = max(at.Int("position"), 0), rotation.ParseFingerprint(at.Text("tail"))
	if int64(st.tail.Size) > st.position {
		st.tail = rotation.Fingerprint{}
	}
	st.inode = rotation.ParseInode(at.Text("inode"))
	st.modified = time.UnixMilli(at.Int("modified"))
	if gone := at.Int("gone"); gone != 0 {
		st.gone = time.UnixMilli(gone)
	}
	return st
}

func (st *stream) fields() connect.Fields {
	at := connect.Fields{"position": st.position, "head": st.head.String(), "tail": st.tail.String(), "path": st.path, "log": st.log,
		"inode": st.inode.String(), "modified": st.modified.UnixMilli()}
	if !st.gone.IsZero() {
		at["gone"] = st.gone.UnixMilli()
	}
	return at
}

// current reports whether the stream's file has the name of its log.
func (st *stream) current() bool { return st.file != nil && st.file.path == st.log }

const (
	chunk   = 64 << 10
	maxOpen = 256
	// gracePeriod is how long a rotated file must be unchanged before a last line without an end counts: its writer may still finish it.
	gracePeriod = 5 * time.Second
	// linger is how long a rotated or deleted file stays open without a change.
	linger = 30 * time.Second
)

// follow adds the next events of a stream to the batch.
func (s *source) follow(st *stream, now time.Time) {
	err := s.poll(st, now)
	if err == nil && st.more {
		err = s.read(st, now)
	}
	if err != nil {
		s.unreadable(st.path, err)
		st.more, st.due, st.stamp = false, time.Time{}, stamp{} // the next scan tries again
		s.close(st)
	}
	if st.content == nil {
		return
	}
	idle := !st.more && st.due.IsZero() && (st.content.packed || !st.current() && now.Sub(st.changed) >= linger)
	if idle || s.opened > maxOpen && st.file != nil && !st.content.packed {
		s.close(st)
	}
}

// poll finds out whether there is something to read, and opens the file then.
func (s *source) poll(st *stream, now time.Time) (err error) {
	if st.content != nil && !st.content.packed {
		info, err := st.content.Stat()
		if err != nil {
			return err
		}
		st.saw(stampOf(info), now)
	}
	st.more = (st.more || !st.due.IsZero() && !now.Before(st.due)) && (st.content != nil || st.file != nil)
	if st.more && st.content == nil {
		if st.content, err = s.open(st.file); err != nil {
			return err
		}
		s.opened++
		st.more = !st.content.endsAt(st.file, st.position)
		st.unread = st.unread && st.more
	}
	return nil
}

func (st *stream) saw(current stamp, now time.Time) {
	if current != st.stamp {
		st.stamp, st.changed, st.more = current, now, true
	}
}

func (s *source) close(st *stream) {
	if st.content != nil {
		st.content.Close()
		st.content = nil
		s.opened--
	}
}

// read reads one chunk, or more if one event is longer. The tail is read with the text, and the head after it, so that no text of a file
// that was truncated and written again passes for this stream's.
func (s *source) read(st *stream, now time.Time) error {
	if st.origin == nil {
		st.origin = s.format.Origin(lines.FileFields(s.host, st.path)...)
	}
	for size := st.tail.Size + chunk; ; size *= 2 {
		b, err := st.content.read(st.position-int64(st.tail.Size), size, &s.buffer)
		if err != nil {
			return err
		}
		start, err := st.content.start(&s.start)
		if err != nil {
			return err
		}
		if !st.tail.Begins(b) || !st.head.Begins(start) {
			s.evict(st, now)
			s.nextScan = now
			return nil
		}
		st.head = rotation.Head(start)
		used := s.events(st, b[st.tail.Size:], start, len(b) < size, now)
		if st.unread = len(b) >= size || st.tail.Size+used < len(b); used > 0 {
			st.modified = time.Unix(0, st.stamp.modified)
			st.checkpoint, st.dirty = checkpoint{st.position + int64(used), rotation.Tail(b[:st.tail.Size+used])}, true
			return nil
		}
		if !st.more {
			return nil
		}
	}
}

// events makes events of the text at the position, and returns how many bytes they cover. It sets st.more and st.due.
func (s *source) events(st *stream, text, start []byte, atEnd bool, now time.Time) (used int) {
	if mark := s.reader.Begin(st.origin, start); st.position == 0 {
		used = min(mark, len(text))
	}
	if hole := s.reader.Hole(text[used:]); used+hole < len(text) || !atEnd {
		used += hole
	}
	quiet := now.Sub(st.changed)
	timeout := gracePeriod // for a line feed; 0: no limit
	if st.current() {
		timeout = s.lastLine
	}
	last := atEnd && (st.content.ended == io.EOF || timeout > 0 && quiet >= timeout)
	used += s.reader.Lines(text[used:], last)
	if st.more, st.due = !atEnd || s.batch.Full(), (time.Time{}); st.more {
		return used - s.reader.Held()
	}
	if last || s.reader.Held() > 0 && quiet >= s.format.Joining.Timeout {
		s.reader.Flush()
	}
	switch {
	case s.reader.Held() > 0:
		st.due = st.changed.Add(s.format.Joining.Timeout)
	case used < len(text) && timeout > 0:
		st.due = st.changed.Add(timeout)
	case st.content.packed && st.content.ended != io.EOF:
		// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
		s.report("a compressed file is damaged; its text is read up to the damage", st.path, st.content.ended)
	}
	return used - s.reader.Held()
}

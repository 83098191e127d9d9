package binlog

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// messages is a server's answer to the dump command, or a recorded one. See mywire.Stream for the contract.
type messages interface {
	io.ReadCloser
	Next() error
	End() error
	Wait(time.Duration) bool
	Wake()
	LimitSilence(time.Duration)
}

// Reader returns the events of a log. Wake and Close may be called from any goroutine.
type Reader struct {
	in      messages
	options Options
	failed  error

	at       Position // the start of outer
	end      int64    // the offset after outer
	skipping bool     // outer is before options.From
	summed   bool     // the events of this file have checksums
	index    int      // of the next event

	outer   frame   // the current event of the file
	payload payload // the events inside it
	tables  tables
	rows    rows
	memory  memory
	zlib    inflater

	event            Event
	source, database string // as in the last event that had one, which saves an allocation

	body, inflated, discarded [smallSize]byte
}

func newReader(in messages, mariaDB bool, o Options) *Reader {
	r := &Reader{in: in, options: o, at: o.From, summed: true, skipping: o.startsFar(), memory: memory{reserve: o.Reserve}}
	r.tables = tables{mariaDB: mariaDB, captures: o.Captures, byName: map[string]*mapped{}, byID: map[uint64]*Table{}}
	r.rows.values = values{memory: &r.memory, zlib: &r.zlib, text: make([]byte, 0, smallSize), unpadded: capture.Planted("no-padding")}
	in.LimitSilence(o.Silence)
	if o.After != nil {
		in.LimitSilence(seekFactor * o.Silence)
	}
	return r
}

// Next waits for the next event. The event and its bytes are valid until the next call. After an error it returns only that error.
func (r *Reader) Next() (*Event, error) {
	if r.failed == nil {
		r.failed = r.explain(r.advance())
	}
	if r.failed != nil {
		return nil, r.failed
	}
	return &r.event, nil
}

// Wait reports whether the next event or an error has begun to arrive. It waits for d at most, or until Wake. With 0 it makes no
// system call, and sees only what was received before.
func (r *Reader) Wait(d time.Duration) bool {
	return r.failed != nil || r.rows.more() || r.payload.left > 0 || r.in.Wait(d)
}

// Wake ends the call of Wait that is waiting, or else the next that would.
func (r *Reader) Wake() { r.in.Wake() }

// Close closes the connection. The caller releases what is still reserved.
func (r *Reader) Close() error { return r.in.Close() }

func (r *Reader) explain(err error) error {
	if err == nil || err == io.EOF && r.options.ToEnd {
		return err
	}
	if refused, ok := errors.AsType[*ReserveError](err); ok {
		refused.Table, refused.At = r.event.Table, r.at
		return refused
	}
	if err == io.EOF {
		err = fmt.Errorf("the server has stopped sending: %w", io.ErrUnexpectedEOF)
	}
	if r.at.File == "" {
		return fmt.Errorf("reading the binary log: %w", err)
	}
	return fmt.Errorf("reading the binary log at %s: %w", r.at, err)
}

func (r *Reader) advance() error {
	if r.rows.more() {
		r.event.Row++
		return r.rows.next(&r.event)
	}
	r.event = Event{}
	r.rows.forget()
	r.memory.release(forEvent)
	read := (*Reader).readOuter
	if r.payload.left > 0 {
		read = (*Reader).readInner
	}
	if err := read(r); err != nil || r.payload.left > 0 {
		return err
	}
	if err := r.outer.finish(r.discarded[:]); err != nil {
		return err
	}
	return r.in.End()
}

// readOuter reads the next event that the server sends.
func (r *Reader) readOuter() error {
	f, e := &r.outer, &r.event
	if err := r.in.Next(); err != nil {
		return err
	}
	if err := f.begin(r.in, r.summed); err != nil {
		return err
	}
	var err error
	if f.isAboutFile() {
		err = r.readAboutFile(f)
	} else {
		r.end = f.end(r.end)
		r.at.Offset = r.end - f.size
		if !r.skipping {
			err = r.read(f)
		}
	}
	e.At, e.End = r.at, r.end
	if e.Kind == Begin || e.Kind == Heartbeat {
		r.in.LimitSilence(r.options.Silence)
	}
	if from := r.options.From; r.skipping && err == nil {
		if r.at.File != from.File || r.end > from.Offset {
			return fmt.Errorf("%w: no event begins at %s", ErrCorrupt, from)
		}
		e.At = from
		e.End = from.Offset
		r.skipping = r.end < from.Offset
	}
	return err
}

// read reads an event of a file or of a compressed transaction. The caller discards what it leaves of the body.
func (r *Reader) read(f *frame) error {
	e := &r.event
	e.Time = f.time
	e.ServerID = f.serverID
	e.Index = r.index
	r.index++
	switch f.eventType {
	case gtidEvent, anonymousEvent, taggedGTIDEvent, domainGTIDEvent, previousGTIDsEvent, gtidListEvent, prepareEvent, incidentEvent:
		return r.readMarker(f)
	case xidEvent:
		e.Kind = Commit
	case queryEvent, zlibQueryEvent, executeLoadEvent:
		return r.readQuery(f)
	case rowsQueryEvent, annotateEvent:
		return r.readRowsQuery(f)
	case tableMapEvent:
		c, err := r.load(f, f.left)
		if err != nil {
			return err
		}
		return r.tables.add(&c)
	case writeEvent, writeV1Event, zlibWriteEvent:
		return r.readRows(f, Insert)
	case updateEvent, updateV1Event, zlibUpdateEvent, partialUpdateEvent:
		return r.readRows(f, Update)
	case deleteEvent, deleteV1Event, zlibDeleteEvent:
		return r.readRows(f, Delete)
	case payloadEvent:
		r.index--
		return r.readPayload(f)
	case intVarEvent, randEvent, userVarEvent, beginLoadEvent, appendBlockEvent, deleteFileEvent: // their statement follows
	case stopEvent, checkpointEvent, contextEvent, viewChangeEvent:
	default:
		if f.flags&flagIgnorable == 0 {
			e.Kind, e.Reason = Incident, fmt.Sprintf("the log has an event of the unknown type %d", f.eventType)
		}
	}
	return nil
}

// load reads n bytes of a body into memory, discards the rest, and verifies the checksum.
func (r *Reader) load(f *frame, n int64) (cursor, error) {
	body, err := r.memory.buffer(forEvent, int(n), r.body[:])
	if err != nil {
		return cursor{}, err
	}
	if err := f.fill(body); err != nil {
		return cursor{}, err
	}
	return cursor{rest: body}, f.finish(r.discarded[:])
}

// intern returns text as a string, and allocates only if it differs from the last.
func intern(last *string, text []byte) string {
	if *last != string(text) {
		*last = string(text)
	}
	return *last
}

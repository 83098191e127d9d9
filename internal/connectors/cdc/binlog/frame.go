package binlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// ErrCorrupt is the class of the errors for bytes that are not a valid event.
var ErrCorrupt = errors.New("the binary log is damaged, or the position is not the start of an event")

var (
	errMalformed = fmt.Errorf("%w: an event is malformed", ErrCorrupt)
	errChecksum  = fmt.Errorf("%w: an event has a wrong checksum", ErrCorrupt)
)

const (
	headerSize   = 19
	checksumSize = 4

	flagArtificial = 0x20 // the event is not in the file
	flagIgnorable  = 0x80
)

type eventType uint8

// The types from 160 on are MariaDB's.
const (
	queryEvent         eventType = 2
	stopEvent          eventType = 3
	rotateEvent        eventType = 4
	intVarEvent        eventType = 5
	appendBlockEvent   eventType = 9
	deleteFileEvent    eventType = 11
	randEvent          eventType = 13
	userVarEvent       eventType = 14
	formatEvent        eventType = 15
	xidEvent           eventType = 16
	beginLoadEvent     eventType = 17
	executeLoadEvent   eventType = 18
	tableMapEvent      eventType = 19
	writeV1Event       eventType = 23
	updateV1Event      eventType = 24
	deleteV1Event      eventType = 25
	incidentEvent      eventType = 26
	heartbeatEvent     eventType = 27
	rowsQueryEvent     eventType = 29
	writeEvent         eventType = 30
	updateEvent        eventType = 31
	deleteEvent        eventType = 32
	gtidEvent          eventType = 33
	anonymousEvent     eventType = 34
	previousGTIDsEvent eventType = 35
	contextEvent       eventType = 36
	viewChangeEvent    eventType = 37
	prepareEvent       eventType = 38
	partialUpdateEvent eventType = 39
	payloadEvent       eventType = 40
	heartbeatV2Event   eventType = 41
	taggedGTIDEvent    eventType = 42
	annotateEvent      eventType = 160
	checkpointEvent    eventType = 161
	domainGTIDEvent    eventType = 162
	gtidListEvent      eventType = 163
	encryptionEvent    eventType = 164
	zlibQueryEvent     eventType = 165
	zlibWriteEvent     eventType = 166
	zlibUpdateEvent    eventType = 167
	zlibDeleteEvent    eventType = 168
)

// frame reads the header of one event, and then its body in pieces.
type frame struct {
	eventType      eventType
	time, serverID uint32
	size           int64
	next           uint32
	flags          uint16

	from    io.Reader
	left    int64 // the unread bytes of the body
	summed  bool  // a checksum follows the body, and is not verified yet
	sum     uint32
	failed  error // of from
	scratch [headerSize]byte
}

func (f *frame) begin(from io.Reader, summed bool) error {
	*f = frame{from: from, left: headerSize, summed: summed}
	if err := f.fill(f.scratch[:]); err != nil {
		return err
	}
	h, order := &f.scratch, binary.LittleEndian
	f.time = order.Uint32(h[0:])
	f.eventType = eventType(h[4])
	f.serverID = order.Uint32(h[5:])
	f.size = int64(order.Uint32(h[9:]))
	f.next = order.Uint32(h[13:])
	f.flags = order.Uint16(h[17:])
	f.left = f.size - headerSize
	f.summed = summed && f.eventType != formatEvent // its body says whether it has a checksum
	if f.summed {
		f.left -= checksumSize
	}
	if f.left < 0 {
		return errMalformed
	}
	return nil
}

// Read reads the body.
func (f *frame) Read(p []byte) (int, error) {
	if f.left == 0 {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), f.left)]
	if err := f.fill(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// fill reads exactly len(p) bytes of the body.
func (f *frame) fill(p []byte) error {
	if int64(len(p)) > f.left {
		return errMalformed
	}
	for rest := p; len(rest) > 0; {
		if f.failed == io.EOF { // the message has ended; a lost connection has another error
			return errMalformed
		} else if f.failed != nil {
			return f.failed
		}
		var n int
		n, f.failed = f.from.Read(rest)
		rest = rest[n:]
	}
	f.left -= int64(len(p))
	if f.summed {
		f.sum = crc32.Update(f.sum, crc32.IEEETable, p)
	}
	return nil
}

// finish discards the rest of the body through buffer, and verifies the checksum. A second call does nothing.
func (f *frame) finish(buffer []byte) error {
	for f.left > 0 {
		if _, err := f.Read(buffer); err != nil {
			return err
		}
	}
	if !f.summed {
		return nil
	}
	f.summed = false
	f.left = checksumSize
	if err := f.fill(f.scratch[:checksumSize]); err != nil {
		return err
	}
	if binary.LittleEndian.Uint32(f.scratch[:]) != f.sum {
		return errChecksum
	}
	return nil
}

// end returns the offset after the event, given the offset after the last one that was sent. The server may have skipped events
// between them. The header's field has only the low 32 bits, and MariaDB from 11.4 on leaves it 0 inside a transaction.
func (f *frame) end(previous int64) int64 {
	end := previous + f.size
	if f.next != 0 {
		end += int64(f.next - uint32(end))
	}
	return end
}

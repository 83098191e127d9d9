package binlog

import (
	"encoding/binary"
	"hash/crc32"
)

// isAboutFile reports whether the server may send the event out of its order in the file, so that its length does not count.
func (f *frame) isAboutFile() bool {
	switch f.eventType {
	case rotateEvent, formatEvent, encryptionEvent, heartbeatEvent, heartbeatV2Event:
		return true
	}
	return f.eventType == gtidListEvent && f.flags&flagArtificial != 0 // follows the transactions that MariaDB has skipped
}

func (r *Reader) readAboutFile(f *frame) error {
	c, err := r.load(f, f.left)
	if err != nil {
		return err
	}
	r.event.Time, r.event.ServerID = f.time, f.serverID
	switch f.eventType {
	case formatEvent:
		r.event.Kind = FileStart
		r.at.Offset, r.end = r.end, max(r.end, firstOffset+f.size)
		r.summed, err = f.checkFormat(c.rest)
		return err
	case rotateEvent: // offset (8) │ file
		r.end = int64(c.uint(8))
		r.at.File = string(c.rest)
	case heartbeatEvent, heartbeatV2Event:
		r.event.Kind = Heartbeat
		if file, offset := c.heartbeat(f); string(file) == r.at.File {
			r.end = max(r.end, offset)
		}
	default:
		r.end = max(r.end, int64(f.next))
	}
	r.at.Offset = r.end
	return c.err()
}

// checkFormat reads a format description, and reports whether the events of its file have checksums.
//
//	4 (2) │ server's version (50) │ time (4) │ header size (1) │ a size for each type │ 0, or 1 for CRC-32 │ checksum (4)
func (f *frame) checkFormat(body []byte) (summed bool, err error) {
	const version, headerSizeAt = 4, 56
	end := len(body) - checksumSize
	switch {
	case end <= headerSizeAt || body[0] != version || body[headerSizeAt] != headerSize || body[end-1] > 1:
		return false, errMalformed
	case body[end-1] == 0:
		return false, nil
	case crc32.Update(crc32.ChecksumIEEE(f.scratch[:]), crc32.IEEETable, body[:end]) != binary.LittleEndian.Uint32(body[end:]):
		return false, errChecksum
	}
	return true, nil
}

// heartbeat reads the server's position.
//
//	version 1   file; the header has the offset
//	version 2   for each field: type │ length │ value
func (c *cursor) heartbeat(f *frame) (file []byte, offset int64) {
	const fileField, offsetField = 1, 2
	if f.eventType == heartbeatEvent {
		return c.rest, int64(f.next)
	}
	for len(c.rest) > 1 { // a zero may follow the fields
		switch field, value := c.packed(), (cursor{rest: c.field()}); field {
		case fileField:
			file = value.rest
		case offsetField:
			offset = int64(value.packed())
		}
	}
	return file, offset
}

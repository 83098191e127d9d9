package profile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"runtime"
	"time"
)

// encoder writes a profile of contention in the format of `go tool pprof` (profile.proto). The runtime can write only its totals in that
// format. The importable code that subtracts them, net/http/pprof, would register unauthenticated handlers in a program that embeds a node.
type encoder struct {
	profile message
	strings map[string]uint64
	// locations has the id of each frame. Each location has a function of its own, with the same id.
	locations map[frame]uint64
}

type frame struct {
	function, file string
	line           int
}

// The field numbers of the message Profile.
const (
	sampleTypeField = 1
	sampleField     = 2
	mappingField    = 3
	locationField   = 4
	functionField   = 5
	stringField     = 6
	timeField       = 9
	durationField   = 10
)

func newEncoder(start time.Time, duration time.Duration) *encoder {
	e := &encoder{strings: map[string]uint64{}, locations: map[frame]uint64{}}
	e.intern("") // the format reserves index 0 for it
	e.add(sampleTypeField, message{}.number(1, e.intern("contentions")).number(2, e.intern("count")))
	e.add(sampleTypeField, message{}.number(1, e.intern("delay")).number(2, e.intern("nanoseconds")))
	e.add(mappingField, message{}.number(1, 1).number(7, 1)) // id, has_functions: the tool needs no binary
	e.profile = e.profile.number(timeField, uint64(start.UnixNano())).number(durationField, uint64(duration))
	return e
}

func (e *encoder) addSample(stack []uintptr, count int64, delay time.Duration) {
	var sample message
	frames := runtime.CallersFrames(stack)
	for more := len(stack) > 0; more; {
		var f runtime.Frame
		f, more = frames.Next()
		sample = sample.number(1, e.locate(frame{f.Function, f.File, f.Line})) // location_id
	}
	e.add(sampleField, sample.number(2, uint64(count)).number(2, uint64(delay))) // value
}

// locate returns the id of a frame's location, and writes the location at its first use.
func (e *encoder) locate(f frame) uint64 {
	if id, known := e.locations[f]; known {
		return id
	}
	id := uint64(len(e.locations) + 1)
	e.locations[f] = id
	e.add(functionField, message{}.number(1, id).number(2, e.intern(f.function)).number(4, e.intern(f.file))) // id, name, filename
	line := message{}.number(1, id).number(2, uint64(f.line))                                                 // function_id, line
	e.add(locationField, message{}.number(1, id).number(2, 1).bytes(4, line))                                 // id, mapping_id, line
	return id
}

// intern returns the index of a string in the string table, and writes the string at its first use.
func (e *encoder) intern(s string) uint64 {
	index, known := e.strings[s]
	if !known {
		index = uint64(len(e.strings))
		e.strings[s] = index
		e.add(stringField, []byte(s))
	}
	return index
}

func (e *encoder) add(field uint64, value []byte) { e.profile = e.profile.bytes(field, value) }

func (e *encoder) finish() ([]byte, error) {
	var out bytes.Buffer
	compressor := gzip.NewWriter(&out)
	_, err := compressor.Write(e.profile)
	err = errors.Join(err, compressor.Close())
	return out.Bytes(), err
}

// message is a message in the wire format of Protocol Buffers. Its methods append a field.
type message []byte

func (m message) number(field, value uint64) message {
	return binary.AppendUvarint(binary.AppendUvarint(m, field<<3), value)
}

func (m message) bytes(field uint64, value []byte) message {
	const lengthDelimited = 2
	m = binary.AppendUvarint(m, field<<3|lengthDelimited)
	m = binary.AppendUvarint(m, uint64(len(value)))
	return append(m, value...)
}

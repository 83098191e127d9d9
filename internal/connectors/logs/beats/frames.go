package beats

import (
	"bufio"
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// Version 2 of Lumberjack. Numbers are big-endian. A window announces the events of a batch, which follow as JSON frames, often inside one
// compressed frame. The acknowledgement has the sequence number of the last event, or 0 while the batch is still being written.
//
//	window      '2' 'W'  events:u32
//	json        '2' 'J'  sequence:u32  length:u32  {…}
//	compressed  '2' 'C'  length:u32  zlib(json frames)
//	ack         '2' 'A'  sequence:u32
const (
	maxWindow = 10_000
	maxEvent  = 16 << 20 // a larger one is read in parts
	maxPart   = 128 << 10
)

// frames reads the batches of one connection. It allocates in proportion to the bytes that have come, whatever a frame claims.
// It refuses no event for its size or its content, because a Beat repeats a batch until it is acknowledged.
type frames struct {
	in    *bufio.Reader
	event func(object []byte) error          // the bytes are valid during the call
	other func(text []byte, part bool) error // as event, for a part of an event, or for a whole one that is no JSON object
	grows func() error                       // is called before the buffer text grows; may be nil

	left     int    // events that the window still lacks
	sequence uint32 // of the last event
	text     bytes.Buffer
	limited  io.LimitedReader
	numbers  [4]byte
}

// window waits for the next batch that has events.
func (f *frames) window() error {
	for f.left = 0; f.left == 0; {
		kind, err := f.kind(f.in)
		if err != nil {
			return err
		}
		if kind != 'W' {
			return fmt.Errorf("a batch begins with a frame %q, and not with a window", kind)
		}
		events, err := f.number(f.in)
		if err != nil {
			return err
		}
		if events > maxWindow {
			return fmt.Errorf("a batch has %d events; at most %d are accepted: lower bulk_max_size of the Beat", events, maxWindow)
		}
		f.left = int(events)
	}
	return nil
}

// batch reads the events of the window, and returns the sequence number of the last.
func (f *frames) batch() (uint32, error) {
	defer func() { f.text = bytes.Buffer{} }() // an idle connection keeps no buffer
	for f.left > 0 {
		kind, err := f.kind(f.in)
		switch {
		case err != nil:
		case kind == 'C':
			err = f.compressed()
		default:
			err = f.json(kind, f.in)
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return 0, err
		}
	}
	return f.sequence, nil
}

func (f *frames) compressed() error {
	length, err := f.number(f.in)
	if err != nil {
		return err
	}
	packed := io.LimitReader(f.in, int64(length))
	unpacked, err := zlib.NewReader(packed)
	if err != nil {
		return fmt.Errorf("a compressed frame: %w", err)
	}
	for {
		kind, err := f.kind(unpacked)
		if err == io.EOF {
			_, err = io.Copy(io.Discard, packed)
			return err
		}
		if err == nil {
			err = f.json(kind, unpacked)
		}
		if err != nil {
			return fmt.Errorf("in a compressed frame: %w", err)
		}
	}
}

func (f *frames) json(kind byte, in io.Reader) (err error) {
	if kind != 'J' {
		return fmt.Errorf("a frame %q stands where an event should be", kind)
	}
	if f.left == 0 {
		return errors.New("a batch has more events than its window says")
	}
	if f.sequence, err = f.number(in); err != nil {
		return err
	}
	length, err := f.number(in)
	if err != nil {
		return err
	}
	f.text.Reset()
	f.limited = io.LimitedReader{R: in, N: int64(length)}
	for length > maxEvent && f.limited.N > maxPart {
		if _, err := io.CopyN(&f.text, (*eventReader)(f), maxPart); err != nil {
			return err
		}
		if err := f.parts(maxPart); err != nil { // the last character may be incomplete
			return err
		}
	}
	if _, err := f.text.ReadFrom((*eventReader)(f)); err != nil || f.limited.N > 0 {
		return errors.Join(io.ErrUnexpectedEOF, err)
	}
	f.left--
	if length <= maxEvent {
		if object, ok := checked(f.text.Bytes()); ok {
			return f.event(object)
		}
	}
	if length <= maxPart {
		return f.other(f.text.Bytes(), false)
	}
	return f.parts(0)
}

// parts passes on the text until at most keep bytes remain. It splits between characters.
func (f *frames) parts(keep int) error {
	for f.text.Len() > keep {
		if err := f.other(f.text.Next(lines.PartLength(f.text.Bytes(), maxPart)), true); err != nil {
			return err
		}
	}
	return nil
}

// eventReader reads the text of an event, which may be a thousand times what the connection has brought.
type eventReader frames

func (r *eventReader) Read(into []byte) (int, error) {
	if r.grows != nil && r.limited.N > 0 {
		if err := r.grows(); err != nil {
			return 0, err
		}
	}
	return r.limited.Read(into)
}

// checked returns an event if it is a JSON object. Bytes that are not UTF-8 become U+FFFD.
func checked(text []byte) (object []byte, ok bool) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return nil, false
	}
	if connect.CheckJSON(text) == nil {
		return text, true
	}
	text = bytes.ToValidUTF8(text, []byte("\uFFFD"))
	return text, connect.CheckJSON(text) == nil
}

// kind reads the version and the type of a frame. It returns io.EOF if no frame follows.
func (f *frames) kind(in io.Reader) (byte, error) {
	head := f.numbers[:2]
	if _, err := io.ReadFull(in, head); err != nil {
		return 0, err
	}
	switch head[0] {
	case '2':
		return head[1], nil
	case '1':
		return 0, errors.New("the sender speaks version 1 of Lumberjack, as logstash-forwarder does; only version 2 is accepted")
	case 0x16:
		return 0, errors.New("the sender speaks TLS, and this source has no ssl.certificate.location")
	}
	return 0, fmt.Errorf("the sender does not speak Lumberjack: a frame begins with %q", head)
}

func (f *frames) number(in io.Reader) (uint32, error) {
	_, err := io.ReadFull(in, f.numbers[:])
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return binary.BigEndian.Uint32(f.numbers[:]), err
}

func ack(sequence uint32) []byte { return binary.BigEndian.AppendUint32([]byte("2A"), sequence) }

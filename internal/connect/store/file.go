package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/atomicfile"
)

// The offsets file of a standalone worker (offset.storage.file.filename) has Apache Kafka's format: a HashMap of byte arrays in Java's
// serialization. So either worker can resume where the other stopped.
//
//	AC ED 00 05  73 72 "java.util.HashMap" …  loadFactor  threshold
//	77 08  buckets  size
//	75 72 "[B" …  length  bytes        the first key; arrays after it begin with 75 71 and a reference to the class
//	…                                  its value, then the others
//	78
var (
	mapHead = []byte("\xac\xed\x00\x05sr\x00\x11java.util.HashMap\x05\x07\xda\xc1\xc3\x16\x60\xd1\x03\x00\x02F\x00\x0aloadFactorI\x00\x09thresholdxp")
	array   = []byte("ur\x00\x02[B\xac\xf3\x17\xf8\x06\x08\x54\xe0\x02\x00\x00xp") // the first of its class
	again   = []byte("uq\x00\x7e\x00\x02")                                         // the others
)

// File stores the source offsets of a standalone worker in a file.
type File struct {
	name string
	mu   sync.Mutex
	data map[string][]byte
}

// OpenFile loads the source offsets in a file into o, and makes o write to that file. If the file does not exist, the first write creates it.
func OpenFile(name string, o *Offsets) error {
	f := &File{name: name, data: map[string][]byte{}}
	b, err := os.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(b) > 0 {
		if f.data, err = ParseOffsetsFile(b); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	for key, value := range f.data {
		if err := o.Apply([]byte(key), value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	o.Write = f.write
	return nil
}

func (f *File) write(_ context.Context, records []Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range records {
		if r.Value == nil {
			delete(f.data, string(r.Key))
			continue
		}
		f.data[string(r.Key)] = r.Value
	}
	if err := atomicfile.Write(f.name, formatOffsetsFile(f.data), 0o600); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(f.name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func formatOffsetsFile(data map[string][]byte) []byte {
	entries := make([]connect.Entry, 0, len(data))
	for key, value := range data {
		entries = append(entries, connect.Entry{Key: connect.StringValue(key), Value: connect.BytesValue(value)})
	}
	slices.SortFunc(entries, func(a, b connect.Entry) int {
		if a.Key.Str() < b.Key.Str() {
			return -1
		}
		return 1
	})
	buckets := uint32(16)
	for uint32(len(data)) > buckets/4*3 {
		buckets *= 2
	}
	out := append([]byte{}, mapHead...)
	out = append(out, 0x3f, 0x40, 0, 0) // 0.75
	out = binary.BigEndian.AppendUint32(out, buckets/4*3)
	out = append(out, 0x77, 8)
	out = binary.BigEndian.AppendUint32(out, buckets)
	out = binary.BigEndian.AppendUint32(out, uint32(len(data)))
	head := array
	add := func(b []byte) {
		out = append(out, head...)
		out = binary.BigEndian.AppendUint32(out, uint32(len(b)))
		out = append(out, b...)
		head = again
	}
	for _, e := range entries {
		add([]byte(e.Key.Str()))
		add(e.Value.Bytes())
	}
	return append(out, 0x78)
}

// ParseOffsetsFile reads the file of a worker alone.
func ParseOffsetsFile(b []byte) (map[string][]byte, error) {
	r := reader{b: b}
	r.want(mapHead, "the positions of a Kafka Connect worker")
	r.take(8)
	r.want([]byte{0x77, 8}, "a map")
	r.take(4)
	n := int(binary.BigEndian.Uint32(r.take(4)))
	head := array
	next := func() []byte {
		if r.err == nil && len(r.b) > 0 && r.b[0] == 0x70 { // null
			r.take(1)
			return nil
		}
		r.want(head, "an array of bytes")
		head = again
		return r.take(int(binary.BigEndian.Uint32(r.take(4))))
	}
	data := map[string][]byte{}
	for range n {
		key := next()
		value := next()
		if r.err != nil {
			return nil, r.err
		}
		if value != nil {
			data[string(key)] = value
		}
	}
	r.want([]byte{0x78}, "the end of a map")
	return data, r.err
}

type reader struct {
	b   []byte
	at  int
	err error
}

// take returns n bytes, and zeros after an error.
func (r *reader) take(n int) []byte {
	if r.err != nil || n < 0 || n > len(r.b) {
		if r.err == nil {
			r.err = fmt.Errorf("the file ends in the middle, after %d bytes", r.at+len(r.b))
		}
		return make([]byte, 8)
	}
	out := r.b[:n:n]
	r.b, r.at = r.b[n:], r.at+n
	return out
}

func (r *reader) want(prefix []byte, what string) {
	if r.err != nil {
		return
	}
	if len(r.b) < len(prefix) || string(r.b[:len(prefix)]) != string(prefix) {
		r.err = fmt.Errorf("byte %d does not begin %s", r.at, what)
		return
	}
	r.take(len(prefix))
}

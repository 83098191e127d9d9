package logfile

import (
	"compress/gzip"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"

	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

var errMoved = errors.New("another file has this name now")

// content is the text of an open file, which may be compressed with gzip.
type content struct {
	*os.File
	packed bool

	// The fields below are for a compressed file.
	unpacker *gzip.Reader
	first    []byte // the first bytes of the text
	window   []byte // the text that was unpacked last
	offset   int64  // of window
	ended    error  // the unpacker's final error: io.EOF, or that of a corrupt file
}

// open opens the file that a scan saw.
func (s *source) open(f *file) (*content, error) {
	opened, err := s.within.Open(f.path, os.O_RDONLY|syscall.O_NONBLOCK) // a pipe may have taken the name
	if err != nil {
		return nil, err
	}
	if info, err := opened.Stat(); err != nil || !os.SameFile(info, f.info) || f.packed() && stampOf(info) != f.stamp {
		opened.Close()
		return nil, errors.Join(errMoved, err)
	}
	return &content{File: opened, packed: f.packed()}, nil
}

// read returns at most n bytes from an offset, and fewer only at the end. They are in *buffer, or in memory of c, until the next read.
func (c *content) read(offset int64, n int, buffer *[]byte) ([]byte, error) {
	if c.packed {
		return c.unpack(offset, n)
	}
	*buffer = slices.Grow((*buffer)[:0], n)
	n, err := c.ReadAt((*buffer)[:n], offset)
	if err == io.EOF {
		err = nil
	}
	return (*buffer)[:n], err
}

// start returns the first bytes of the text, for the head fingerprint. It does not overwrite what read has returned in another buffer.
func (c *content) start(buffer *[]byte) ([]byte, error) {
	if !c.packed {
		return c.read(0, rotation.FingerprintSize, buffer)
	}
	if c.first == nil {
		first, err := (&content{File: c.File, packed: true}).unpack(0, rotation.FingerprintSize)
		c.first = first
		return first, err
	}
	return c.first, nil
}

// unpack is read for a compressed file. It is quick for offsets that grow. The text of a damaged file ends at the damage.
func (c *content) unpack(offset int64, n int) ([]byte, error) {
	if c.unpacker == nil || offset < c.offset {
		c.window, c.offset = c.window[:0], 0
		c.unpacker, c.ended = gzip.NewReader(io.NewSectionReader(c.File, 0, 1<<62))
	}
	held := min(offset-c.offset, int64(len(c.window)))
	c.window, c.offset = c.window[:copy(c.window, c.window[held:])], c.offset+held
	if c.offset < offset && c.ended == nil {
		var skipped int64
		skipped, c.ended = io.CopyN(io.Discard, c.unpacker, offset-c.offset)
		c.offset += skipped
	}
	for c.window = slices.Grow(c.window, max(n-len(c.window), 0)); len(c.window) < n && c.ended == nil; {
		var got int
		got, c.ended = c.unpacker.Read(c.window[len(c.window):n])
		c.window = c.window[:len(c.window)+got]
	}
	if failed, is := errors.AsType[*os.PathError](c.ended); is {
		return nil, failed
	}
	return c.window[:min(n, len(c.window))], nil
}

// endsAt reports whether a compressed file says that its text has this length. It has only the lowest 32 bits.
func (c *content) endsAt(f *file, length int64) bool {
	var trailer [4]byte
	_, err := c.ReadAt(trailer[:], f.stamp.size-4)
	return c.packed && err == nil && binary.LittleEndian.Uint32(trailer[:]) == uint32(length)
}

// checkpoint is an offset in a stream, with the fingerprint of the bytes before it.
type checkpoint struct {
	position int64
	tail     rotation.Fingerprint
}

// has reports whether the text reaches a checkpoint, and has its tail there.
func (c *content) has(p checkpoint) (bool, error) {
	n := max(p.tail.Size, int(min(p.position, 1))) // a position that a user has set has no tail
	b, err := c.read(p.position-int64(n), n, new([]byte))
	return len(b) == n && p.tail.Begins(b), err
}

// checkpointAt returns the checkpoint at a position, or an error if the text is shorter.
func (c *content) checkpointAt(position int64) (checkpoint, error) {
	n := min(position, rotation.FingerprintSize)
	b, err := c.read(position-n, int(n), new([]byte))
	if err == nil && int64(len(b)) < n {
		err = errMoved
	}
	return checkpoint{position, rotation.Tail(b)}, err
}

// end returns the checkpoint at the end of the text. It unpacks all of a compressed file.
func (c *content) end() (checkpoint, error) {
	if !c.packed {
		info, err := c.Stat()
		if err != nil {
			return checkpoint{}, err
		}
		return c.checkpointAt(info.Size())
	}
	const step = 64 << 10
	for offset := int64(0); ; offset += step - rotation.FingerprintSize {
		if b, err := c.unpack(offset, step); len(b) < step {
			return checkpoint{offset + int64(len(b)), rotation.Tail(b)}, err
		}
	}
}

// sample is what was read of a file without a stream. It is kept while the file does not change, so that a scan need not open the file.
type sample struct {
	start   []byte
	end     *checkpoint      // nil: not known yet
	misfits map[*stream]bool // they have the same head, but another tail
	copied  bool             // it is a copy of the beginning of a stream
}

// with calls use with the content of a file.
func (s *source) with(f *file, use func(*content) error) error {
	c, err := s.open(f)
	if err != nil {
		return err
	}
	defer c.Close()
	return use(c)
}

// sampleStart reads f.start, unless it is known.
func (s *source) sampleStart(f *file) error {
	if f.sample != nil {
		return nil
	}
	return s.with(f, func(c *content) error {
		start, err := c.start(new([]byte))
		if err == nil {
			f.sample = &sample{start: start, misfits: map[*stream]bool{}}
		}
		return err
	})
}

// sampleEnd reads f.end, unless it is known. sampleStart comes first.
func (s *source) sampleEnd(f *file) error {
	if f.end != nil {
		return nil
	}
	return s.with(f, func(c *content) error {
		end, err := c.end()
		if err == nil {
			f.end = &end
		}
		return err
	})
}

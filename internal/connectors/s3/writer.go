package s3

import (
	"bufio"
	"compress/flate"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/twmb/avro/ocf"

	"github.com/millrace-io/millrace/internal/values/columns"
)

// groupWriter encodes a file in groups of entries. It keeps little memory between two groups, since a task may have thousands of files.
type groupWriter interface {
	// writeGroup writes the entries, and after the last group the end of the file. Only the last group may be empty.
	writeGroup(g *group, last bool) error
}

// group holds the entries that wait for a groupWriter, each after its length as a uvarint.
type group struct {
	buffer
	entryBytes int // without the lengths
	length     [binary.MaxVarintLen64]byte
}

func (g *group) add(entry []byte) error {
	if _, err := g.Write(binary.AppendUvarint(g.length[:0], uint64(len(entry)))); err != nil {
		return err
	}
	g.entryBytes += len(entry)
	_, err := g.Write(entry)
	return err
}

// writeEntries calls w once for each entry.
func (g *group) writeEntries(w io.Writer) error {
	r := bufio.NewReader(g.reader(g.size))
	var entry []byte
	for {
		size, err := binary.ReadUvarint(r)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		entry = slices.Grow(entry[:0], int(size))[:size]
		if _, err := io.ReadFull(r, entry); err != nil {
			return err
		}
		if _, err := w.Write(entry); err != nil {
			return err
		}
	}
}

func (g *group) reset() {
	g.discard(g.size)
	g.entryBytes = 0
}

// parquetWriter writes each group as a row group.
type parquetWriter struct{ *columns.Writer }

func (w parquetWriter) writeGroup(g *group, last bool) error {
	if err := w.Reserve(g.entryBytes); err != nil {
		return err
	}
	w.SetCapacity(g.entryBytes)
	defer w.SetCapacity(0)
	if err := g.writeEntries(w); err != nil || !last {
		return err
	}
	return w.Close()
}

type avroWriter struct{ *ocf.Writer }

func (w avroWriter) writeGroup(g *group, last bool) error {
	if err := g.writeEntries(w); err != nil || !last {
		return err
	}
	return w.Close()
}

const (
	// gzipGroupBytes is 16 times the window of DEFLATE, so little is lost by compressing each group on its own.
	gzipGroupBytes = 512 << 10
	// gzipHeader names DEFLATE, no time and an unknown operating system (RFC 1952).
	gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"
)

// gzipWriter writes a single gzip member. A gzip.Writer would keep a compressor of about 1 MB for each file; here all files of a task
// share one, and each group ends with a sync flush.
//
//	header   DEFLATE blocks of each group …   CRC-32   length
type gzipWriter struct {
	body       io.Writer
	compressor *flate.Writer
	crc, size  uint32
}

func (w *gzipWriter) writeGroup(g *group, last bool) error {
	w.compressor.Reset(w.body)
	if err := g.writeEntries(w); err != nil {
		return err
	}
	if !last {
		return w.compressor.Flush()
	}
	if err := w.compressor.Close(); err != nil {
		return err
	}
	return binary.Write(w.body, binary.LittleEndian, []uint32{w.crc, w.size})
}

func (w *gzipWriter) Write(entry []byte) (int, error) {
	w.crc = crc32.Update(w.crc, crc32.IEEETable, entry)
	w.size += uint32(len(entry))
	return w.compressor.Write(entry)
}

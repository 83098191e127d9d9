package s3

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"io"

	"github.com/millrace-io/millrace/internal/network/s3client"
)

// checksums is the running CRC-64 of a file's offsets and entries. Its buffer has the checksum after each record, so that any prefix of the file
// can be compared with an existing object.
type checksums struct {
	buffer
	last    uint64
	scratch [16]byte
}

func (c *checksums) update(offset int64, entry []byte) {
	table := crc64.MakeTable(crc64.ECMA) // computed once
	binary.BigEndian.PutUint64(c.scratch[:], uint64(offset))
	binary.BigEndian.PutUint64(c.scratch[8:], uint64(len(entry)))
	c.last = crc64.Update(crc64.Update(c.last, table, c.scratch[:]), table, entry)
}

func (c *checksums) save() error {
	_, err := c.Write(binary.BigEndian.AppendUint64(c.scratch[:0], c.last))
	return err
}

// after returns the checksum of the first count records.
func (c *checksums) after(count int) (uint64, error) {
	_, err := c.reader(c.size).ReadAt(c.scratch[:crc64.Size], int64(count-1)*crc64.Size)
	return binary.BigEndian.Uint64(c.scratch[:]), err
}

const recordsFormat = "%d-%x"

// records returns the value of recordsHeader.
func (f *file) records() string { return fmt.Sprintf(recordsFormat, f.count, f.checksums.last) }

// repeats reports whether a file begins with the records of the object that has its name, so that replacing the object loses nothing.
// The file must be closed, and its upload must not have begun.
func (s *store) repeats(ctx context.Context, f *file, o *object) (bool, error) {
	var count int
	var theirs uint64
	if _, err := fmt.Sscanf(o.records, recordsFormat, &count, &theirs); err != nil || count < 1 {
		return s.repeatsContent(ctx, f)
	}
	if count > f.count {
		return false, nil
	}
	ours, err := f.checksums.after(count)
	return ours == theirs, err
}

// repeatsContent downloads the object. An error is temporary; an object that the store refuses to return counts as different.
func (s *store) repeatsContent(ctx context.Context, f *file) (bool, error) {
	content, err := s.client.Get(ctx, f.name, s.options.ServerSideEncryption)
	if err != nil {
		if s3client.Temporary(err) {
			return false, err
		}
		return false, nil
	}
	defer content.Close()
	download := &download{Reader: content}
	var ours, theirs io.Reader = f.body.reader(f.body.size), download
	if f.layout.zipped { // the same records have other bytes at another level, or from another library
		if ours, err = gzip.NewReader(ours); err != nil {
			return false, nil
		}
		if theirs, err = gzip.NewReader(theirs); err != nil {
			return false, download.err
		}
	}
	var repeats bool
	if f.layout.avro {
		repeats = beginsWithBlocks(bufio.NewReader(ours), bufio.NewReader(theirs), f.headerBytes)
	} else {
		repeats = beginsWith(ours, theirs)
	}
	return repeats, download.err
}

// download keeps the error of the connection, which differs from that of damaged content.
type download struct {
	io.Reader
	err error
}

func (d *download) Read(into []byte) (int, error) {
	n, err := d.Reader.Read(into)
	if err != nil && err != io.EOF {
		d.err = err
	}
	return n, err
}

// beginsWith reports whether text begins with prefix.
func beginsWith(text, prefix io.Reader) bool {
	want, got := make([]byte, 32<<10), make([]byte, 32<<10)
	for {
		wanted, err := prefix.Read(want)
		n, _ := io.ReadFull(text, got[:wanted])
		switch {
		case !bytes.Equal(got[:n], want[:wanted]):
			return false
		case err != nil:
			return err == io.EOF
		}
	}
}

// beginsWithBlocks is beginsWith for Avro files, whose sync markers are random.
//
//	header   marker   count, size and data of a block   marker   …
func beginsWithBlocks(text, prefix *bufio.Reader, headerBytes int) bool {
	const markerBytes = 16
	for size := int64(headerBytes - markerBytes); beginsWith(text, io.LimitReader(prefix, size)); {
		_, _ = text.Discard(markerBytes)
		_, _ = prefix.Discard(markerBytes)
		if _, err := prefix.Peek(1); err != nil {
			return err == io.EOF
		}
		block, _ := text.Peek(2 * binary.MaxVarintLen64)
		_, countBytes := binary.Varint(block)
		if countBytes <= 0 {
			return false
		}
		dataBytes, sizeBytes := binary.Varint(block[countBytes:])
		size = int64(countBytes+sizeBytes) + dataBytes
	}
	return false
}

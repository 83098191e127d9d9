package binlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "rewrite the transcripts in testdata")

// recording plays the events of a file as messages.
type recording struct {
	bytes.Reader
	rest    []byte
	silence time.Duration
}

func (r *recording) Next() error {
	if len(r.rest) < headerSize {
		return io.EOF
	}
	size := min(int(binary.LittleEndian.Uint32(r.rest[9:])), len(r.rest))
	r.Reset(r.rest[:size])
	r.rest = r.rest[size:]
	return nil
}

func (r *recording) End() error {
	if r.Len() > 0 {
		return errors.New("the reader has left a part of a message")
	}
	return nil
}

func (r *recording) LimitSilence(d time.Duration) { r.silence = d }
func (*recording) Wait(time.Duration) bool        { return false }
func (*recording) Wake()                          {}
func (*recording) Close() error                   { return nil }

// products name the logs in testdata, which conformance/capture/binlog writes with -record.
var products = []string{"MariaDB", "MySQL9"}

// recorded returns a log as a server sends it.
func recorded(t testing.TB, product string) []byte {
	file, err := os.ReadFile("testdata/" + product + ".binlog")
	if err != nil {
		t.Fatal(err)
	}
	return slices.Concat(rotation("binlog.000001"), file[firstOffset:])
}

func play(log []byte, product string, o Options) *Reader {
	o.ToEnd = true
	return newReader(&recording{rest: log}, product == "MariaDB", o)
}

// each returns nil at the end of the log.
func each(r *Reader, f func(*Event)) error {
	for {
		e, err := r.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		f(e)
	}
}

func transcribe(w io.Writer, e *Event) {
	if e.Kind == Other {
		return
	}
	fmt.Fprintf(w, "%d-%d #%d %s", e.At.Offset, e.End, e.Index, e.Kind)
	for _, text := range []string{e.GTID.String(), e.XID, e.Previous.String(), e.Reason, e.Database, string(e.SQL)} {
		if text != "" {
			fmt.Fprintf(w, " %.100q", text)
		}
	}
	for _, image := range [][][]byte{e.Before, e.After} {
		for i, text := range image {
			if text != nil {
				fmt.Fprintf(w, "\n\t%s = %.200q", e.Table.Columns[i].Name, text)
			}
		}
	}
	fmt.Fprintln(w)
}

func TestRecordedLogs(t *testing.T) {
	for _, product := range products {
		var got bytes.Buffer
		if err := each(play(recorded(t, product), product, Options{}), func(e *Event) { transcribe(&got, e) }); err != nil {
			t.Fatal(err)
		}
		name := "testdata/" + product + ".txt"
		if *update {
			if err := os.WriteFile(name, got.Bytes(), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, _ := os.ReadFile(name); !bytes.Equal(got.Bytes(), want) {
			t.Errorf("%s differs; run with -update, and look at the change", name)
		}
	}
}

func TestNoDamagedEventIsReturned(t *testing.T) {
	for _, product := range products {
		log := recorded(t, product)
		for _, captured := range []bool{true, false} {
			o := Options{Captures: func(_, _ string) bool { return captured }, Reserve: upTo(8 << 20)}
			for at := 300; at < len(log); at += 97 {
				log[at] ^= 4
				var end int64
				err := each(play(log, product, o), func(e *Event) { end = e.End })
				log[at] ^= 4
				damaged := int64(at - len(rotation("binlog.000001")) + firstOffset)
				if !errors.Is(err, ErrCorrupt) && !errors.Is(err, errRefused) || end > damaged {
					t.Fatalf("%s is damaged at %d, and was read up to %d: %v", product, damaged, end, err)
				}
			}
		}
	}
}

// FuzzLog repairs the checksums, so that its changes reach the parsers. Each transaction of a recorded log is a seed.
func FuzzLog(f *testing.F) {
	for _, product := range products {
		log := recorded(f, product)
		r, start := play(log, product, Options{}), 0
		_ = each(r, func(e *Event) {
			if end := len(log) - len(r.in.(*recording).rest); e.Kind == Begin {
				f.Add(log[start:end], product == "MariaDB")
				start = end
			}
		})
	}
	f.Fuzz(func(t *testing.T, log []byte, mariaDB bool) {
		log = slices.Clone(log)
		for rest := log; len(rest) >= headerSize; {
			end := int(binary.LittleEndian.Uint32(rest[9:])) - checksumSize
			if end < headerSize || end+checksumSize > len(rest) {
				break
			}
			binary.LittleEndian.PutUint32(rest[end:], crc32.ChecksumIEEE(rest[:end]))
			rest = rest[end+checksumSize:]
		}
		r := newReader(&recording{rest: log}, mariaDB, Options{ToEnd: true, Queries: true, Reserve: upTo(0)})
		err := each(r, func(e *Event) { transcribe(new(strings.Builder), e) })
		if err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, errRefused) {
			t.Error(err)
		}
	})
}

package binlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var errRefused = errors.New("refused")

func upTo(limit int) func(int) error {
	return func(bytes int) error {
		if bytes > limit {
			return errRefused
		}
		return nil
	}
}

func number(n, size int) string {
	return string(binary.LittleEndian.AppendUint64(nil, uint64(n))[:size])
}

// bare returns an event without a checksum.
func bare(kind eventType, next int, body string) []byte {
	size := headerSize + len(body)
	return []byte(number(1, 4) + number(int(kind), 1) + number(1, 4) + number(size, 4) + number(next, 4) + "\x00\x00" + body)
}

func summed(events ...[]byte) (log []byte) {
	for _, e := range events {
		start := len(log)
		log = append(log, e...)
		binary.LittleEndian.PutUint32(log[start+9:], uint32(len(e)+checksumSize))
		log = binary.LittleEndian.AppendUint32(log, crc32.ChecksumIEEE(log[start:]))
	}
	return log
}

func rotation(file string) []byte { return summed(bare(rotateEvent, 0, number(firstOffset, 8)+file)) }

func commit(next int) []byte { return bare(xidEvent, next, number(1, 8)) }

// tableMap describes d.t, which has one column.
func tableMap(kind Type, parameters string) []byte {
	column := "\x01" + number(int(kind), 1) + number(len(parameters), 1) + parameters
	return bare(tableMapEvent, 0, number(7, 8)+"\x01d\x00\x01t\x00"+column+"\x01\x04\x02\x01v")
}

func imageOf(blob string) string { return "\x00" + number(len(blob), 4) + blob }

func insert(blob string) []byte { return bare(writeV1Event, 0, number(7, 8)+"\x01\x01"+imageOf(blob)) }

func withZlib(text string) string {
	out := bytes.NewBuffer(binary.BigEndian.AppendUint32([]byte{0x84}, uint32(len(text))))
	w := zlib.NewWriter(out)
	io.WriteString(w, text)
	w.Close()
	return out.String()
}

func payloadOf(window int, events ...[]byte) []byte {
	all := slices.Concat(events...)
	out := bytes.NewBufferString("\x02\x01\x00\x03\x09\xfe" + number(len(all), 8) + "\x00")
	w, _ := zstd.NewWriter(out, zstd.WithWindowSize(window), zstd.WithEncoderCRC(false))
	w.Write(all)
	w.Flush()
	w.Close()
	return bare(payloadEvent, 0, out.String())
}

func TestMemoryIsReservedBeforeItIsTaken(t *testing.T) {
	const size, slack = 12 << 20, 4 << 20
	blob, blobs := string(make([]byte, size)), tableMap(Blob, "\x04")
	document := string(binary.AppendUvarint([]byte{jsonString}, size/6)) + blob[:size/6]
	for name, log := range map[string][]byte{
		"plain":  summed(blobs, insert(blob), commit(0)),
		"zstd":   summed(payloadOf(1<<19, blobs, insert(blob), commit(0))),
		"zlib":   summed(blobs, bare(zlibWriteEvent, 0, number(7, 8)+"\x01\x01"+withZlib(imageOf(blob))), commit(0)),
		"column": summed(tableMap(compressedBlob, "\x04"), insert(withZlib(blob)), commit(0)),
		"JSON":   summed(tableMap(JSON, "\x04"), insert(document), commit(0)),
	} {
		var err error
		var text, reserved, limit int
		read := func(o Options) int {
			return int(testrun.Allocated(func() {
				err = each(play(log, "", o), func(e *Event) {
					if e.Kind == Insert {
						text, limit = len(e.After[0]), reserved
					}
				})
			}))
		}
		if n := read(Options{Captures: func(_, _ string) bool { return false }}); err != nil || text > 0 || n > slack {
			t.Errorf("%s, not captured: allocated %d, %v", name, n, err)
		}
		if n := read(Options{Reserve: upTo(slack)}); !errors.Is(err, errRefused) || !strings.Contains(err.Error(), `"d.t"`) || n > 2*slack {
			t.Errorf("%s, refused: allocated %d, %v", name, n, err)
		}
		n := read(Options{Reserve: func(bytes int) error {
			reserved = bytes
			return nil
		}})
		if err != nil || text < size || n > limit+slack || limit > size+slack || reserved != 0 {
			t.Errorf("%s: read %d, allocated %d, reserved %d and then %d, %v", name, text, n, limit, reserved, err)
		}
	}
}

func TestASmallTransactionNeedsNoLargeWindow(t *testing.T) {
	if err := each(play(summed(payloadOf(8<<20, commit(0))), "", Options{Reserve: upTo(0)}), func(*Event) {}); err != nil {
		t.Error(err)
	}
}

// lostConnection fails before the end of a message.
type lostConnection struct{ recording }

func (l *lostConnection) Read(p []byte) (int, error) {
	if l.Len() < payloadHeadSize/2 {
		return 0, io.ErrUnexpectedEOF
	}
	return l.recording.Read(p)
}

func TestFaultsInALargeCompressedTransaction(t *testing.T) {
	noise := make([]byte, 2*payloadHeadSize)
	rand.NewChaCha8([32]byte{}).Read(noise)
	log := summed(payloadOf(1<<17, tableMap(Blob, "\x04"), insert(string(noise)), commit(0)))
	err := each(newReader(&lostConnection{recording{rest: log}}, false, Options{}), func(*Event) {})
	if !errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, ErrCorrupt) {
		t.Error("a lost connection:", err)
	}
	log[len(log)-1000]++
	var last Kind
	if err := each(play(log, "", Options{}), func(e *Event) { last = e.Kind }); !errors.Is(err, ErrCorrupt) || last == Commit {
		t.Error("a damaged byte:", last, err)
	}
}

func TestOffsetsBeyond4GiB(t *testing.T) {
	const wrap, size = 1 << 32, 31
	log := slices.Concat(rotation("a.1"), summed(commit(wrap-size), commit(wrap), commit(wrap+size), commit(0), commit(wrap+500)))
	log = slices.Concat(log, summed(bare(heartbeatEvent, 500, "a.1"), commit(0)), rotation("a.2"))
	for from, want := range map[int64]string{
		firstOffset: "[-31 0 31 62 500 531] false", wrap + size: "[62 500 531] false", wrap + 531: "[] false",
		wrap + 1: "[] true", wrap + 600: "[] true",
	} {
		var ends []int64
		o := Options{From: Position{"a.1", from}}
		err := each(play(log, "", o), func(e *Event) {
			if e.At.Compare(o.From) < 0 {
				t.Errorf("%s is before %s", e.At, o.From)
			}
			if e.Kind == Commit {
				ends = append(ends, e.End-wrap)
			}
		})
		if got := fmt.Sprint(ends, errors.Is(err, ErrCorrupt)); got != want || o.command(false)[1] != firstOffset {
			t.Errorf("from %d: %s, %v; want %s", from, got, err, want)
		}
	}
}

func TestEventsThatMeanMissingChanges(t *testing.T) {
	ignorable := bare(99, 0, "")
	ignorable[17] = flagIgnorable
	for want, log := range map[string][]byte{
		"Other": summed(ignorable),
		"Incident the log has an event of the unknown type 99": summed(bare(99, 0, "")),
		`Incident the server has logged incident 1, "lost"`:    summed(bare(incidentEvent, 0, "\x01\x00\x04lost")),
		"Incident rows have no table map":                      summed(insert("")),
		"Incident a transaction is compressed":                 summed(bare(payloadEvent, 0, "\x02\x01\x07\x00data")),
		"Unreadable column 1 has a time format":                summed(tableMap(oldTime, ""), insert("")),
		"Unreadable column 1 has the unknown type 99":          summed(tableMap(99, "x"), insert("")),
	} {
		var got string
		if err := each(play(log, "", Options{}), func(e *Event) { got = e.Kind.String() + " " + e.Reason }); !strings.HasPrefix(got, want) {
			t.Errorf("%s, %v; want %s", got, err, want)
		}
	}
}

func TestTheServerMaySeekForLong(t *testing.T) {
	in := &recording{rest: summed(bare(heartbeatEvent, 0, ""))}
	r := newReader(in, false, Options{After: &GTIDSet{}, Silence: time.Second})
	before := in.silence
	if err := each(r, func(*Event) {}); before <= time.Second || in.silence != time.Second || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Error(before, in.silence, err)
	}
}

// replay returns a function that reads the first recorded transaction with rows again.
func replay(t testing.TB, product string) func() {
	log := recorded(t, product)
	r := play(log, product, Options{})
	in := r.in.(*recording)
	var start []byte
	toCommit := func() {
		for {
			rest := in.rest
			switch e, err := r.Next(); {
			case err != nil:
				t.Fatal(err)
			case e.Kind == Begin:
				start = rest
			case e.Kind == Commit:
				in.rest = start
				return
			}
		}
	}
	toCommit()
	return toCommit
}

func TestATransactionAllocatesNothing(t *testing.T) {
	for _, product := range products {
		if n := testing.AllocsPerRun(20, replay(t, product)); n > 0 {
			t.Errorf("%s: %v allocations", product, n)
		}
	}
}

func BenchmarkTransactionOfAllTypes(b *testing.B) {
	read := replay(b, "MySQL9")
	for b.Loop() {
		read()
	}
}

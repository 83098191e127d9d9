package pgwire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func row(values ...[]byte) []byte {
	encoded, _ := (&pgproto3.DataRow{Values: values}).Encode(nil)
	return encoded
}

func connection(in io.Reader) (*Reader, *pgproto3.Frontend) {
	var config pgconn.Config
	r := Attach(&config)
	return r, config.BuildFrontend(in, io.Discard)
}

// halting lets the deadline pass before each read.
type halting struct {
	io.Reader
	calls int
}

func (h *halting) Read(p []byte) (int, error) {
	if h.calls++; h.calls%2 == 1 {
		return 0, os.ErrDeadlineExceeded
	}
	return h.Reader.Read(p[:min(len(p), 1+h.calls*h.calls)])
}

func TestAValueIsLeftOutWithoutBeingAllocated(t *testing.T) {
	kept := bytes.Repeat([]byte("k"), 2000)
	sent := bytes.Join([][]byte{row([]byte("a")), row(bytes.Repeat([]byte("x"), 20<<20), nil, kept, []byte("key")), row([]byte("b"))}, nil)
	r, frontend := connection(&halting{Reader: bytes.NewReader(sent)})
	var got []string
	r.OnTimeout = func() error { return nil }
	r.OnLarge = func(m *Message) error {
		got = append(got, "large")
		m.Row(func(column, _ int) string { return []string{"too large", "", "", "never asked"}[column] })
		return nil
	}
	allocated := testrun.Allocated(func() {
		for {
			m, err := frontend.Receive()
			if errors.Is(err, os.ErrDeadlineExceeded) {
				continue
			} else if err != nil {
				return
			}
			for _, value := range m.(*pgproto3.DataRow).Values {
				if reason, is := Omitted(value); is {
					value = append([]byte("omitted:"), reason...)
				}
				got = append(got, string(value))
			}
		}
	})
	if want := "a,large,omitted:too large,," + string(kept) + ",key,b"; strings.Join(got, ",") != want || allocated > Large {
		t.Errorf("%.100q, with %d bytes allocated", got, allocated)
	}
}

func TestWhatOnLargeDoesNotReadPassesUnchanged(t *testing.T) {
	value := bytes.Repeat([]byte("x"), Large)
	r, frontend := connection(bytes.NewReader(row(value)))
	r.OnLarge = func(m *Message) error { m.Number(2); return nil }
	if m, err := frontend.Receive(); err != nil || !bytes.Equal(m.(*pgproto3.DataRow).Values[0], value) {
		t.Error(err)
	}
}

func TestAnErrorInsideAMessageIsNoPause(t *testing.T) {
	r, frontend := connection(&halting{Reader: bytes.NewReader(row(make([]byte, Large))), calls: 1})
	r.OnLarge = func(m *Message) error { m.Copy(m.Left()); return nil }
	for range 2 {
		if _, err := frontend.Receive(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the error is %v", err)
		}
	}
}

// Whatever a body has, the message that pgx gets has the length of its header.
func FuzzMessage(f *testing.F) {
	f.Add(append([]byte("text\x00"), row(make([]byte, 2000), nil, []byte("a"))[headerSize:]...))
	f.Fuzz(func(t *testing.T, start []byte) {
		sent := binary.BigEndian.AppendUint32([]byte{DataRow}, uint32(4+len(start)+Large))
		r, _ := connection(io.MultiReader(bytes.NewReader(append(sent, start...)), bytes.NewReader(make([]byte, Large))))
		r.OnLarge = func(m *Message) error {
			m.Text(3)
			m.Row(func(column, _ int) string { return strings.Repeat("no", column%2) })
			return nil
		}
		got, err := io.ReadAll(r)
		if err == nil && int(binary.BigEndian.Uint32(got[1:])) != len(got)-1 {
			t.Errorf("%d bytes have the header %x", len(got), got[:headerSize])
		}
	})
}

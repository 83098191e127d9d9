package columns

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// drawnFile returns a file with rows of every type.
func drawnFile(t testing.TB, dice *rand.Rand, rows int, w Writer) []byte {
	var out bytes.Buffer
	w.Out = &out
	for range rows {
		entry, err := w.Layout.Append(nil, draw(dice, w.Layout.root.schema))
		if _, written := w.Write(entry); err != nil || written != nil {
			t.Fatal(err, written)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func copyRows(file []byte, w *Writer) error {
	err := w.Layout.ReadEntries(bytes.NewReader(file), int64(len(file)), func(entry []byte) error {
		_, err := w.Write(entry)
		return err
	})
	return errors.Join(err, w.Close())
}

func icebergLayout(t testing.TB, s *connect.Schema) *Layout {
	layout, err := NewLayout(s, "value", ForIceberg)
	if err != nil {
		t.Fatal(err)
	}
	return layout
}

func TestTheEntriesOfAFileGiveTheSameFile(t *testing.T) {
	seed, layout := testrun.Seed(t), icebergLayout(t, everyType())
	const rows = 600 // enough for several pages in a chunk
	whole := Writer{Layout: layout, Codec: Codecs["none"], GroupBytes: 1 << 30}
	want := drawnFile(t, rand.New(rand.NewPCG(seed, 0)), rows, whole)
	for name, codec := range Codecs {
		file := drawnFile(t, rand.New(rand.NewPCG(seed, 0)), rows, Writer{Layout: layout, Codec: codec, GroupBytes: 250 << 10})
		var got bytes.Buffer
		w := whole
		w.Out = &got
		if err := copyRows(file, &w); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("the copy of a file with the codec %s differs: %v", name, err)
		}
	}
}

func TestADamagedOrOtherFileIsNotRead(t *testing.T) {
	w := Writer{Out: io.Discard, Layout: icebergLayout(t, WithFieldID(connect.Int64Schema, 1)), Codec: Codecs["none"], GroupBytes: 1 << 20}
	file := drawnFile(t, rand.New(rand.NewPCG(1, 0)), 100, w)
	other := w
	other.Layout = icebergLayout(t, WithFieldID(connect.Int64Schema, 2))
	if err := copyRows(file, &other); err == nil {
		t.Error("a column with another id was read")
	}
	file[400] ^= 1
	if err := copyRows(file, &w); !errors.Is(err, errDamaged) {
		t.Errorf("a flipped bit in a value: %v", err)
	}
}

func FuzzReadEntries(f *testing.F) {
	nested := connect.ArrayOf(connect.StructOf("", connect.Field{Name: "a", Schema: connect.BoolSchema.Optional()},
		connect.Field{Name: "b", Schema: connect.StringSchema}))
	empty := Writer{Out: io.Discard, Layout: icebergLayout(f, nested), Codec: Codecs["none"], GroupBytes: 50}
	f.Add(drawnFile(f, rand.New(rand.NewPCG(1, 0)), 5, empty))
	f.Fuzz(func(t *testing.T, file []byte) {
		w := empty
		_ = copyRows(file, &w) // the writer panics on an invalid entry
	})
}

package record

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
)

// TestS2IsNotSnappy: a payload that a decoder of S2 reads, and one of Snappy does not, is no Snappy, framed or bare.
func TestS2IsNotSnappy(t *testing.T) {
	var text []byte
	for i := range 300 {
		text = fmt.Appendf(text, "order %d: ada ordered tea; bob ordered %d loaves; ", i*i, 7*i)
	}
	var d Decompressor
	//lint:ignore SA1019 the test needs the extensions of S2
	for name, block := range map[string][]byte{"s2": s2.Encode(nil, text), "snappy": s2.EncodeSnappy(nil, text)} {
		framed := append(append(bytes.Clone(xerialMagic), 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, byte(len(block)>>8), byte(len(block))), block...)
		for _, payload := range [][]byte{block, framed} {
			out, err := d.Append(nil, payload, CodecSnappy)
			if good := err == nil && bytes.Equal(out, text); good != (name == "snappy") || !good && !errors.Is(err, ErrDecompress) {
				t.Errorf("%s: %d bytes, %v", name, len(out), err)
			}
		}
	}
}

// FuzzIsSnappy compares what is read with what a strict decoder reads.
func FuzzIsSnappy(f *testing.F) {
	text := []byte(strings.Repeat("ada ordered tea; ", 20) + strings.Repeat("bob ordered bread; ", 20))
	//lint:ignore SA1019 the test needs the extensions of S2
	f.Add(s2.Encode(nil, text))
	f.Add(s2.EncodeSnappy(nil, text))
	f.Add(s2.EncodeSnappy(nil, bytes.Repeat([]byte("x"), 100000)))
	f.Fuzz(func(t *testing.T, block []byte) {
		if n, err := s2.DecodedLen(block); err != nil || n > 1<<20 {
			return
		}
		want, strict := snappy.DecodeStrict(nil, block)
		have, err := s2.Decode(nil, block)
		if ok := err == nil && isSnappy(block); ok != (strict == nil) || ok && !bytes.Equal(have, want) {
			t.Errorf("read %v (%v), a strict decoder: %v", ok, err, strict)
		}
	})
}

func BenchmarkSnappy(b *testing.B) {
	block := appendSnappy(nil, []byte(strings.Repeat("ada ordered tea; bob ordered bread, 12 loaves; ", 20000)))
	var d Decompressor
	var out []byte
	for b.Loop() {
		out, _ = d.Append(out[:0], block, CodecSnappy)
		b.SetBytes(int64(len(out)))
	}
}

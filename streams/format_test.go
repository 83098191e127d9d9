package streams

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/millrace-io/millrace/streams/codec"
)

// TestHash compares with Kafka's Murmur3.hash128.
func TestHash(t *testing.T) {
	for text, want := range map[string]string{
		"": "9d2764a018e329428c3cf3b035938518", "a": "3361634e7e0f5188e9c7dda24eae326b", "hello, world": "186b4ec12d0a290bd4dae4f760b2a6e8",
		"0123456789abcdef": "1a6e941ec6a76967d7d82808f505d6b1", "0123456789abcdefXYZé": "2234f9d44289f5682709f7c9c59da3c0",
	} {
		if h := hashOf([]byte(text)); hex.EncodeToString(h.V[:]) != want {
			t.Errorf("%q: %x, want %s", text, h.V, want)
		}
	}
}

func changeCodec(t testing.TB) codec.Codec[change[string]] {
	b := &Builder{codecs: map[reflect.Type]any{}}
	c := changes[string](b, nil, "")
	for _, check := range b.checks {
		check()
	}
	return c
}

func FuzzFormats(f *testing.F) {
	held := heldBack{time: 5, offset: 6, topic: "t", partition: 1, headers: []Header{{"h", nil}, {"i", []byte("x")}}, prior: []byte("p"), old: []byte("p"), new: []byte("n"), at: 7}
	f.Add(held.bytes())
	c := changeCodec(f)
	for _, v := range []change[string]{{New: some("n")}, {Old: some("")}, {New: some("new"), Old: some("old")}} {
		bytes, _ := c.Append(nil, v)
		if back, err := c.Decode(bytes); err != nil || back != v {
			f.Fatalf("%v came back as %v, %v", v, back, err)
		}
		f.Add(bytes)
	}
	s, _ := subscriptions.Append(nil, subscription{hashOf([]byte("x")), tellAlways, []byte("key"), 3})
	f.Add(s)
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := parseHeld(b); err == nil {
			again, err := parseHeld(h.bytes())
			if err != nil || !reflect.DeepEqual(h, again) {
				t.Errorf("%v came back as %v, %v", h, again, err)
			}
		}
		if v, err := c.Decode(b); err == nil {
			bytes, _ := c.Append(nil, v)
			if again, err := c.Decode(bytes); err != nil || again != v {
				t.Errorf("%v came back as %v, %v", v, again, err)
			}
		}
		if s, err := subscriptions.Decode(b); err == nil {
			bytes, _ := subscriptions.Append(nil, s)
			if again, err := subscriptions.Decode(bytes); err != nil || !reflect.DeepEqual(s, again) {
				t.Errorf("%v came back as %v, %v", s, again, err)
			}
		}
		answers.Decode(b)
		waited(b, func([]byte) error { return nil })
	})
}

package erasure

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

var nearCases = []struct {
	asked, stored string
	near          bool
}{
	{"bob ", "bob", true},
	{"bob", "\tbob\u00a0", true},
	{`"eve"`, "eve", true},
	{"eve", `“eve”`, true},
	{`{"id":42}`, `{"id": 42}`, true},
	{`{"id":42}`, `{'id': '42'}`, true},
	{`{"id":42}`, `{"id":42.0}`, true},
	{`"{""id"":42}"`, `{"id":42}`, true},
	{`{"a":1,"b":[2]}`, `{"b": [2.0], "a": 1}`, true},
	{`{"name":"é&"}`, `{"name": "\u00e9&"}`, true},
	{"bob", "bobby", false},
	{`[1,2]`, `[2,1]`, false},
	{`[1,9007199254740992]`, `[1,9007199254740993]`, false},
	{"\xff", "\xfe", false},
	{" ", `""`, false},
}

func TestANearMatchIsNamedAndNotErased(t *testing.T) {
	for _, c := range nearCases {
		s := newSearch(Query{Keys: [][]byte{[]byte(c.asked)}, Text: true})
		err := s.add(&kgo.Record{Key: []byte(c.stored), Value: []byte("v")})
		if err != nil || (len(s.Near) == 1) != c.near || s.Tombstones() != 0 {
			t.Errorf("%q and %q: near matches %v, %d tombstones, %v", c.asked, c.stored, s.Near, s.Tombstones(), err)
		}
	}
}

func FuzzFoldingIgnoresTheLayoutOfJSON(f *testing.F) {
	for _, c := range nearCases {
		f.Add([]byte(c.stored))
	}
	f.Fuzz(func(t *testing.T, key []byte) {
		var indented bytes.Buffer
		want := appendFolded(nil, key)
		if json.Indent(&indented, key, "", " ") == nil && !bytes.Equal(appendFolded(nil, indented.Bytes()), want) {
			t.Errorf("%q is not near %q", key, &indented)
		}
	})
}

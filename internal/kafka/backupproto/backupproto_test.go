package backupproto

import (
	"bytes"
	"reflect"
	"testing"
)

func TestKeysHaveTheDrawnBytes(t *testing.T) {
	keys, field := Keys{Salt: []byte("salt"), StoredKey: []byte("ab"), ServerKey: []byte("cd")}, []byte("\x0a\x02abcdsalt")
	if got, err := KeysOfField(field); err != nil || !reflect.DeepEqual(got, keys) || !bytes.Equal(keys.Field(), field) {
		t.Errorf("read %q, %v; wrote %q", got, err, keys.Field())
	}
}

func FuzzKeys(f *testing.F) {
	for _, seed := range []string{"", "\x01", "\x0a\x02abcdsalt", "\x06\x02abcd", "\x03\xffa"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, field []byte) {
		if keys, err := ParseKeys(field); err == nil && !bytes.Equal(field, keys.Bytes()) {
			t.Errorf("%q was parsed as %q", field, keys)
		}
		if keys, err := KeysOfField(field); err == nil && (len(keys.Salt) == 0 || !bytes.HasSuffix(field, keys.Bytes())) {
			t.Errorf("%q was read as %q", field, keys)
		}
	})
}

package format

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

func TestErasuresOfVersion1AreRead(t *testing.T) {
	const stored = "02020100000000000000000000000000000904d804fe71446c4913563529c9a2b1a9966c370e0202000000000000000000000000000009"
	topic := kafka.TopicID{1, 15: 9}
	want := []Erasure{{Tombstone{topic, 2, 300, HashKey(topic, []byte("ada"))}, 7, []kafka.TopicID{{2, 15: 9}}}}
	content, keys := EncodeErasures(7, want)
	if got := hex.EncodeToString(content); got != stored {
		t.Errorf("the encoding is %s", got)
	}
	if got, err := decodeErasures(nameOfTwin(keys[1]), content); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	content[0] = 4
	if _, err := decodeErasures(erasuresName(7, content), content); StateOf(err) != Unknown {
		t.Errorf("version 2 gives %v", err)
	}
}

func FuzzErasures(f *testing.F) {
	content, _ := EncodeErasures(1, []Erasure{{Point: 1, Living: []kafka.TopicID{{2}}}})
	f.Add(content)
	f.Fuzz(func(t *testing.T, content []byte) {
		all, err := decodeErasures(erasuresName(1, content), content)
		if err != nil {
			return
		}
		encoded, keys := EncodeErasures(1, all)
		if again, err := decodeErasures(nameOfTwin(keys[0]), encoded); err != nil || !reflect.DeepEqual(again, all) {
			t.Errorf("%v became %v, %v", all, again, err)
		}
	})
}

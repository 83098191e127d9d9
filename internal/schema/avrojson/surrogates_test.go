package avrojson

import (
	"errors"
	"testing"

	"github.com/millrace-io/millrace/internal/system/work"
)

func TestHalfASurrogatePairIsRefused(t *testing.T) {
	s := schemaOf(t, `{"type":"array","items":["null","string"]}`)
	for text, want := range map[string]error{
		`M\udcfcller`: ErrHalfPair, `\uD83D`: ErrHalfPair, `\ud83d\ud83d\ude00`: ErrHalfPair,
		`\ud83d\uDE00`: nil, `\u00fc\\udcfc`: nil, `\ufffd\ud7ff\n`: nil,
	} {
		for _, encode := range []func(dst, text []byte, account *work.Account) ([]byte, error){s.Encode, s.EncodeRow} {
			if _, err := encode(nil, []byte(`[null,{"string":"`+text+`"}]`), new(work.Account)); !errors.Is(err, want) {
				t.Errorf("%s is read with %v", text, err)
			}
		}
	}
}

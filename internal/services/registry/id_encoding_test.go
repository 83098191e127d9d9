package registry

import (
	"encoding/json"
	"testing"
)

func TestOnlyAppendedSymbolsAndBranchesKeepAnEncoding(t *testing.T) {
	record := func(fields string) (form any) {
		if err := json.Unmarshal([]byte(`{"name":"R","type":"record","fields":[`+fields+`]}`), &form); err != nil {
			t.Fatal(err)
		}
		return form
	}
	const old = `{"name":"a","type":["null","int"]}`
	for next, want := range map[string]bool{
		old: true,
		`{"name":"a","type":["null","int","string"]}`:                 true,
		`{"name":"a","type":["int","null"]}`:                          false,
		`{"name":"a","type":["null",{"type":"array","items":"int"}]}`: false,
		`{"name":"a","type":"int"}`:                                   false,
		old + `,{"name":"b","type":"int"}`:                            false,
		"":                                                            false,
	} {
		if extends(record(next), record(old)) != want {
			t.Errorf("%s: want %v", next, want)
		}
	}
}

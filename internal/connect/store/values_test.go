package store

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/system/jsoncount"
)

func TestARecordWithTooManyValuesIsNotDecoded(t *testing.T) {
	many := `{"a":[` + strings.Repeat("0,", jsoncount.MaxStored) + `0]}`
	s := NewStatuses()
	if s.Apply("status-connector-c", []byte(many)); len(s.All()) > 0 {
		t.Error("the status was decoded")
	}
	for key, value := range map[string]string{`["c",{}]`: many, `["c",` + many + `]`: `{"a":1}`} {
		o := NewOffsets()
		if err := o.Apply([]byte(key), []byte(value)); err == nil || len(o.Of("c").All()) > 0 {
			t.Errorf("the position of %.20s was decoded: %v", key, err)
		}
	}
}

package state

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/jsoncount"
)

func TestARecordWithTooManyValuesIsNotDecoded(t *testing.T) {
	many := strings.Repeat("{},", jsoncount.StoredMost)
	m, key := NewMachine(), keyOf("SCHEMA", "s", 1)
	err := m.Apply(Record{Key: key, Value: []byte(`{"id":1,"ruleSet":{"domainRules":[` + many + `{}]}}`)})
	if err == nil || m.Snapshot().Len() > 0 {
		t.Errorf("the rules were decoded: %v", err)
	}
	if err := m.Apply(Record{Key: key, Value: []byte(`{"id":1,"schema":"` + many + `"}`)}); err != nil || m.Snapshot().Len() != 1 {
		t.Errorf("the text of a schema counts as values: %v", err)
	}
}

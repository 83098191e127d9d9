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

func TestTheIDOfASkippedSchemaStaysTaken(t *testing.T) {
	for name, metadata := range map[string]string{
		"too many values": `{"sensitive":[` + strings.Repeat(`"",`, jsoncount.StoredMost) + `""]}`,
		"another form":    `{"sensitive":true}`,
	} {
		m := NewMachine()
		err := m.Apply(Record{Key: keyOf("SCHEMA", ":.c:s", 1), Value: []byte(`{"metadata":` + metadata + `,"id":7}`)})
		if highest := m.Snapshot().maxIDs[Context(":.c:s")]; err == nil || highest != 7 {
			t.Errorf("%s: the highest id is %d, and the error %v", name, highest, err)
		}
	}
}

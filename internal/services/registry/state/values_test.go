package state

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/system/jsoncount"
)

func TestARecordWithTooManyValuesIsNotDecoded(t *testing.T) {
	many := strings.Repeat("{},", jsoncount.MaxStored)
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
		"too many values": `{"sensitive":[` + strings.Repeat(`"",`, MaxRecord/3) + `""]}`,
		"another form":    `{"sensitive":true}`,
	} {
		m := NewMachine()
		err := m.Apply(Record{Key: keyOf("SCHEMA", ":.c:s", 1), Value: []byte(`{"metadata":` + metadata + `,"id":7}`)})
		if highest := m.Snapshot().maxIDs[Context(":.c:s")]; err == nil || highest != 7 {
			t.Errorf("%s: the highest id is %d, and the error %v", name, highest, err)
		}
	}
}

func TestWhatAReleaseHasWrittenIsReadWhole(t *testing.T) {
	const n = jsoncount.MaxStored
	m := NewMachine()
	metadata := `{"sensitive":[` + strings.Repeat(`"a",`, n) + `"z"]}`
	rules := `{"domainRules":[` + strings.Repeat(`{"name":"a","disabled":false},`, n/3) + `{"name":"z","disabled":false}]}`
	for _, r := range []Record{
		{Key: keyOf("SCHEMA", "s", 1), Value: []byte(`{"id":1,"metadata":` + metadata + `}`)},
		{Key: keyOf("SCHEMA", "s", 2), Value: []byte(`{"id":2,"ruleSet":` + rules + `}`)},
		{Key: keyOf("CONFIG", "s", 0), Value: []byte(`{"compatibilityLevel":"FULL","defaultMetadata":` + metadata + `}`)},
	} {
		if err := m.Apply(r); err != nil {
			t.Fatal(err)
		}
	}
	s := m.Snapshot()
	if len(s.Version("s", 1).Metadata.Sensitive) != n+1 || len(s.Version("s", 2).RuleSet.DomainRules) != n/3+1 {
		t.Error("a list is cut")
	}
	if err := m.Apply(s.Version("s", 1).Record()); err != nil { // a deletion writes it again
		t.Error(err)
	}
}

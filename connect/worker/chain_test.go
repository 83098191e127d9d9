package worker

import "testing"

func TestTheFieldsByWhichAJDBCSinkFindsRowsAreKeyFields(t *testing.T) {
	for _, c := range []struct {
		connector map[string]string
		want      bool
	}{
		{map[string]string{"insert.mode": "UPSERT", "pk.mode": "record_value", "pk.fields": "id, at"}, true},
		{map[string]string{"insert.mode": "update", "primary.key.mode": "record_value"}, true},
		{map[string]string{"insert.mode": "upsert", "primary.key.mode": "record_value", "primary.key.fields": "id"}, false},
		{map[string]string{"insert.mode": "upsert", "pk.mode": "record_key", "pk.fields": "at"}, false},
		{map[string]string{"pk.mode": "record_value", "pk.fields": "at"}, false},
	} {
		if got := keyFields(c.connector, nil)("at"); got != c.want {
			t.Errorf("%v: %t", c.connector, got)
		}
	}
}

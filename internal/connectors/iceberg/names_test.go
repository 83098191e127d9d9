package iceberg

import (
	"strings"
	"testing"
)

func TestAFieldWhoseNameNoColumnCanHaveFailsOnlyItsRecord(t *testing.T) {
	for bad, want := range map[string]string{`{"id":9,"to.town":"Bern"}`: "ReplaceField", `{"id":9,"":1}`: "empty"} {
		r := newRig(t, t.TempDir())
		r.write(`{"id":1,"to":{"town":"Bern"}}`, bad) // in the sample for a new table
		r.write(`{"id":2,"to.zip":3000}`, bad, `{"id":3,"to":{"zip":3000}}`, `{"id":4}`)
		r.has("db.t", "id", "1 2 4")
		if got := r.Rejected(); len(got) != 3 || !strings.Contains(got[0].Err.Error(), want) {
			t.Errorf("with %s the rejected records are %v", bad, got)
		}
	}
}

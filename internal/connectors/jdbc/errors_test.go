package jdbc

import (
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

func TestTheSignalOfATriggerRefusesOneRecord(t *testing.T) {
	for _, c := range []struct {
		number uint16
		state  string
		want   errorClass
	}{
		{30001, "45000", badRecord}, {1205, "45000", badRecord}, {1146, "45001", badRecord}, {20001, "HY000", badRecord},
		{1205, "HY000", transient}, {30001, "40001", transient}, {1146, "42S02", fatal},
	} {
		if got := classify(&mywire.Error{Number: c.number, SQLState: [5]byte([]byte(c.state))}); got != c.want {
			t.Errorf("%d with %s has the class %d, want %d", c.number, c.state, got, c.want)
		}
	}
}

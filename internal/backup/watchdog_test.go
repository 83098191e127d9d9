package backup

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/internal/finding"
)

func TestOnlyAnExactPointEndsTheFindingOfLoosePoints(t *testing.T) {
	s, err := store.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	d := NewWatchdog(nil, Options{Store: s, Every: time.Hour})
	for _, c := range []struct {
		point format.Kind
		seen  bool
	}{{format.Loose, true}, {format.Partial, true}, {format.Exact, false}} {
		d.wrote(&writer{}, Progress{Header: format.Header{Kind: c.point}}, 0)
		var round finding.Round
		if err := d.lookAtPoints(t.Context(), &round); err != nil {
			t.Fatal(err)
		}
		if seen := !reflect.DeepEqual(round, finding.Round{}); seen != c.seen {
			t.Errorf("after a %v point the watchdog sees %+v", c.point, round)
		}
	}
}

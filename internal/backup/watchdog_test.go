package backup

import (
	"reflect"
	"testing"
	"testing/synctest"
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

func TestALossThatEndsTheWriterIsAFindingBeforeTheNextProbe(t *testing.T) {
	s, err := store.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		board := finding.NewBoard()
		d := NewWatchdog(board, Options{Store: s, Every: time.Hour})
		go board.Run(t.Context())
		time.Sleep(2 * time.Second)
		d.ended(format.ErrDamaged)
		if list := board.List(); len(list) != 1 || list[0].Code != finding.BackupUnrestorable {
			t.Errorf("the findings are %v", list)
		}
	})
}

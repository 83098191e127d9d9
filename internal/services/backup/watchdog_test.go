package backup

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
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
		if err := d.checkPoints(t.Context(), &round); err != nil {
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

func TestARestartDoesNotHideAStall(t *testing.T) {
	s, err := store.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		age     time.Duration // of the newest stored point
		writes  format.Kind
		stalled bool
	}{
		"still stalled":   {time.Hour, format.Partial, true},
		"recovered":       {time.Hour, format.Exact, false},
		"a short restart": {time.Minute, format.Partial, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			board := finding.NewBoard()
			d := NewWatchdog(board, Options{Store: s})
			d.resumed(time.Now().Add(-c.age))
			go board.Run(t.Context())
			time.Sleep(startGrace / 2)
			d.wrote(&writer{}, Progress{Header: format.Header{Kind: c.writes}}, 0)
			time.Sleep(startGrace + finding.Interval)
			if list := board.List(); (len(list) == 1 && list[0].Code == finding.BackupStalled) != c.stalled {
				t.Errorf("%s: the findings are %v", name, list)
			}
		})
	}
}

package restore_test

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

func TestARestoreWaitsForAnUnreadablePackAndSkipsItOnRequest(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	dir, packs := inPacks(t, "a", "b", "c")
	s := start(t)
	b := s.open(dir)
	b.Store = flaky{b.Store, func(pack string) bool { return filepath.Base(pack) != filepath.Base(packs[1]) }}
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	_, err := s.try(ctx, restore.Options{Backup: b, Timeout: time.Minute, Progress: func(p restore.Progress) {
		if strings.Contains(p.Note, "--skip-damaged") {
			stop()
		}
	}})
	same(t, errors.Is(err, context.Canceled), true)
	same(t, s.restore(b, restore.Request{SkipDamaged: true}).Missing, []restore.Missing{{Topic: "orders", First: 1, Last: 1}})
	s.has("orders", "0:a 2:c")
}

func TestALostPackDoesNotHideThatAnotherMayBeWhole(t *testing.T) {
	t.Parallel()
	dir, packs := inPacks(t, "a", "b", "c")
	flip(packs[0])
	s := start(t)
	for _, unreadable := range packs[1:3] { // in the same hole, and in its own
		b := s.open(dir)
		b.Store = flaky{b.Store, func(pack string) bool { return filepath.Base(pack) != filepath.Base(unreadable) }}
		for point := range int64(3) {
			check(b.Record(s.ctx, format.Check{Point: point + 1}))
		}
		s.refuses(b, restore.Request{}, "wrong checksum", filepath.Base(unreadable), "may be whole")
	}
}

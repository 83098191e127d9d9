package backup

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// refuseReads lets all reads of the keys with a prefix fail.
func (m *memory) refuseReads(prefix string, err error) {
	m.fail = func(operation, key string) error {
		if operation == "get" && strings.HasPrefix(key, prefix) {
			return err
		}
		return nil
	}
}

// withPoints runs a test in a bubble, with a backup of so many points.
func withPoints(t *testing.T, n int, test func(t *testing.T, m *memory, w *writer, point func() *format.Header)) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		w, point := (&steady{partitions: 1}).start(t, m)
		for range n {
			point()
		}
		test(t, m, w, point)
	})
}

func TestAnObjectIsUnreadableOnlyWhileTheStoreGivesOutAnother(t *testing.T) {
	withPoints(t, 1, func(t *testing.T, m *memory, _ *writer, _ func() *format.Header) {
		for _, key := range []string{format.IdentityKey, format.PointKey(1)} {
			state := func(failing string, err error) format.State {
				m.refuseReads(failing, err)
				return format.StateOf(format.Probe(t.Context(), m, store.Ref{Key: key}))
			}
			for _, err := range readErrors {
				same(t, state(key, err), format.Unreadable)
				same(t, state("", err), format.Unknown)
			}
			same(t, state(key, store.ErrMissing), format.Lost)
			same(t, state(key, store.ErrArchived), format.Archived)
		}
	})
}

func TestASearchEndsIfNoPointIsReadable(t *testing.T) {
	withPoints(t, 20, func(t *testing.T, m *memory, _ *writer, _ func() *format.Header) {
		m.refuseReads(format.PointsFolder, errReset)
		_, err := ReadStatus(t.Context(), m)
		says(t, err, "16 points in a row")
		_, _, err = List(t.Context(), m, ListOptions{Count: 1})
		says(t, err, "16 points in a row")
	})
}

func TestTheProofReportsAnUnreadablePackOnlyIfThatLastsAndANewCopyHelps(t *testing.T) {
	withPoints(t, 4, func(t *testing.T, m *memory, w *writer, point func() *format.Header) {
		ctx := t.Context()
		time.Sleep(time.Hour)
		pack := must(m.List(ctx, format.PacksFolder))[1].Key
		m.refuseReads(format.PacksFolder, errReset)
		says(t, w.prove(ctx), errReset.Error())
		m.failReads(pack, 8)
		succeeds(t, w.prove(ctx))
		succeeds(t, w.harm())

		m.refuseReads(pack, errReset)
		says(t, must(Verify(ctx, m, VerifyOptions{ReadData: 1, DryRun: true})).Faults, pack)
		same(t, must(ReadStatus(ctx, m)).Faults, nil)
		succeeds(t, w.prove(ctx))
		w.upkeep(ctx)
		same(t, w.Metrics.faults.Load(), 1)
		point()
		same(t, must(ReadStatus(ctx, m)).Faults, nil)
	})
}

func TestRepairsBecomeRareIfNoNewPointIsReadable(t *testing.T) {
	withPoints(t, 1, func(t *testing.T, m *memory, w *writer, point func() *format.Header) {
		m.refuseReads(format.PointsFolder, store.ErrDenied)
		for end := m.now.Add(time.Hour); m.now.Before(end); {
			point()
		}
		same(t, w.repairs <= 7, true)
	})
}

func TestNothingGuessesWhatUnreadableSettingsSay(t *testing.T) {
	withPoints(t, 1, func(t *testing.T, m *memory, _ *writer, _ func() *format.Header) {
		ctx, thin := t.Context(), format.Thin{Every: 10 * day, For: 30 * day}
		run := func(o Options) error {
			o.Store = m
			w := must(newWriter(o))
			w.source = &steady{partitions: 1, end: 1}
			if err := w.open(ctx); err != nil {
				return err
			}
			return w.point(ctx)
		}
		succeeds(t, run(Options{Keep: day, Thin: thin}))
		inv := must(takeInventory(ctx, m))
		for _, key := range []string{format.PointKey(2), inv.newest.Settings.Key} {
			m.refuseReads(key, errReset)
			says(t, run(Options{Keep: day}), "with both --keep and --thin")
		}
		_, err := restore.Read(ctx, inv.Backup, inv.newest, restore.Request{}, nil)
		says(t, err, "--skip-damaged does without them")
		succeeds(t, run(Options{Keep: day, Thin: thin}))
	})
}

func TestOldPointsStayWhileTheOneThatTakesTheirPlaceIsDamaged(t *testing.T) {
	for _, c := range []struct{ exact, loose, damaged int }{{12, 0, 12}, {12, 0, 9}, {6, 12, 6}} {
		inBadMonth(t, 1, func(m *badMonth) {
			m.options.Renew = 15 * time.Hour
			m.restart()
			for n := range c.exact + c.loose {
				if n == c.exact {
					m.kind = format.Loose
				}
				m.point()
			}
			check := format.Check{Point: int64(c.damaged)}
			must(m.service.Put(m.Context(), check.Key(), nil))
			expired, err := Expire(m.Context(), m.service, ExpireOptions{})
			m.require(m.restorable(m.written[0]) && (err != nil || expired.Spared != nil), "%+v: %+v, %v", c, expired, err)
			succeeds(m, m.service.Delete(m.Context(), store.Ref{Key: check.Key()}))
			must(Expire(m.Context(), m.service, ExpireOptions{}))
			m.require(!m.restorable(m.written[0]), "%+v: nothing expires without the damage", c)
		})
	}
}

func TestTheLossOfAllTopicsShowsWithoutThePointOfTheirDeletion(t *testing.T) {
	withPoints(t, 3, func(t *testing.T, m *memory, w *writer, point func() *format.Header) {
		ctx := t.Context()
		w.source = recreated{w.source.(*steady)}
		for range 3 {
			m.now = m.now.Add(time.Minute)
			w.follow(ctx, m.now)
			point()
		}
		inv := must(takeInventory(ctx, m))
		for _, err := range []error{nil, store.ErrMissing, store.ErrArchived, store.ErrDenied, errReset} {
			m.refuseReads(format.PointKey(inv.newest.Deleted[0].Point), err)
			wipes := must(inv.Wipes(ctx, inv.newest))
			if len(wipes) != 1 {
				t.Fatalf("%v: %+v", err, wipes)
			}
			same(t, must(inv.Choose(ctx, wipes[0].Before, format.Exact)).Point.Number, 3)
		}
	})
}

func TestTheProofRecordsEachOfSeveralDamagedPacksInARow(t *testing.T) {
	withPoints(t, 4, func(t *testing.T, m *memory, w *writer, _ func() *format.Header) {
		ctx := t.Context()
		time.Sleep(time.Hour)
		flip := func(o store.Object) {
			content := slices.Clone(must(m.Get(ctx, o.Ref, 0, o.Size)))
			succeeds(t, m.Delete(ctx, o.Ref))
			must(m.Put(ctx, o.Key, spoiled(content, flips, 30)))
		}
		packs := must(m.List(ctx, format.PacksFolder))[:3]
		for _, o := range packs {
			flip(o)
		}
		succeeds(t, w.prove(ctx))
		for _, o := range slices.Backward(packs) { // the operator replaces each from a second copy
			says(t, must(ReadStatus(ctx, m)).Faults, "damaged records")
			flip(o)
			must(Verify(ctx, m, VerifyOptions{}))
		}
		same(t, must(ReadStatus(ctx, m)).Faults, nil)
	})
}

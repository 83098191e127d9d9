package backup

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

func TestTheNextPointWritesALostObjectAgainAndCopiesNothingAnew(t *testing.T) {
	for _, prefix := range []string{format.IdentityKey, format.SettingsFolder, format.PointKey(3)} {
		m := newMemory()
		w, point := (&steady{partitions: 1}).start(t, m)
		for range 3 {
			point()
		}
		maps.DeleteFunc(m.objects, func(key string, _ stored) bool { return strings.HasPrefix(key, prefix) })
		same(t, point().Kind, format.Exact)
		same(t, must(Verify(t.Context(), m, VerifyOptions{ReadData: 1})).Faults, nil)
		same(t, []int64{int64(w.lastCopy), w.Metrics.repairs.Load()}, []int64{1, 1})
	}
}

func TestThePointAfterADamagedOneIsNotExact(t *testing.T) {
	m := newMemory()
	w, point := (&steady{partitions: 1}).start(t, m)
	point()
	m.Damage(format.PointKey(1))
	same(t, point().Kind, format.Partial)
	says(t, w.last.Reasons, "needs an object that is lost")
	same(t, point().Kind, format.Exact)
	same(t, must(ReadStatus(t.Context(), m)).Faults, nil)
}

func TestAChangedByteHasOnlyItsPartitionCopiedAnewAndAWholeObjectEndsItsCheck(t *testing.T) {
	m, ctx := newMemory(), t.Context()
	w, point := (&steady{partitions: 3}).start(t, m)
	point()
	pack := must(m.List(ctx, format.PacksFolder))[0].Key
	m.Damage(pack)
	same(t, must(Verify(ctx, m, VerifyOptions{ReadData: 1})).Affected, []string{"t"})
	same(t, must(ReadStatus(ctx, m)).Broken, []int64{1})
	w.upkeep(ctx)
	point()
	same(t, w.lastCopy, 4)
	m.objects[pack].content[30]--
	same(t, must(Verify(ctx, m, VerifyOptions{})).Faults, nil)
	same(t, must(format.Checks(ctx, m)), nil)
}

func TestTheIdentityOfAnotherBackupIsNotReplaced(t *testing.T) {
	m := newMemory()
	w, point := (&steady{partitions: 1}).start(t, m)
	point()
	m.objects[format.IdentityKey] = stored{content: format.NewIdentity("other").Encode()}
	says(t, w.point(t.Context()), "is that of another backup")
}

// forgetful takes the objects of a folder, and gives out other bytes or none.
type forgetful struct {
	*memory
	folder string
	err    error
}

func (f forgetful) Get(ctx context.Context, ref store.Ref, position, length int64) ([]byte, error) {
	if strings.HasPrefix(ref.Key, f.folder) {
		return nil, f.err
	}
	return f.memory.Get(ctx, ref, position, length)
}

func TestOneRunFailsIfTheStoreDoesNotGiveBackWhatItTakes(t *testing.T) {
	for want, s := range map[string]forgetful{
		"read back what the backup has written": {newMemory(), format.SettingsFolder, store.ErrDenied},
		"loses or damages the objects":          {newMemory(), format.SettingsFolder, nil},
		"loses or damages":                      {newMemory(), format.PointsFolder, nil},
		"cannot be read":                        {newMemory(), format.PacksFolder, store.ErrDenied},
	} {
		w, _ := (&steady{partitions: 1, end: 1}).start(t, s.memory)
		w.Store = s
		says(t, w.once(t.Context()), want)
	}
}

func TestANameInTopicsMatchesOnlyItselfAndNoBackupShrinksByThat(t *testing.T) {
	for _, narrow := range []bool{false, true} {
		m, source := newMemory(), &steady{partitions: 1}
		w, point := source.start(t, m)
		point()
		p := must(must(format.Open(t.Context(), m)).Point(t.Context(), w.last.Number))
		p.Topics = []format.Topic{{Name: "a-b", ID: kafka.TopicID{2}, Partitions: p.Topics[0].Partitions}}
		p.Groups = nil
		m.objects[format.PointKey(p.Number)] = stored{must(p.Encode()), m.now}

		w = must(newWriter(Options{Store: m, Topics: []string{"a.b"}, Narrow: narrow}))
		w.source = source
		if err := w.open(t.Context()); narrow {
			succeeds(t, err)
		} else if err == nil || !strings.Contains(err.Error(), "has the topics a-b, which") {
			t.Errorf("without --narrow, the run begins with %v", err)
		}
		same(t, []bool{w.selects("a.b"), w.selects("a-b"), w.selects("a_b")}, []bool{true, false, false})
	}
}

func TestARunKeepsTheSelectionAndNarrowsItOnlyOnRequest(t *testing.T) {
	m := newMemory()
	run := func(o Options) (format.Writer, error) {
		o.Store = m
		w := must(newWriter(o))
		w.source = &steady{partitions: 1}
		if err := w.open(t.Context()); err != nil {
			return format.Writer{}, err
		}
		succeeds(t, w.point(t.Context()))
		return must(ReadStatus(t.Context(), m)).Writer, nil
	}
	must(run(Options{Thin: format.Thin{Every: day, For: 30 * day}}))
	_, err := run(Options{Topics: []string{"other"}})
	says(t, err, "has the topics t, which --topics and --exclude now leave out")
	says(t, must(run(Options{Exclude: []string{"other"}})).LeftOut(), "--exclude other")
	inherited := must(run(Options{}))
	same(t, inherited.Exclude, []string{"other"})
	same(t, inherited.Thin.For, 30*day)
	same(t, must(run(Options{Topics: []string{AllTopics}})).LeftOut(), "")
	_, err = run(Options{Thin: format.Thin{Every: day, For: 365 * day}})
	says(t, err, "give --every 32s or more")
	must(run(Options{Thin: format.Thin{Every: day, For: 365 * day}, Once: true}))
	same(t, must(run(Options{})).Thin.For, 365*day)
	says(t, must(ReadStatus(t.Context(), m)).Warnings, "give --every 32s or more")
}

func TestAStartThatHealsCountsWhatTheSourceHasDeletedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, source := newMemory(), &ticking{began: time.Now(), tick: time.Hour}
		run := func() *writer {
			w := must(newWriter(Options{Store: m}))
			w.source = source
			succeeds(t, w.open(t.Context()))
			succeeds(t, w.point(t.Context()))
			return w
		}
		run()
		delete(m.objects, must(m.List(t.Context(), format.PacksFolder))[0].Key)
		time.Sleep(12 * time.Hour)
		same(t, run().missed, 7) // the offsets 3 to 9 of "short"
	})
}

func TestTheOlderOfTwoWritersOutwaitsAStoreThatFailsInTheirCollision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, runs := &unlisting{memory: newMemory()}, 0
		succeeds(t, runSenior(t.Context(), Options{Store: s}, func(w *writer) error {
			if runs++; runs > 1 {
				return nil
			}
			time.Sleep(time.Second)
			_, point := (&steady{partitions: 1}).start(t, s.memory)
			point()
			s.until = time.Now().Add(time.Minute)
			return w.errRival(format.PointKey(1))
		}))
		same(t, runs, 2)
	})
}

// unlisting fails to list until a time.
type unlisting struct {
	*memory
	until time.Time
}

func (u *unlisting) List(ctx context.Context, prefix string) ([]store.Object, error) {
	if time.Now().Before(u.until) {
		return nil, errReset
	}
	return u.memory.List(ctx, prefix)
}

func TestAllTopicsOfAnEmptyClusterAreNoCauseForAWarning(t *testing.T) {
	for pattern, want := range map[string][]string{AllTopics: nil, "a.*": {"--topics matches no topic"}} {
		w := must(newWriter(Options{Store: newMemory(), Topics: []string{pattern}}))
		w.source = &steady{}
		same(t, w.warnings(t.Context(), &cut{}, nil), want)
	}
}

func TestThinningKeepsAPointOfEachPeriodThroughTheLossOfItsRecord(t *testing.T) {
	m, ctx := newMemory(), t.Context()
	m.now = time.Date(2026, 1, 1, 1, 0, 0, 0, time.UTC)
	w, pass := daily(t, m, &steady{partitions: 1})
	w.settings.Writer.Thin = format.Thin{Every: 10 * day, For: 50 * day}
	pass(60)
	for _, o := range must(m.List(ctx, format.KeptFolder)) {
		delete(m.objects, o.Key)
	}
	pass(20)
	same(t, must(Verify(ctx, m, VerifyOptions{ReadData: 1})).Faults, nil)
	s, b := must(ReadStatus(ctx, m)), must(format.Open(ctx, m))
	if age := m.now.Sub(s.OldestThinned.Time); s.Thinned < 4 || s.Thinned > 5 || age < 40*day || age > 52*day || len(b.Points) > 35 {
		t.Fatalf("%d points, of which %d are thinned; the oldest is %v old", len(b.Points), s.Thinned, age)
	}
	for ago := 9 * day; ago < 40*day; ago += day {
		p := must(b.Choose(ctx, m.now.Add(-ago), format.Exact)).Point
		same(t, m.now.Sub(p.Time)-ago <= 10*day, true)
		same(t, len(batchesOf(must(b.Index(ctx, p, p.Topics, nil)), p.Topics[0].Partitions[0].Cut)), int(p.Number))
	}
	listed, _, err := List(ctx, m, ListOptions{Every: 10 * day, Count: 100})
	succeeds(t, err)
	same(t, listed[0], s.OldestThinned)
	same(t, slices.IsSortedFunc(listed, func(a, b format.Header) int { return a.Time.Compare(b.Time) }) && len(listed) <= 7, true)

	w.settings.Writer.Thin = NoThinning
	pass(2)
	same(t, must(ReadStatus(ctx, m)).Thinned, 0)
}

func TestStatusNamesAPauseButNotTheUsualTimeBetweenPoints(t *testing.T) {
	m := newMemory()
	_, point := (&steady{partitions: 1}).start(t, m)
	var times []time.Time
	for _, hours := range []time.Duration{0, 1, 1, 72, 1} {
		m.now = m.now.Add(hours * time.Hour)
		times = append(times, point().Time)
	}
	same(t, must(ReadStatus(t.Context(), m)).Gaps, []Gap{{times[2], times[3]}})
}

func TestADamagedCopyOfADeletedTopicIsNotGivenUp(t *testing.T) {
	m, source, ctx := newMemory(), &steady{partitions: 1}, t.Context()
	_, point := source.start(t, m)
	for range 3 {
		point()
	}
	delete(m.objects, must(m.List(ctx, format.PacksFolder))[0].Key)
	w, point := source.start(t, m)
	w.source = recreated{source}
	point()
	s, b := must(ReadStatus(ctx, m)), must(format.Open(ctx, m))
	same(t, s.Faults, nil)
	p := must(b.Point(ctx, s.Deleted[0].Point))
	same(t, len(batchesOf(must(b.Survey(ctx, p, p.Topics, format.Bytes, nil)), p.Topics[0].Partitions[0].Cut)), 2)
}

// The points need each other's packs, as they do while the topics keep their records for longer than a period.
func TestNoHarmToOneObjectLetsExpiryDeleteWhatAThinnedPointNeeds(t *testing.T) {
	testrun.NeedsWhole(t)
	harms := map[string]func(m *memory, key string){
		"lost":    func(m *memory, key string) { delete(m.objects, key) },
		"changed": func(m *memory, key string) { m.Damage(key) },
		"emptied": func(m *memory, key string) {
			o := m.objects[key]
			o.content = nil
			m.objects[key] = o
		},
	}
	for name, harm := range harms {
		for _, victim := range []string{"record", "point"} {
			for _, days := range []int{0, 1} {
				m, ctx := newMemory(), t.Context()
				m.now = time.Date(2026, 1, 1, 1, 0, 0, 0, time.UTC)
				w, pass := daily(t, m, &steady{partitions: 1})
				w.Renew, w.settings.Writer.Thin = 12*day, format.Thin{Every: 4 * day, For: 48 * day}
				pass(80)
				inv := must(takeInventory(ctx, m))
				for stale := inv.kept.From; inv.kept.From == stale; inv = must(takeInventory(ctx, m)) {
					pass(1) // until the record is of today
				}
				thinned := must(inv.headers(ctx, inv.kept.Thinned))
				key, others := inv.kept.Key(), thinned[2:] // a day may end the time of the oldest
				if victim == "point" {
					i := 2
					for thinned[i+1].Needs >= thinned[i].Number-1 {
						i++
					}
					key, others = format.PointKey(thinned[i].Number), thinned[i+1:]
				}
				harm(m, key)
				before := slices.Collect(maps.Keys(m.objects))
				pass(days)
				must(Expire(ctx, m, ExpireOptions{}))
				deleted := slices.DeleteFunc(before, func(key string) bool {
					_, stays := m.objects[key]
					n := format.NumberOf(key)
					return stays || !slices.ContainsFunc(others, func(h format.Header) bool { return h.Needs <= n && n <= h.Number })
				})
				if len(deleted) > 0 {
					t.Errorf("%d days after a %s was %s, expiry has deleted %d needed objects", days, victim, name, len(deleted))
				}
			}
		}
	}
}

// Releases without --thin expire by the time in the newest point.
func TestAPointAsksEarlierReleasesToKeepTheThinnedOnes(t *testing.T) {
	m, ctx := newMemory(), t.Context()
	run := func(o Options) []time.Duration {
		o.Store = m
		w := must(newWriter(o))
		w.source = &steady{partitions: 1}
		succeeds(t, w.open(ctx))
		succeeds(t, w.point(ctx))
		return []time.Duration{must(takeInventory(ctx, m)).newest.Keep, must(ReadStatus(ctx, m)).Keep, w.Keep}
	}
	same(t, run(Options{Keep: 2 * day, Thin: format.Thin{Every: day, For: 30 * day}}), []time.Duration{30 * day, 2 * day, 2 * day})
	same(t, run(Options{}), []time.Duration{30 * day, 2 * day, 2 * day})
	delete(m.objects, must(takeInventory(ctx, m)).newest.Settings.Key)
	same(t, run(Options{}), []time.Duration{30 * day, 2 * day, 2 * day})
	same(t, run(Options{Thin: NoThinning}), []time.Duration{2 * day, 2 * day, 2 * day})
}

func TestALostPointDoesNotHideWhatALaterOneNeeds(t *testing.T) {
	n := neededPoints{oldest: format.Header{Number: 40, Needs: 30}}
	n.add(format.Header{Number: 20, Needs: 5}, format.Header{Number: 10, Needs: 10})
	same(t, []bool{n.has(4), n.has(5), n.has(20), n.has(21)}, []bool{false, true, true, false})
}

// failReads lets so many reads of an object fail with an I/O error.
func (m *memory) failReads(of string, times int) {
	m.fail = func(operation, key string) error {
		if operation != "get" || key != of || times == 0 {
			return nil
		}
		times--
		return store.ErrBadBlocks
	}
}

func TestAnIOErrorThatPassesLetsNoThinnedPointExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, ctx := newMemory(), t.Context()
		m.now = time.Date(2026, 1, 1, 1, 0, 0, 0, time.UTC)
		w, pass := daily(t, m, &steady{partitions: 1})
		w.Renew, w.settings.Writer.Thin = day, format.Thin{Every: 4 * day, For: 48 * day}
		pass(30)
		key := format.PointKey(must(takeInventory(ctx, m)).kept.Thinned[2])
		m.failReads(key, 1000)
		pass(1)
		if _, stays := m.objects[key]; !stays {
			t.Fatalf("%s has expired", key)
		}
		says(t, must(Verify(ctx, m, VerifyOptions{})).Faults, key)
		m.failReads(key, 0)
		same(t, must(Verify(ctx, m, VerifyOptions{ReadData: 1})).Faults, nil)
	})
}

func TestAnIOErrorThatPassesCausesNoRepairAndIsNoRival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory()
		w, point := (&steady{partitions: 1}).start(t, m)
		point()
		m.failReads(format.PointKey(1), 30)
		same(t, point().Kind, format.Exact)
		same(t, w.Metrics.repairs.Load(), 0)
		m.failReads(w.previous.Key, 4)
		_, err := w.put(t.Context(), w.previous.Key, w.previous.content) // as after a lost answer
		succeeds(t, err)
	})
}

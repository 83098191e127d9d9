package backup

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// written returns a trial with some points, whose writer was never killed.
func written(t *testing.T, points int, step time.Duration) *trial {
	r := newTrial(t, 2, "", step)
	for range points {
		r.run(30)
		r.writer.follow(t.Context(), r.time())
		succeeds(t, r.writer.point(t.Context()))
	}
	return r
}

func (r *trial) keys() []string         { return slices.Sorted(maps.Keys(r.store.objects)) }
func (r *trial) backup() *format.Backup { return must(format.Open(r.t.Context(), r.store)) }
func (r *trial) status() *Status        { return must(ReadStatus(r.t.Context(), r.store)) }
func (r *trial) faults(share float64) []Fault {
	return must(Verify(r.t.Context(), r.store, VerifyOptions{ReadData: share})).Faults
}

// Two weeks pass, with renewals, kills and expiries, some of which are interrupted.
func TestEveryKeptPointIsWhole(t *testing.T) {
	deleted := 0
	for seed := range seeds(6, 100) {
		r := newTrial(t, seed, "", 5*time.Minute)
		times := map[int64]time.Time{}
		for r.now < 4000 {
			last := r.point()
			times[last.Number] = last.Time
			if r.rnd.Intn(8) > 0 {
				continue
			}
			left := r.rnd.Intn(60)
			r.store.fail = func(operation, _ string) error {
				if operation != "delete" {
					return nil
				}
				left--
				if left < 0 {
					return store.ErrDenied
				}
				return nil
			}
			before := len(r.store.objects)
			if _, err := Expire(t.Context(), r.store, ExpireOptions{}); !errors.Is(err, store.ErrDenied) {
				succeeds(t, err)
			}
			deleted += before - len(r.store.objects)
			b := r.backup()
			kept := must(b.Kept(t.Context()))
			for number, at := range times {
				if kept.Has(number) {
					same(t, r.check(b, number), "")
				} else if number == last.LastExact || times[last.LastLoose].Sub(at) <= day {
					t.Fatalf("seed %d: point %d has expired early", seed, number)
				}
			}
			same(t, r.faults(1), nil)
			same(t, r.status().Faults, nil)
		}
	}
	if deleted < 100 { // with such long steps, points are partial for days, which delays the expiry
		t.Errorf("only %d objects have expired", deleted)
	}
}

func TestExpiryFollowsItsPlanAndBothClocks(t *testing.T) {
	r := written(t, 60, 5*time.Minute)
	expire := func(o ExpireOptions) Expired { return *must(Expire(t.Context(), r.store, o)) }
	before, plan := maps.Clone(r.store.objects), expire(ExpireOptions{Plan: true})
	same(t, expire(ExpireOptions{Keep: 100 * day}).Objects, 0)
	r.store.lock = 100 * 365 * day
	same(t, expire(ExpireOptions{}).Locked, plan.Objects)
	same(t, r.store.objects, before)
	r.store.lock = 3 * day
	says(t, r.status().Warnings, "protects objects for 3 days, but the backup needs them for 4 days")

	for key, o := range before { // the writer's clock has raced
		r.store.objects[key] = stored{o.content, before[format.PointKey(1)].modified}
	}
	same(t, expire(ExpireOptions{}).Objects, 0)
	says(t, r.status().Faults, "ahead of the store's clock")

	r.store.objects = before
	first := must(r.backup().Header(t.Context(), 1))
	same(t, expire(ExpireOptions{}), plan)
	same(t, r.status().Oldest, plan.Oldest)
	if _, err := r.backup().Choose(t.Context(), first.Time, format.Partial); plan.Points < 20 || !errors.Is(err, format.ErrNoPoint) {
		t.Errorf("%+v, %v", plan, err)
	}
}

func TestVerifyFindsEachOf1000FlippedBytes(t *testing.T) {
	r, random := written(t, 4, time.Second), rand.New(rand.NewPCG(1, 2))
	keys := r.keys()
	for range 1000 {
		key := keys[random.IntN(len(keys))]
		content := r.store.objects[key].content
		at, bits := random.IntN(len(content)), byte(1+random.IntN(255))
		content[at] ^= bits
		says(t, r.faults(1), key)
		content[at] ^= bits
	}
	same(t, r.faults(1), nil)
}

func TestVerifyNamesTheTopicsAndTimesOfDamage(t *testing.T) {
	r := written(t, 6, time.Second)
	b := r.backup()
	p := must(b.Point(t.Context(), r.writer.last.Number))
	x := must(b.Index(t.Context(), p, p.Topics, nil))
	source := p.Topics[slices.IndexFunc(p.Topics, func(t format.Topic) bool { return t.Name == "source" })].Partitions[0]
	piece, _ := x.Find(source.Copy, source.End/2)
	r.store.objects[x.Packs[piece.Pack].Key].content[piece.Position]++
	same(t, r.faults(0), nil)
	faults := r.faults(1)
	same(t, len(faults), 1)
	says(t, faults, "; source cannot be restored at points from "+format.Stamp(x.Packs[piece.Pack].Time)+" to "+format.Stamp(p.Time))
	_, err := x.Read(t.Context(), piece)
	says(t, err, "of source-0, copied at")
	if v := must(Verify(t.Context(), r.store, VerifyOptions{ReadData: 0.5})); v.PacksRead < v.Packs/2 || v.PacksRead > v.Packs/2+2 {
		t.Errorf("%+v", v)
	}
}

func TestVerifyFindsACommitWithinAnExactCut(t *testing.T) {
	r := newTrial(t, 2, "", time.Second)
	r.run(300)
	number := r.point().Number
	p := must(r.backup().Point(t.Context(), number))
	p.Kind, p.Topics[1].Partitions[0].A = format.Exact, 0
	r.store.objects[format.PointKey(p.Number)] = stored{content: must(p.Encode())}
	says(t, r.faults(1), "a transaction committed during its cut; in0")
}

func TestALostObjectIsAFaultUntilTheWriterHasCopiedAnew(t *testing.T) {
	for name, lose := range map[string]func(*trial){
		"point": func(r *trial) { delete(r.store.objects, format.PointKey(2)) },
		"pack":  func(r *trial) { delete(r.store.objects, must(r.backup().Point(t.Context(), 2)).Packs[0].Key) },
		"last point": func(r *trial) {
			content := r.store.objects[r.writer.previous.Key].content
			content[len(content)-1]++
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := written(t, 5, 100*time.Millisecond)
			lose(r)
			if r.status().Faults == nil || r.faults(0) == nil {
				t.Fatalf("status: %v; verify: %v", r.status().Faults, r.faults(0))
			}
			_, err := Expire(t.Context(), r.store, ExpireOptions{})
			says(t, err, "nothing expires")
			r.writer.upkeep(t.Context())
			same(t, r.writer.Metrics.faults.Load() > 0, true)
			succeeds(t, r.writer.once(t.Context()))
			same(t, r.status().Faults, nil)
			same(t, r.check(r.backup(), r.writer.last.Number), "")
		})
	}
}

func TestTheWriterSurvivesLostAnswers(t *testing.T) {
	r := written(t, 1, time.Second)
	r.store.fail = func(operation, _ string) error { return map[string]error{"stored": errors.New("timeout")}[operation] }
	number := r.point().Number
	same(t, r.check(r.backup(), number), "")
	if r.writer.Metrics.storeErrors.Load() < 2 {
		t.Error("the errors are not counted")
	}
}

func TestTheWriterStops(t *testing.T) {
	for want, event := range map[string]func(*trial){
		"another backup writes":      func(r *trial) { r.restart(); r.point() },
		"last point has disappeared": func(r *trial) { clear(r.store.objects) },
		"refuses the request": func(r *trial) { // once, after the packs are stored
			r.store.fail = func(operation, key string) error {
				if operation != "put" || !strings.HasPrefix(key, format.PointsFolder) {
					return nil
				}
				r.store.fail = newMemory().fail
				return store.ErrDenied
			}
		},
		"the store refuses": func(r *trial) {
			r.store.fail = func(_, key string) error {
				return map[bool]error{true: store.ErrDenied}[strings.HasPrefix(key, format.PacksFolder)]
			}
		},
	} {
		r := written(t, 2, time.Second)
		w := r.writer
		event(r)
		r.run(30)
		points := must(r.store.List(t.Context(), format.PointsFolder))
		for range 2 {
			says(t, w.point(t.Context()), want)
		}
		same(t, must(r.store.List(t.Context(), format.PointsFolder)), points)
	}
}

func TestARunWithoutKeepExpiresNothingThatTheBackupKeeps(t *testing.T) {
	m := newMemory()
	source := &steady{partitions: 1}
	w, point := source.start(t, m)
	w.Keep, w.Renew = 90*day, 2*day
	for range 30 {
		m.now = m.now.Add(day)
		point()
		w.follow(t.Context(), m.now)
	}
	w, _ = source.start(t, m)
	succeeds(t, w.once(t.Context()))
	s := must(ReadStatus(t.Context(), m))
	same(t, s.Oldest.Number, 1)
	same(t, []time.Duration{s.Keep, s.Renew}, []time.Duration{90 * day, 2 * day})
}

func TestVerifyFindsThatTheNewestPointsAreLost(t *testing.T) {
	m := newMemory()
	_, point := (&steady{partitions: 1}).start(t, m)
	for range 3 {
		point()
	}
	delete(m.objects, format.PointKey(3)) // a kill leaves the same
	same(t, must(Verify(t.Context(), m, VerifyOptions{})).Faults, nil)
	delete(m.objects, format.PointKey(2))
	says(t, must(Verify(t.Context(), m, VerifyOptions{})).Faults, "lacks the points 2 to 2")
	delete(m.objects, format.PointKey(1))
	_, err := Verify(t.Context(), m, VerifyOptions{})
	says(t, err, "has no point")
}

func TestARestartAfterAnUnmountBeginsNoNewBackup(t *testing.T) {
	r := written(t, 2, time.Second)
	clear(r.store.objects)
	r.run(30)
	says(t, r.writer.point(t.Context()), "has disappeared")
	w := must(newWriter(r.options))
	w.source = r.modelSource
	says(t, w.open(t.Context()), "mount it")
}

// recreated is a source whose topic has a new id.
type recreated struct{ *steady }

func (s recreated) view(context.Context) (*view, error) {
	return &view{topics: map[string]topicView{"t": {kafka.TopicID{2}, 1, make([]leader, s.partitions)}}}, nil
}

func TestADeletedTopicOutlivesItsExactPoints(t *testing.T) {
	m, source, ctx := newMemory(), &steady{partitions: 1}, t.Context()
	w, point := source.start(t, m)
	days := func(n int) {
		for range n {
			m.now = m.now.Add(day)
			w.follow(ctx, m.now)
			point()
			w.upkeep(ctx)
		}
	}
	w.Renew = day
	days(20)
	source.lists = errCommitting
	days(5)
	lastExact := w.last.LastExact
	w.source, source.lists = recreated{source}, nil
	days(7)
	s, b := must(ReadStatus(ctx, m)), must(format.Open(ctx, m))
	same(t, s.Oldest.Number > lastExact, true)
	p := must(b.Point(ctx, s.Deleted[0].Point))
	must(b.Settings(ctx, p))
	same(t, len(batchesOf(must(b.Index(ctx, p, p.Topics, nil)), p.Topics[0].Partitions[0].Cut)), 25)
}

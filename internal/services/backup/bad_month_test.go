package backup

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// badMonth is a backup with points of all kinds that expires after each of them. One object may be harmed, and --thin may change.
type badMonth struct {
	badDay
	writer  *writer
	kind    format.Kind
	written []format.Header
}

func (m *badMonth) restart() { m.start(m.options) }

// restartBare leaves out the options that a run inherits.
func (m *badMonth) restartBare() {
	o := m.options
	o.Thin, o.Keep, o.Renew = format.Thin{}, 0, 0
	m.start(o)
}

func (m *badMonth) start(o Options) {
	m.writer = must(newWriter(o))
	m.writer.source = m.source
	if err := m.writer.open(m.Context()); o.Keep == 0 && strings.Contains(fmt.Sprint(err), "with both --keep and --thin") {
		m.restart()
	} else {
		succeeds(m, err)
	}
}

func (m *badMonth) point() {
	w, ctx := m.writer, m.Context()
	time.Sleep(m.options.Every)
	w.follow(ctx, w.now())
	c, why := w.bestCut(ctx)
	m.require(c != nil, "no cut: %v", why)
	w.describeTopics(ctx, w.topicNames())
	succeeds(m, w.write(ctx, &cut{max(c.kind, m.kind), c.time, c.spans, c.groups}, nil))
	m.written = append(m.written, w.last.Header)
}

// periods returns the exact and loose points of each period that --thin keeps.
func (m *badMonth) periods() map[int64][]format.Header {
	all, t, now := map[int64][]format.Header{}, m.options.Thin, m.written[len(m.written)-1].Time
	for _, h := range m.written {
		if end := h.Time.Add(-1).Truncate(t.Every).Add(t.Every); h.Kind != format.Partial && now.Sub(end) < t.For {
			all[end.Unix()] = append(all[end.Unix()], h)
		}
	}
	return all
}

// withinKeep reports whether --keep protects a point. At exactly that age, a later point with the same time may take its place.
func (m *badMonth) withinKeep(h format.Header) bool {
	age := m.written[len(m.written)-1].Time.Sub(h.Time)
	replaces := func(o format.Header) bool {
		return o.Number > h.Number && o.Time.Equal(h.Time) && o.Kind != format.Partial
	}
	return age < m.options.Keep || age == m.options.Keep && !slices.ContainsFunc(m.written, replaces)
}

// promised returns the points that the manual says are kept.
func (m *badMonth) promised() (all []format.Header) {
	last := m.written[len(m.written)-1]
	for _, h := range m.written {
		if h.Number == last.LastExact || m.withinKeep(h) {
			all = append(all, h)
		}
	}
	for _, points := range m.periods() {
		best := points[0]
		for _, h := range points {
			if h.Kind <= best.Kind {
				best = h
			}
		}
		all = append(all, best)
	}
	return all
}

// restorable reads all bytes of a point, as a restore would.
func (m *badMonth) restorable(h format.Header) bool {
	b := must(format.Open(m.Context(), m.service))
	p, err := b.Point(m.Context(), h.Number)
	return err == nil && m.restore(b, p).lacking == nil
}

// restorablePeriods returns those with a kept point that can be restored, and a point that needs the harmed object.
func (m *badMonth) restorablePeriods(kept format.Kept) (all [][]format.Header) {
	harmed := format.NumberOf(m.key)
	for _, points := range m.periods() {
		if slices.ContainsFunc(points, func(h format.Header) bool { return h.Needs <= harmed && harmed <= h.Number }) &&
			slices.ContainsFunc(points, func(h format.Header) bool { return kept.Has(h.Number) && m.restorable(h) }) {
			all = append(all, points)
		}
	}
	return all
}

// harmedAfterProof reports whether one of some points was read whole, and is no longer. Expiry does not read it again.
func (m *badMonth) harmedAfterProof(points []format.Header) bool {
	return slices.ContainsFunc(must(format.Checks(m.Context(), m.service)), func(c format.Check) bool {
		return c.Whole && slices.ContainsFunc(points, func(h format.Header) bool { return h.Number == c.Point && !m.restorable(h) })
	})
}

// watchProvedPoint returns the check for after an expiry: the series has lost no point from the last proved one on, and it still has a
// restorable point.
func (m *badMonth) watchProvedPoint(before format.Kept) func() {
	hasWhole := func(kept format.Kept) bool {
		return slices.ContainsFunc(m.written, func(h format.Header) bool {
			return h.Number >= kept.From && h.Kind != format.Partial && m.restorable(h)
		})
	}
	hadWhole := m.key != "" && hasWhole(before) && !m.harmedAfterProof(m.written[max(before.From, 1)-1:])
	return func() {
		inv := must(takeInventory(m.Context(), m.service))
		m.require(!hadWhole || hasWhole(inv.kept), "after point %d, expiry has left no restorable point", len(m.written))
		m.require(inv.kept.From <= max(before.From, inv.proof.Point), "points before %d have expired, and the last proved one is %d",
			inv.kept.From, inv.proof.Point)
	}
}

func (m *badMonth) expire() {
	ctx, before := m.Context(), m.store.keys()
	b := must(format.Open(ctx, m.service))
	kept := must(b.Kept(ctx))
	restorable := m.restorablePeriods(kept)
	if m.options.Prove > 0 {
		defer m.watchProvedPoint(kept)()
		restorable = slices.DeleteFunc(restorable, m.harmedAfterProof)
	}
	o := ExpireOptions{Keep: []time.Duration{0, m.options.Keep}[m.random.IntN(2)], awaitProof: m.options.Prove > 0 && m.chance(2)}
	expired, err := Expire(ctx, m.service, o)
	m.require(m.key != "" || err == nil && (expired.Spared == nil || o.awaitProof), "expire: %+v, %v", expired, err)
	for _, points := range restorable {
		m.require(slices.ContainsFunc(points, m.restorable), "after point %d, expiry has left no restorable point in the period of %+v",
			len(m.written), points[0])
	}
	after, deleted := must(format.Open(ctx, m.service)), map[int64]string{}
	for _, key := range before {
		if _, stays := m.store.written[key]; !stays && !strings.HasPrefix(key, format.KeptFolder) {
			deleted[format.NumberOf(key)] = key
		}
	}
	whole := func(b *format.Backup) func(format.Header) bool {
		return func(h format.Header) bool {
			_, listed := b.Search(h.Number)
			return listed && b.Lacks(h) == 0
		}
	}
	for _, h := range m.promised() {
		_, listed := b.Search(h.Number)
		lost := m.key == format.PointKey(h.Number) && m.how != archives && readErrors[m.how] == nil
		if lost || !listed || !kept.Has(h.Number) && b.Lacks(h) > 0 {
			continue
		}
		for n := h.Needs; n <= h.Number; n++ {
			m.require(deleted[n] == "", "after point %d, expiry has deleted %s, which %+v needs", len(m.written), deleted[n], h)
		}
		if m.key == "" && kept.Has(h.Number) {
			m.requireOffered(after, h)
		}
	}
	if strings.HasPrefix(m.key, format.PointsFolder) {
		return
	}
	for _, points := range m.periods() {
		m.require(!slices.ContainsFunc(points, whole(b)) || slices.ContainsFunc(points, whole(after)),
			"after point %d, expiry has left no whole point in the period of %+v", len(m.written), points[0])
	}
}

// requireOffered checks that `list` and `verify` know a point, and that --at takes it.
func (m *badMonth) requireOffered(b *format.Backup, h format.Header) {
	m.require(must(b.Kept(m.Context())).Has(h.Number), "after point %d, %+v is not recorded as kept", len(m.written), h)
	c, err := b.Choose(m.Context(), h.Time, h.Kind)
	m.require(err == nil && c.Point.Number == h.Number, "after point %d, --at does not take %+v: %v", len(m.written), h, err)
}

// harm prefers the objects by which expiry decides.
func (m *badMonth) harm() {
	keys := m.store.keys()
	folder := []string{"", format.KeptFolder, format.SettingsFolder, format.PacksFolder}[m.random.IntN(4)]
	if some := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !strings.HasPrefix(key, folder) }); len(some) > 0 {
		keys = some
	}
	m.key = []string{keys[m.random.IntN(len(keys))], keys[len(keys)-1]}[m.random.IntN(2)]
	if promised := m.promised(); m.chance(3) {
		slices.SortFunc(promised, func(a, b format.Header) int { return a.Time.Compare(b.Time) })
		if key := format.PointKey(promised[m.random.IntN(len(promised))].Number); !m.store.written[key].IsZero() {
			m.key = key
		}
	}
	m.how = objectHarms[m.random.IntN(len(objectHarms))]
	m.store.spoil(m.Context(), m.key, m.how, m.random.IntN(1<<30)*m.random.IntN(2)) // 0 empties it
	m.tell("after point %d the store %s %s", len(m.written), m.how, m.key)
	if m.options.Prove == 0 { // only a reader finds a changed byte
		_, _ = Verify(m.Context(), m.service, VerifyOptions{ReadData: 1}) // the only point may be lost
	}
}

func (m *badMonth) drawThin() {
	m.options.Thin = format.Thin{Every: time.Duration(2+m.random.IntN(4)) * day, For: time.Duration(m.random.IntN(4)) * 6 * day}
	if m.options.Thin.For == 0 {
		m.options.Thin = NoThinning
	}
	m.tell("after point %d: %+v", len(m.written), m.options.Thin)
}

func (m *badMonth) play() {
	const points = 60
	m.drawThin()
	m.restart()
	for harmAt, changeAt := m.random.IntN(points*5/4), m.random.IntN(2*points); len(m.written) < points; {
		if len(m.written) == changeAt {
			m.drawThin()
			m.restart()
		}
		if m.chance(3) {
			m.kind = []format.Kind{format.Exact, format.Exact, format.Loose, format.Loose, format.Partial}[m.random.IntN(5)]
		}
		m.point()
		if len(m.written) == harmAt {
			m.harm()
		}
		m.expire()
		if m.key != "" && m.chance(4) {
			m.restart()
		} else if !strings.HasPrefix(m.key, format.SettingsFolder) && len(m.written) != changeAt+1 && m.chance(8) {
			m.restartBare()
		}
	}
	restored := m.outcomes(func(number int64) bool { return m.key == "" })
	for _, number := range slices.Sorted(maps.Keys(restored)) {
		m.require(restored[number].lacking == nil, "the kept point %d lacks %v", number, restored[number].lacking)
	}
}

// playUnread has a writer with --prove whose proofs never end, and `verify` never runs.
func (m *badMonth) playUnread() {
	m.options.Prove = DefaultProve
	m.play()
}

func inBadMonth(t *testing.T, seed uint64, play func(*badMonth)) {
	synctest.Test(t, func(t *testing.T) {
		m := &badMonth{badDay: badDay{T: t, random: rand.New(rand.NewPCG(seed, 67)), store: newBadStore(newMemory())}}
		m.tell("SEED=%d", seed)
		m.service = &client{badStore: m.store}
		m.options = Options{Store: m.service, Every: 8 * time.Hour, Keep: day, Renew: time.Duration(1+m.random.IntN(3)) * 15 * time.Hour}
		time.Sleep(time.Hour)
		m.source = &ticking{began: time.Now(), tick: m.options.Every}
		play(m)
	})
}

// A failure prints the SEED that plays its month first.
func TestExpiryLeavesEveryPromisedPointAsItWas(t *testing.T) {
	testrun.NeedsWhole(t)
	first := testrun.Seed(t)
	for n := range uint64(seeds(6, 200)) {
		t.Run(fmt.Sprint("SEED=", first+n), func(t *testing.T) { inBadMonth(t, first+n, (*badMonth).play) })
		t.Run(fmt.Sprint("unread,SEED=", first+n), func(t *testing.T) { inBadMonth(t, first+n, (*badMonth).playUnread) })
	}
}

// These seeds have a twin of lost settings, a point that a new writer cannot read, and a period without a successor.
func TestExpiryLeavesThePromisedPointsWithRareSeeds(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, seed := range []uint64{635532589, 635532775, 635532803} {
		inBadMonth(t, seed, (*badMonth).play)
	}
}

// With these seeds, only objects from before a period would go, and its point has damage that nothing has read.
func TestExpiryLeavesWhatTheWholePointsOfAPeriodNeedOfEarlierOnes(t *testing.T) {
	for _, seed := range []uint64{62644116, 1524712200} {
		inBadMonth(t, seed, (*badMonth).playUnread)
	}
}

func (m *badMonth) write(points int, kind format.Kind) {
	m.kind = kind
	for range points {
		m.point()
		m.expire()
	}
}

// Few seeds draw these.
func TestExpiryLeavesThePromisedPointsInRareMonths(t *testing.T) {
	thin := func(m *badMonth, period time.Duration) {
		m.options.Thin, m.options.Renew = format.Thin{Every: period, For: 30 * day}, 15*time.Hour
		m.restart()
	}
	for name, play := range map[string]func(*badMonth){
		"a period ends with loose points": func(m *badMonth) {
			thin(m, 5*day)
			for range 3 {
				m.write(1, format.Exact)
				m.write(int(time.Until(time.Now().Truncate(5*day).Add(5*day))/m.options.Every), format.Loose)
			}
			m.write(1, format.Exact)
		},
		"the period changes": func(m *badMonth) {
			thin(m, 3*day)
			m.write(45, format.Exact)
			thin(m, 4*day)
			m.write(2, format.Exact)
		},
		"the first point with --thin and a shorter --keep is lost": func(m *badMonth) {
			m.options.Keep = 10 * day
			m.restart()
			m.write(24, format.Exact)
			m.options.Keep = day
			thin(m, 2*day)
			m.point()
			m.store.spoil(m.Context(), format.PointKey(25), loses, 0)
			m.writer.upkeep(m.Context())
			m.require(must(format.Open(m.Context(), m.service)).Points[0].Number == 1, "points have expired that both runs keep")
		},
		"the newest exact point is archived": func(m *badMonth) {
			m.restart()
			m.write(8, format.Exact)
			m.write(8, format.Loose)
			m.key, m.how = format.PointKey(8), archives
			m.store.spoil(m.Context(), m.key, m.how, 0)
			m.write(1, format.Loose)
		},
	} {
		t.Run(name, func(t *testing.T) { inBadMonth(t, 1, play) })
	}
}

func TestNoHarmToThePointOfAPeriodLetsTheOthersExpireBeforeItsTimeEnds(t *testing.T) {
	testrun.NeedsWhole(t)
	for _, how := range objectHarms {
		for _, folder := range []string{format.PacksFolder, format.PointsFolder} {
			inBadMonth(t, 1, func(m *badMonth) {
				m.options.Thin, m.options.Renew = format.Thin{Every: 3 * day, For: 6 * day}, 15*time.Hour
				time.Sleep(time.Until(time.Now().Truncate(3 * day).Add(3*day + time.Hour)))
				m.restart()
				m.write(8, format.Exact)
				m.key, m.how = must(m.service.List(m.Context(), fmt.Sprintf("%s%020d", folder, 8)))[0].Key, how
				m.tell("the store %s %s", how, m.key)
				m.store.spoil(m.Context(), m.key, how, 100)
				m.restart()
				m.write(12, format.Exact)
				m.require(m.restorable(m.written[6]) || how == loses && folder == format.PointsFolder, "point 7 has expired")
				if how == archives {
					return
				}
				m.write(24, format.Exact)
				m.require(m.store.written[format.PointKey(7)].IsZero(), "point 7 never expires")
			})
		}
	}
}

package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/restore"
)

// badLife has several bad objects at a time, while the writer renews, heals, expires, thins and restarts, and topics idle and are
// created again.
type badLife struct {
	*badMonth
	objects *badObjects
	really  map[int64]outcome // of all kept points, after the last step
}

func newBadLife(m *badMonth) *badLife {
	m.key, m.source.changing = "several", true
	m.options.OnPoint = func(p Progress) { m.written = append(m.written[:p.Number-1], p.Header) }
	return &badLife{badMonth: m, objects: &badObjects{badDay: &m.badDay, harmed: map[string]harmedObject{}, unseen: map[string]bool{}}}
}

func (l *badLife) restoreAll() { l.really = l.outcomes(func(int64) bool { return true }) }

// step runs a part of the product. A point within its retention must afterwards give all that it gave before.
func (l *badLife) step(name string, run func()) {
	l.tell("%s", name)
	before := l.really
	run()
	l.restoreAll()
	for _, h := range l.promised() {
		was, now := before[h.Number], l.really[h.Number]
		if was.lacking != nil && time.Since(h.Time) > l.options.Keep && now.records == nil { // --thin may have chosen a whole point
			continue
		}
		for serial := range was.records {
			l.require(now.records[serial], "point %d has lost the record %x", h.Number, serial)
		}
		l.require(was.records == nil || len(now.lacking) <= len(was.lacking), "point %d lacked %v, and lacks %v",
			h.Number, was.lacking, now.lacking)
	}
}

func (l *badLife) writePoint() {
	w, ctx := l.writer, l.Context()
	time.Sleep(l.options.Every)
	w.follow(ctx, w.now())
	c, why := w.bestCut(ctx)
	l.require(c != nil, "no cut: %v", why)
	w.describeTopics(ctx, w.topicNames())
	succeeds(l, w.write(ctx, &cut{max(c.kind, l.kind), c.time, c.spans, c.groups}, nil))
	l.tell("%d is %s", w.last.Number, w.last.Kind)
}

// restartWriter forgets the lost points whose numbers the new writer uses again.
func (l *badLife) restartWriter() {
	l.restart()
	l.written = l.written[:l.writer.resumedAt]
	maps.DeleteFunc(l.objects.harmed, func(key string, _ harmedObject) bool {
		return strings.HasPrefix(key, format.PointsFolder) && format.NumberOf(key) > l.writer.resumedAt
	})
}

func (l *badLife) spoilSome() {
	for range 1 + l.random.IntN(3) {
		keys := l.store.keys()
		key := keys[l.random.IntN(len(keys))]
		if _, harmed := l.objects.harmed[key]; !harmed {
			l.objects.spoil(key, objectHarms[l.random.IntN(len(objectHarms))])
		}
	}
	l.restoreAll()
}

// mendSome mends one in so many objects. Those that expiry has deleted stay away.
func (l *badLife) mendSome(one int) {
	for _, key := range slices.Sorted(maps.Keys(l.objects.harmed)) {
		if _, exists := l.store.written[key]; !exists && l.objects.harmed[key].how != loses {
			delete(l.objects.harmed, key)
		} else if l.chance(one) {
			l.objects.mend(key)
		}
	}
	l.restoreAll()
}

// judgeReports compares `verify`, and then the plan and the test of `status`, with a restore of each kept point.
func (l *badLife) judgeReports() {
	l.tell("verify")
	v := must(Verify(l.Context(), l.service, VerifyOptions{ReadData: 1}))
	l.require(v.Points == len(l.really), "verify has checked %d of %d points", v.Points, len(l.really))
	for _, f := range v.Faults {
		l.judgeFault(f)
	}
	inv := must(takeInventory(l.Context(), l.service))
	var affected []string
	for number, o := range l.really {
		for _, topic := range o.lacking {
			names := func(f Fault) bool { return o.within(f.From, f.To) && slices.Contains(f.Topics(), topic) }
			l.require(slices.ContainsFunc(v.Faults, names), "point %d lacks %s, but verify: %v", number, topic, v.Faults)
		}
		if n := inv.newest; number == n.Number || number == n.LastLoose || number == n.LastExact {
			affected = append(affected, o.lacking...)
		}
		p := must(inv.Point(l.Context(), number))
		l.judgePlan(inv.Backup, p, o)
		faults := must(inv.assess(l.Context(), p)).faults
		l.require(o.lacking == nil || faults != nil, "point %d lacks %v, but passes the test of status", number, o.lacking)
		l.require(faults == nil || v.Faults != nil, "verify finds nothing, but status: %v", faults)
	}
	affected = slices.Compact(slices.Sorted(slices.Values(affected)))
	l.require(slices.Equal(v.Affected, affected), "the newest points lack %v, but verify names %v", affected, v.Affected)
	l.require(affected == nil && inv.unreadable == nil || !strings.Contains(fmt.Sprint(v.Advice()), "are whole"), "advice: %v", v.Advice())
}

// judgeFault demands that a restore lacks each topic of a fault, and one of them at each of its ends.
func (l *badLife) judgeFault(f Fault) {
	lacks := func(from, to time.Time, topics ...string) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(l.really)), func(o outcome) bool {
			return o.within(from, to) && slices.ContainsFunc(topics, func(topic string) bool { return slices.Contains(o.lacking, topic) })
		})
	}
	for _, topic := range f.Topics() {
		l.require(lacks(f.From, f.To, topic) && lacks(f.From, f.From, f.Topics()...) && lacks(f.To, f.To, f.Topics()...),
			"a restore gives more than verify says: %v", f)
	}
}

// judgePlan demands that a plan, which reads only the packs that a check names, has the holes of a reader of all bytes.
func (l *badLife) judgePlan(b *format.Backup, p *format.Point, o outcome) {
	g, err := restore.Read(l.Context(), b, p, restore.Request{}, nil)
	if err != nil {
		l.require(o.lacking != nil, "the plan refuses the whole point %d: %v", p.Number, err)
		return
	}
	must(g.View.Index.DropUndecided(l.Context()))
	missing, _ := g.Damage(func(string) bool { return true })
	l.require(slices.Equal(missing, o.missing), "point %d lacks %v, but its plan %v", p.Number, o.missing, missing)
}

func (l *badLife) upkeep() {
	if l.options.Prove > 0 {
		_ = l.writer.prove(l.Context()) // damage may prevent it
	}
	l.writer.upkeep(l.Context())
}

func (l *badLife) play() {
	l.options.Prove, l.options.Keep = time.Duration(l.random.IntN(2))*day, time.Duration(1+l.random.IntN(2))*day
	l.drawThin()
	l.restart()
	for range 5 {
		l.writePoint()
	}
	for range 25 {
		l.kind = []format.Kind{format.Exact, format.Exact, format.Loose, format.Partial}[l.random.IntN(4)]
		l.source.renewalBatches = []int64{0, 1, 1 << 20}[l.random.IntN(3)]
		l.step("a point", l.writePoint)
		for range 2 {
			switch l.random.IntN(8) {
			case 0:
				l.spoilSome()
			case 1:
				l.mendSome(2)
			case 2:
				l.step("a restart", l.restartWriter)
			case 3:
				l.step("expire", func() { _, _ = Expire(l.Context(), l.service, ExpireOptions{}) }) // it may refuse
			case 4, 5:
				l.step("upkeep", l.upkeep)
			default:
				l.judgeReports()
			}
		}
	}
	l.judgeHealing()
	l.mendSome(1)
	l.judgeReports()
	for _, h := range l.written {
		o, readable := l.really[h.Number]
		l.require(!l.withinKeep(h) || readable && o.lacking == nil, "mended, %d lacks %v", h.Number, o.lacking)
	}
}

// judgeHealing demands that after one `verify`, all new points are whole, also when the renewals have taken over.
func (l *badLife) judgeHealing() {
	l.kind, l.source.renewalBatches = format.Exact, 0
	l.step("a point", l.writePoint)
	l.judgeReports()
	l.step("upkeep", l.upkeep)
	for range 2 {
		l.step("a point", l.writePoint)
		l.source.renewalBatches = 1 << 20
		s := must(ReadStatus(l.Context(), l.service))
		lacking := l.really[s.Newest.Number].lacking
		l.require(s.Faults == nil && lacking == nil, "the healed backup lacks %v; status: %v", lacking, s.Faults)
	}
}

func TestReportsAgreeWithRestoresAndUpkeepLosesNoRecord(t *testing.T) {
	testrun.NeedsWhole(t)
	for seed := range uint64(seeds(4, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { inBadMonth(t, seed, func(m *badMonth) { newBadLife(m).play() }) })
	}
}

// renewing writes points until all copies have a renewal, which gets a batch in the last of them and then idles.
func renewing(m *badMonth) (_ *badLife, last int64) {
	l := newBadLife(m)
	l.options.Keep = 30 * day
	l.restart()
	for l.writePoint(); l.writer.topics["idle"].partitions[0].renewal == nil; {
		l.writePoint()
	}
	l.source.renewalBatches = 1
	l.writePoint()
	l.source.renewalBatches = 0
	return l, l.writer.last.Number
}

func TestOfTwoLostPointsVerifyNamesTheOneWithPiecesOfAnIdleRenewal(t *testing.T) {
	inBadMonth(t, 1, func(m *badMonth) {
		l, listing := renewing(m)
		for range 3 {
			l.writePoint()
		}
		l.source.renewalBatches = 1 << 20
		l.writePoint()
		l.objects.spoil(format.PointKey(listing), rots)
		l.objects.spoil(format.PointKey(listing+2), loses)
		faults := must(Verify(l.Context(), l.service, VerifyOptions{DryRun: true})).Faults
		same(l, []bool{slices.Contains(faults[0].Topics(), "idle"), slices.Contains(faults[1].Topics(), "idle")}, []bool{true, false})
	})
}

func TestADamagedRenewalNeverReplacesAWholeCopy(t *testing.T) {
	catchUp := func(l *badLife) {
		l.source.renewalBatches = 1 << 20
		l.writer.renew(l.Context())
		same(l, l.writer.harm(), nil)
		for range 2 {
			l.step("a point", l.writePoint)
			same(l, l.really[l.writer.last.Number].lacking, nil)
		}
	}
	for name, play := range map[string]func(*badLife){
		"a point comes first": (*badLife).judgeHealing,
		"it catches up before the next point": func(l *badLife) {
			l.judgeReports()
			l.upkeep()
			catchUp(l)
		},
		"verify may not write": func(l *badLife) {
			v := must(Verify(l.Context(), &client{badStore: l.store, readOnly: true}, VerifyOptions{ReadData: 1}))
			if _, topics, found := strings.Cut(strings.Join(v.Advice(), " "), "--renew-now "); found {
				l.options.RenewNow = []string{strings.TrimSuffix(topics, ".")}
				l.restartWriter()
			}
			l.tell("advice: %v", v.Advice())
			catchUp(l)
		},
		"a dry run": func(l *badLife) {
			v := must(Verify(l.Context(), l.service, VerifyOptions{ReadData: 1, DryRun: true}))
			says(l, v.Advice(), "without --dry-run, so that the backup copies idle anew")
		},
	} {
		t.Run(name, func(t *testing.T) { inBadMonth(t, 1, func(m *badMonth) { play(withDamagedRenewal(m)) }) })
	}
}

// A proof reads no renewal, so one with a changed byte can take over.
func TestTheOldCopyStaysUntilAProofHasReadItsSuccessor(t *testing.T) {
	inBadMonth(t, 1, func(m *badMonth) {
		l, ctx := withDamagedRenewal(m), m.Context()
		l.options.Keep, l.options.Prove, l.options.Renew = day, time.Hour, 30*day
		l.restartWriter()
		l.writePoint()
		succeeds(l, l.writer.prove(ctx))
		proved := l.writer.last.Header
		l.source.renewalBatches = 1 << 20
		for time.Since(proved.Time) < 3*day {
			l.writePoint()
			l.writer.upkeep(ctx)
		}
		same(l, l.restorable(l.writer.last.Header), false)
		_, err := Expire(ctx, l.service, ExpireOptions{})
		says(l, err, "lacks records of idle")
		same(l, l.restorable(proved), true)
		for time.Since(proved.Time) < 6*day {
			l.upkeep()
			l.writePoint()
		}
		same(l, l.restorable(l.writer.last.Header), true)
		same(l, l.restorable(proved), false) // it has expired
	})
}

func withDamagedRenewal(m *badMonth) *badLife {
	l, listing := renewing(m)
	pack := must(must(format.Open(l.Context(), l.service)).Point(l.Context(), listing)).Packs[0]
	i := slices.IndexFunc(pack.Pieces, func(p format.Piece) bool { return p.Copy == l.writer.topics["idle"].partitions[0].renewal.ID })
	l.store.spoil(l.Context(), pack.Key, flips, 8*int(pack.Pieces[i].Position))
	l.restoreAll()
	return l
}

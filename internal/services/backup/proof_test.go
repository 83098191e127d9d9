package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// proveIfAsked takes the place of keepProving.
func (m *badMonth) proveIfAsked() {
	select {
	case <-m.writer.proveNow:
		succeeds(m, m.writer.prove(m.Context()))
	default:
	}
}

func TestTheWriterKeepsAWholePointUntilALaterOneIsProved(t *testing.T) {
	for _, good := range []int{1, 9} { // before and after the first proof
		inBadMonth(t, 1, func(m *badMonth) {
			ctx := m.Context()
			m.options.Prove, m.options.Renew = DefaultProve, 15*time.Hour
			m.restart()
			goodPoints := func(n int) {
				for range n {
					m.point()
					m.writer.upkeep(ctx)
					m.proveIfAsked()
				}
			}
			goodPoints(good)
			for range 12 { // the store changes each new pack, and the proof is slow
				m.point()
				for _, o := range must(m.service.List(ctx, format.PackPrefix(m.writer.last.Number))) {
					m.store.spoil(ctx, o.Key, flips, 30)
				}
				m.writer.upkeep(ctx)
				m.require(slices.ContainsFunc(m.written, m.restorable), "no whole point is left after point %d", len(m.written))
			}
			says(m, must(Expire(ctx, m.service, ExpireOptions{awaitProof: true})).Spared, "has read no point after")
			goodPoints(12)
			m.require(!slices.ContainsFunc(m.written[:good], m.restorable), "the old points never expire")
		})
	}
}

func TestTheCommandKeepsAWholePointUnlessTheWriterDoesWithoutProofs(t *testing.T) {
	for prove, keeps := range map[time.Duration]bool{0: false, day: true, 7 * day: true, 8 * day: false} {
		inBadMonth(t, 1, func(m *badMonth) {
			ctx := m.Context()
			m.options.Prove, m.options.ProveGiven, m.options.Keep, m.options.Renew = prove, true, 7*day, 15*time.Hour
			m.restart()
			for range 9 {
				m.point()
			}
			objects := m.store.keys()
			planned := must(Expire(ctx, m.service, ExpireOptions{Keep: day, Plan: true}))
			m.require(slices.Equal(objects, m.store.keys()), "the plan has changed the store")
			expired := must(Expire(ctx, m.service, ExpireOptions{Keep: day}))
			m.require(expired.Points > 0 && expired.Points == planned.Points, "before the first proof: %+v, planned %+v", expired, planned)
			for range 9 {
				m.point()
				for _, o := range must(m.service.List(ctx, format.PackPrefix(m.writer.last.Number))) {
					m.store.spoil(ctx, o.Key, flips, 30)
				}
			}
			for _, plan := range []bool{true, false} {
				_, err := Expire(ctx, m.service, ExpireOptions{Keep: day, Plan: plan})
				m.require((err != nil) == keeps, "--prove %v, plan %v: %v", prove, plan, err)
			}
			same(m, slices.ContainsFunc(m.written, m.restorable), keeps)
			same(m, len(must(ReadStatus(ctx, m.service)).Faults) > 0, keeps)
		})
	}
}

func TestASingleRunProvesAndHeals(t *testing.T) {
	for _, prove := range []time.Duration{0, time.Hour, DefaultProve} {
		inBadMonth(t, 1, func(m *badMonth) {
			ctx := m.Context()
			m.options.Prove, m.options.ProveGiven, m.options.Renew = prove, true, DefaultRenew
			m.restart()
			m.write(5, format.Exact)
			m.store.spoil(ctx, must(m.service.List(ctx, format.PacksFolder))[0].Key, flips, 30)
			m.restart()
			succeeds(m, m.writer.once(ctx))
			due := prove == time.Hour
			m.require(m.restorable(m.writer.last.Header) == due, "with --prove %v, the last point is whole: %v", prove, !due)
		})
	}
}

func TestTheProofOfAnOldPointDoesNotPutOffThatOfTheNewest(t *testing.T) {
	inBadMonth(t, 1, func(m *badMonth) {
		ctx := m.Context()
		m.options.Prove, m.options.Keep = day, DefaultKeep
		m.restart()
		m.write(6, format.Exact)
		must(m.service.Put(ctx, must(must(format.Open(ctx, m.service)).Point(ctx, 1)).Proof().Key(), nil)) // as thinning does
		m.writer.upkeep(ctx)
		m.proveIfAsked()
		same(m, must(takeInventory(ctx, m.service)).proof.Point, 6)
	})
}

// loseProvedEnd writes points, proves the last one, and loses some from the end while no writer runs.
func (m *badMonth) loseProvedEnd(points, lost int) {
	m.options.Prove, m.options.Renew = DefaultProve, time.Hour
	m.restart()
	for range points {
		m.point()
	}
	succeeds(m, m.writer.prove(m.Context()))
	for _, h := range m.written[points-lost:] {
		m.store.spoil(m.Context(), format.PointKey(h.Number), loses, 0)
	}
	m.written = m.written[:points-lost]
}

func TestTheProofOfALostPointCountsForNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		lost int
		o    ExpireOptions
	}{
		"run, one point":      {1, ExpireOptions{awaitProof: true}},
		"run, many points":    {8, ExpireOptions{awaitProof: true}},
		"expire, one point":   {1, ExpireOptions{}},
		"expire, many points": {8, ExpireOptions{}},
	} {
		t.Run(name, func(t *testing.T) {
			inBadMonth(t, 1, func(m *badMonth) {
				ctx := m.Context()
				m.loseProvedEnd(12, c.lost)
				m.restart()
				for range 10 { // the store changes each new pack
					m.point()
					for _, o := range must(m.service.List(ctx, format.PackPrefix(m.writer.last.Number))) {
						m.store.spoil(ctx, o.Key, flips, 30)
					}
					_, err := Expire(ctx, m.service, c.o)
					m.require(slices.ContainsFunc(m.written, m.restorable), "no whole point after %d: %v", len(m.written), err)
				}
				m.require(must(ReadStatus(ctx, m.service)).Proved.IsZero(), "status shows the proof of the lost point")
				for range 12 {
					m.point()
					m.writer.upkeep(ctx)
					m.proveIfAsked()
				}
				m.require(!m.restorable(m.written[0]), "the old points never expire")
			})
		})
	}
}

func TestThinningReadsThePointThatHasTheNumberOfALostProvedOne(t *testing.T) {
	inBadMonth(t, 1, func(m *badMonth) {
		ctx := m.Context()
		m.loseProvedEnd(6, 1)
		m.restart()
		m.point()
		for _, o := range must(m.service.List(ctx, format.PackPrefix(6))) {
			m.store.spoil(ctx, o.Key, flips, 30)
		}
		doubt := must(must(takeInventory(ctx, m.service)).checkRecords(ctx, 6, ExpireOptions{}))
		m.require(doubt != nil, "the damaged point counts as whole")
	})
}

func TestVerifyFindsALostLastPointByItsCheck(t *testing.T) {
	inBadMonth(t, 1, func(m *badMonth) {
		m.loseProvedEnd(6, 1)
		faults := must(Verify(m.Context(), m.service, VerifyOptions{})).Faults
		m.require(len(faults) == 1, "faults: %v", faults)
		says(m, []string{faults[0].Problem}, "lacks the points 6 to 6")
	})
}

func TestACopyWithNewTimesHasTheSameProofs(t *testing.T) {
	for name, order := range map[string]func(*badMonth, []string){
		"checks first": func(*badMonth, []string) {},
		"checks last":  func(_ *badMonth, keys []string) { slices.Reverse(keys) },
		"shuffled": func(m *badMonth, keys []string) {
			m.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBadMonth(t, 1, func(m *badMonth) {
				ctx := m.Context()
				m.loseProvedEnd(6, 1)
				same(m, must(must(takeInventory(ctx, m.service)).checkRecords(ctx, 3, ExpireOptions{})), nil)
				m.restart()
				m.point()
				for _, o := range must(m.service.List(ctx, format.PackPrefix(6))) {
					m.store.spoil(ctx, o.Key, flips, 30)
				}
				for _, pause := range []time.Duration{0, time.Second, time.Hour, day} {
					copied, keys := &client{badStore: newBadStore(newMemory())}, m.store.keys()
					order(m, keys)
					for _, key := range keys {
						time.Sleep(pause)
						must(copied.Put(ctx, key, must(m.service.Get(ctx, store.Ref{Key: key}, 0, 1<<20))))
					}
					inv := must(takeInventory(ctx, copied))
					same(m, inv.proof.Point, 3)
					m.require(must(inv.checkRecords(ctx, 6, ExpireOptions{})) != nil, "the damaged point counts as whole")
				}
			})
		})
	}
}

func TestAPointWithTheNumberAndTheTimeOfALostOneGetsItsOwnProof(t *testing.T) {
	inBadMonth(t, 1, func(m *badMonth) {
		ctx := m.Context()
		m.loseProvedEnd(6, 1)
		lost := m.writer.last.Time
		m.restart()
		m.writer.follow(ctx, m.writer.now())
		c, _ := m.writer.bestCut(ctx)
		succeeds(m, m.writer.write(ctx, &cut{c.kind, lost, c.spans, c.groups}, nil))
		same(m, m.writer.last.Time, lost)
		same(m, must(takeInventory(ctx, m.service)).proof.Point, 0)
		succeeds(m, m.writer.prove(ctx))
		same(m, must(takeInventory(ctx, m.service)).proof.Point, 6)
	})
}

func TestTheDamageOfALostPointStopsNoRestoreAndVerifyWithdrawsIt(t *testing.T) {
	inBadMonth(t, 1, func(m *badMonth) {
		ctx := m.Context()
		m.loseProvedEnd(6, 1)
		must(m.service.Put(ctx, format.Check{Point: 6}.Key(), nil))
		m.restart()
		m.point()
		says(m, must(ReadStatus(ctx, m.service)).Faults, "damaged records")
		m.require(m.restorable(m.writer.last.Header), "the new point cannot be restored")
		same(m, len(must(Verify(ctx, m.service, VerifyOptions{})).Faults), 0)
		same(m, len(must(ReadStatus(ctx, m.service)).Faults), 0)
	})
}

package tiers

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A leader that has missed the last move of the start finds the last segment gone, and its predecessor's start then looks like one that
// retention has left. The other segments must stay when a new replica with that start leads. The seeds seldom tell this story.
func TestALostSegmentBeforeAFollowersStartDeletesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{Options: Options{Wait: synctest.Wait}, dice: rand.New(rand.NewPCG(1, 1)), begun: time.Now(), epoch: -1, tiered: true}
		w.store.init(w)
		w.store.fails, w.store.loses, w.store.mislists = false, true, false
		w.ledger.decided = map[int32]int64{}
		a, b := newNode(w, 1), newNode(w, 2)
		w.nodes = []*node{a, b}
		lead := func(n *node) {
			a.resign()
			b.resign()
			w.elect(n)
			w.work(10_000)
		}
		copySome := func() int64 {
			w.produce()
			for _, n := range w.nodes {
				w.must(n.log.Roll(time.Now()))
				n.flush()
			}
			a.round()
			w.work(10_000)
			w.must(a.log.AdvanceStart(a.lead.Retainable()))
			return a.log.StartOffset()
		}
		lead(a)
		w.must(b.log.AdvanceStart(copySome()))
		start := copySome()
		for key, o := range w.store.objects {
			if len(o.records) > 0 && o.records[len(o.records)-1].offset == start-1 {
				for _, lost := range []string{key, strings.TrimSuffix(key, ".log") + ".index"} {
					w.store.missing[lost] = w.store.objects[lost]
					delete(w.store.objects, lost)
				}
			}
		}
		b.config.CopyDisabled = true // or it leads for too short a time to copy the segment again
		lead(b)
		a.untiered(a.log.DropFalsePast) // a new replica knows no earlier epochs
		lead(a)
		w.consume()
		if w.failure != nil {
			t.Error(w.failure)
		}
		a.resign()
		w.store.close()
		a.close()
		b.close()
	})
}

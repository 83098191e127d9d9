package classic

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/embedded"
)

// TestARosterKnowsWhatALookWouldTell compares what is kept of a large group with what looking through its members tells.
func TestARosterKnowsWhatALookWouldTell(t *testing.T) {
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 1))
		g := New(&Env{Timers: &coordinator.Timers{}}, "g", time.Time{})
		protocols := func() (list []embedded.Protocol) {
			for _, name := range []string{"range", "sticky", "roundrobin"} {
				if name == "range" || r.IntN(20) > 0 {
					list = append(list, embedded.Protocol{Name: name})
				}
			}
			return list
		}
		join, large := func(*wire.JoinGroupResponse, error) {}, 0
		for step := range 1000 {
			var m *member
			if len(g.members) > 0 {
				m = g.members[r.IntN(len(g.members))]
			}
			id := fmt.Sprint("m", step)
			switch n := r.IntN(100); {
			case m == nil || n < 40+20*(step/250%2): // it grows and shrinks
				m = &member{id: id, protocols: protocols()}
				if r.IntN(3) == 0 {
					m.instance = &id
				}
				if r.IntN(2) == 0 {
					g.parks(m, join)
				}
				g.add(m, "consumer")
			case n < 70:
				g.remove(m)
			case n < 80:
				g.rename(m, id)
			case n < 90:
				g.setProtocols(m, protocols())
			default:
				g.parks(m, []func(*wire.JoinGroupResponse, error){nil, join}[r.IntN(2)])
			}
			if g.roster == nil {
				continue
			}
			large++
			some := protocols()
			got := fmt.Sprint(g.joining(), g.common(some), g.find(m.id) != nil, m.instance != nil && g.static(*m.instance) != nil)
			kept := g.roster
			g.roster = nil
			want := fmt.Sprint(g.joining(), g.common(some), g.find(m.id) != nil, m.instance != nil && g.static(*m.instance) != nil)
			g.roster = kept
			if got != want || len(kept.byID) != len(g.members) {
				t.Fatalf("seed %d, step %d: %s, and %d by id; want %s, and %d", seed, step, got, len(kept.byID), want, len(g.members))
			}
		}
		if large < 100 {
			t.Errorf("seed %d: the group was large %d times", seed, large)
		}
	}
}

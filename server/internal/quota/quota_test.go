package quota

import (
	"fmt"
	"math"
	"testing"
	"time"
)

func is(s string) *string { return &s }

// The strongest limit that is set holds, in Kafka's order.
func TestPrecedence(t *testing.T) {
	entities := []Who{{is("alice"), is("app")}, {is("alice"), is("")}, {is("alice"), nil}, {is(""), is("app")}, {is(""), is("")}, {is(""), nil}, {nil, is("app")}, {nil, is("")}}
	for first := range entities {
		var limits []Limit
		for i, who := range entities[first:] {
			limits = append(limits, Limit{Who: who, Kind: Produce, Value: float64(first + i + 1)})
		}
		r := New()
		r.Set(limits)
		if limit, _, found := r.find(Produce, "alice", "app"); !found || limit != float64(first+1) {
			t.Errorf("with the limits from %d on, %v holds", first+1, limit)
		}
		if _, _, found := r.find(Fetch, "alice", "app"); found {
			t.Error("a limit of producers holds for consumers")
		}
	}
	r := New()
	r.Set([]Limit{{Who: Who{is("alice"), nil}, Kind: Produce, Value: 1}})
	if _, _, found := r.find(Produce, "bob", "app"); found {
		t.Error("a limit for one user holds for another")
	}
}

// Clients that share a limit share its account: those of a user, or each client id of a user.
func TestAccounts(t *testing.T) {
	now := time.Now()
	for _, test := range []struct {
		who                Who
		sameUser, sameName bool // whether another client id of the user, and the client id of another user, have to wait too
	}{{Who{is(""), nil}, true, false}, {Who{nil, is("")}, false, true}, {Who{is(""), is("")}, false, false}} {
		r := New()
		r.Set([]Limit{{Who: test.who, Kind: Fetch, Value: 100}})
		if wait := r.Spend(Fetch, "alice", "app", 600, now); wait != 5*time.Second {
			t.Errorf("600 at 100 a second cost %s", wait)
		}
		if waits := r.Spend(Fetch, "alice", "other", 1, now) > 0; waits != test.sameUser {
			t.Errorf("another client of the user waits: %v", waits)
		}
		if waits := r.Spend(Fetch, "bob", "app", 1, now) > 0; waits != test.sameName {
			t.Errorf("another user's client waits: %v", waits)
		}
	}
}

// Whatever the size of requests and however many connections there are, half a minute brings the limit to 4 %.
func TestLimitsHold(t *testing.T) {
	for _, size := range []float64{100, 5000, 50000} {
		for _, connections := range []int{1, 7} {
			t.Run(fmt.Sprint(size, " by ", connections), func(t *testing.T) {
				const limit = 50000
				r := New()
				r.Set([]Limit{{Who: Who{is("alice"), nil}, Kind: Produce, Value: limit}})
				begun, sent := time.Now(), 0.0
				next := make([]time.Time, connections)
				for i := range next {
					next[i] = begun
				}
				for {
					who := 0
					for i := range next {
						if next[i].Before(next[who]) {
							who = i
						}
					}
					if next[who].Sub(begun) >= 30*time.Second {
						break
					}
					sent += size
					next[who] = next[who].Add(time.Millisecond + r.Spend(Produce, "alice", "app", size, next[who]))
				}
				if rate := sent / 30; math.Abs(rate/limit-1) > 0.04+size*float64(connections)/limit/30 {
					t.Errorf("%.0f a second, where %d are allowed", rate, limit)
				}
			})
		}
	}
}

func TestTakeRefusesWhatComesInDebt(t *testing.T) {
	now := time.Now()
	r := New()
	r.Set([]Limit{{Who: Who{is("alice"), nil}, Kind: Mutations, Value: 2}})
	if wait := r.Take(Mutations, "alice", "", 24, now); wait != 0 {
		t.Errorf("the first 24 wait for %s", wait)
	}
	if wait := r.Take(Mutations, "alice", "", 1, now); wait != 2*time.Second { // 20 were saved
		t.Errorf("with 4 too many at 2 a second the next waits for %s", wait)
	}
	if wait := r.Take(Mutations, "alice", "", 1, now.Add(2*time.Second)); wait != 0 {
		t.Errorf("when that is paid it waits for %s", wait)
	}
	r.Set([]Limit{{Who: Who{is("bob"), nil}, Kind: Produce, Value: 0}})
	if wait := r.Spend(Produce, "bob", "", 1, now); wait < time.Minute {
		t.Errorf("a limit of 0 has a client wait for %s", wait)
	}
	r.Set(nil)
	if r.Spend(Produce, "bob", "", 1, now) != 0 || r.Limits(Produce) {
		t.Error("a limit that is gone holds")
	}
}

func TestAccountsAreForgotten(t *testing.T) {
	r := New()
	r.Set([]Limit{{Who: Who{is(""), nil}, Kind: Produce, Value: 1000}})
	for i := range 5000 {
		r.Spend(Produce, fmt.Sprint(i), "", 1, time.Now().Add(time.Duration(i)*time.Second))
	}
	if len(r.accounts) > 1100 {
		t.Errorf("%d accounts are kept", len(r.accounts))
	}
}

func BenchmarkWithoutLimits(b *testing.B) {
	r := New()
	for b.Loop() {
		r.Spend(Produce, "alice", "app", 1, epoch)
	}
}

func TestEveryDebtEnds(t *testing.T) {
	for kind := range kinds {
		r, now := New(), time.Now()
		set := func(value float64) { r.Set([]Limit{{Who: Who{User: is("")}, IP: is(""), Kind: kind, Value: value}}) }
		waits := func(user string, after time.Duration) bool { return r.Spend(kind, user, "", 0, now.Add(after)) > 0 }
		set(1)
		for range 10 {
			r.Spend(kind, "alice", "", 1e6, now)
			r.Spend(kind, "bob", "", 1e6, now)
		}
		set(1)
		if !waits("alice", owed[kind]-time.Second) || waits("alice", owed[kind]) {
			t.Errorf("%s: a large debt does not last for %v", Names[kind], owed[kind])
		}
		set(1e9)
		if waits("bob", time.Second) {
			t.Errorf("%s: a debt outlasts its limit", Names[kind])
		}
	}
}

package tasks

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

// randomSpec makes an application: members of several processes, and what they have by accident.
func randomSpec(r *rand.Rand) *Spec {
	s := &Spec{Standbys: r.IntN(3)}
	var all []ID
	for i := range 1 + r.IntN(4) {
		t := Subtopology{ID: fmt.Sprint(i), Tasks: int32(1 + r.IntN(9)), Stateful: r.IntN(2) == 0}
		s.Subtopologies = append(s.Subtopologies, t)
		for p := range t.Tasks + 1 { // members may have tasks that are no more
			all = append(all, ID{t.ID, p})
		}
	}
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for i := range 1 + r.IntN(9) {
		m := Member{ID: fmt.Sprintf("m%d", i), Process: fmt.Sprint("p", r.IntN(5)), Offsets: map[ID]int64{}}
		n := r.IntN(len(all) + 1)
		m.Has.Active, all = NewSet(slices.Clone(all[:n])), all[n:]
		for _, t := range s.Subtopologies {
			for p := range t.Tasks {
				switch r.IntN(8) {
				case 0:
					m.Has.Standby = append(m.Has.Standby, ID{t.ID, p})
				case 1:
					m.Offsets[ID{t.ID, p}] = r.Int64N(100)
				}
			}
		}
		s.Members = append(s.Members, m)
	}
	return s
}

// check reports what is wrong with an assignment.
func check(s *Spec, got map[string]Assignment) error {
	runs, copies := map[ID]string{}, map[ID]map[string]bool{}
	least, greatest := 1<<30, 0
	for _, m := range s.Members {
		a := got[m.ID]
		least, greatest = min(least, len(a.Active)), max(greatest, len(a.Active))
		for _, t := range a.Active {
			if other, twice := runs[t]; twice {
				return fmt.Errorf("%v runs in %s and in %s", t, other, m.Process)
			}
			runs[t] = m.Process
		}
	}
	if greatest-least > 1 {
		return fmt.Errorf("members run from %d to %d tasks", least, greatest)
	}
	processes := map[string]bool{}
	for _, m := range s.Members {
		processes[m.Process] = true
		for _, t := range got[m.ID].Standby {
			if runs[t] == m.Process || copies[t][m.Process] {
				return fmt.Errorf("the process %s has %v twice", m.Process, t)
			}
			if copies[t] == nil {
				copies[t] = map[string]bool{}
			}
			copies[t][m.Process] = true
		}
	}
	for _, of := range s.Subtopologies {
		for p := range of.Tasks {
			t, want := ID{of.ID, p}, 0
			if of.Stateful {
				want = min(s.Standbys, len(processes)-1)
			}
			if runs[t] == "" || len(copies[t]) != want {
				return fmt.Errorf("%v runs in %q, with %d copies instead of %d", t, runs[t], len(copies[t]), want)
			}
			delete(runs, t)
		}
	}
	if len(runs) > 0 {
		return fmt.Errorf("%v do not exist", slices.Collect(maps.Keys(runs)))
	}
	return nil
}

func TestStickyShares(t *testing.T) {
	for seed := range uint64(3000) {
		s := randomSpec(rand.New(rand.NewPCG(seed, 1)))
		got := Sticky(s)
		if err := check(s, got); err != nil {
			t.Fatalf("seed %d: %v\n%+v\n%+v", seed, err, s, got)
		}
		if again := Sticky(s); !reflect.DeepEqual(got, again) {
			t.Fatalf("seed %d: two assignments differ", seed)
		}
		for i := range s.Members { // once all have what they are to have, it stays so
			s.Members[i].Has, s.Members[i].Offsets = got[s.Members[i].ID], nil
		}
		for id, a := range Sticky(s) {
			if !slices.Equal(a.Active, got[id].Active) {
				t.Fatalf("seed %d: %s runs %v, and later %v", seed, id, got[id].Active, a.Active)
			}
		}
	}
}

// A task goes to the member that has its state when the one that ran it is gone, and the best copy counts.
func TestStickyMovesTasksToTheirState(t *testing.T) {
	task := ID{"0", 0}
	s := &Spec{Subtopologies: []Subtopology{{"0", 1, true}}, Members: []Member{
		{ID: "a", Process: "a"}, {ID: "b", Process: "b", Offsets: map[ID]int64{task: 5}}, {ID: "c", Process: "c", Offsets: map[ID]int64{task: 9}},
	}}
	if got := Sticky(s); !got["c"].Active.Has(task) {
		t.Errorf("%+v", got)
	}
	s.Members[0].Has.Standby = Set{task}
	if got := Sticky(s); !got["a"].Active.Has(task) {
		t.Errorf("%+v", got)
	}
}

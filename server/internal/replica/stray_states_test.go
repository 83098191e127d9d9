package replica

import (
	"path"
	"strings"
	"testing"
	"time"
)

func TestAStrayLogIsAStandbyUntilItsReplicaIsInSync(t *testing.T) {
	inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
		s.diverge()
		n := s.nodes[1]
		name := n.m.dirs[0].strayLogs()[0].Directory
		state := func() StrayState {
			states, err := ReadStrayStates(n.fs, "d1")
			if err != nil {
				t.Fatal(err)
			}
			return states[name]
		}
		check(t, "during the re-replication", state(), StrayStandby)
		s.reach[1].Store(1 << 60)
		time.Sleep(2 * strayCheckInterval)
		check(t, "in sync", state(), StrayTemporary)

		if err := n.fs.RemoveAll(path.Join("d1", name)); err != nil { // as `log strays --delete` does
			t.Fatal(err)
		}
		before := len(n.logs.String())
		time.Sleep(2 * strayCheckInterval)
		check(t, "warnings after the deletion", strings.Contains(n.logs.String()[before:], "WARN"), false)
		check(t, "the replica", s.has(1, "other"), true)
	})
}

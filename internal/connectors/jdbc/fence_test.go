package jdbc

import (
	"strings"
	"testing"
	"time"
)

// Each step lists the open transactions, and after the arrow those that block the fence. r is a reader, w a writer, p is prepared.
func TestFence(t *testing.T) {
	for name, steps := range map[string][]string{
		"an idle database":                      {" -> "},
		"readers don't count":                   {"r1 -> "},
		"later writers don't count":             {"w1 w2 -> w1 w2", "w2 w3 -> w2", "w3 w4 -> "},
		"a writer that releases its lock":       {"w1 -> w1", "r1 -> r1", " -> "},
		"a reader that writes later":            {"w1 r2 -> w1", "w2 -> "},
		"a writer that is prepared":             {"w1 -> w1", "w1 p7 -> w1", "p7 -> p7", "p7 p8 -> p7", "p8 -> "},
		"a transaction that was prepared first": {"p7 -> p7", "p8 -> "},
	} {
		f := newFence(position{}, time.Time{})
		for _, step := range steps {
			list, want, _ := strings.Cut(step, " -> ")
			var open []transaction
			for _, name := range strings.Fields(list) {
				open = append(open, transaction{ID: name[1:], Owner: name, Successor: name[0] == 'p', Relevant: name[0] != 'r'})
			}
			var got []string
			for _, blocker := range f.blockers(open) {
				got = append(got, blocker.Owner)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s, at %q: %v block", name, step, got)
			}
		}
	}
}

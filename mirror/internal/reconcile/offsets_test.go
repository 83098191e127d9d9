package reconcile

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// A history is a list of events: "A=5" is a client's commit, with -1 for a deletion, and "A>B" a round of a flow. "A!B" is a round that
// crashes after its intent, "A+" gives the group members, "A-" stops them, and "A?" loses a cluster's entry.
func TestHistoriesOfOffsets(t *testing.T) {
	for name, c := range map[string]struct{ events, want string }{
		"an echo does not undo a reset":          {"A=100 A>B A=0 B>A A>B B>A", "0 0 -1"},
		"nor does an older commit of a consumer": {"B=100 B>A A=0 B>A A>B B>A", "0 100 -1"},
		"a replay overtakes that commit":         {"B=100 B>A A=0 A>B A=120 A>B", "120 120 -1"},
		"a reset travels around a ring":          {"A=100 A>B B>C A=0 C>A A>B C>A B>C C>A", "0 0 0"},
		"a deleted group stays deleted":          {"A=100 A>B A=-1 B>A A>B B>A", "-1 100 -1"},
		"and starts again":                       {"A=100 A>B A=-1 B>A A=10 B>A A>B", "10 10 -1"},
		"a reset between two commits":            {"A=50 A>B A=100 A>B A=70 B>A A>B", "70 70 -1"},
		"a lost region returns after a reset":    {"A=90 A>B A=100 B=0 A>B A>B", "100 0 -1"},
		"a standby's reset spares the primary":   {"A=100 A>B B=0 B>A A>B", "100 0 -1"},
		"whose next progress wins":               {"A=100 A>B B=0 A>B A=110 A>B", "110 110 -1"},
		"two resets both stand":                  {"A=100 A>B A=10 B=20 A>B B>A A>B B>A", "10 20 -1"},
		"a crashed commit is repeated":           {"A=100 A>B A=0 A!B B>A A>B", "0 0 -1"},
		"an expired copy is restored":            {"A=100 A>B B=-1 A>B", "100 100 -1"},
		"so is the offset of a running group":    {"A=100 A>B B+ A=-1 B>A", "100 100 -1"},
		"after an upgrade nothing rewinds":       {"A=100 B=100 A>B A=0 B>A A>B", "0 100 -1"},
		"a lost entry rejoins the epoch":         {"A=100 A>B A=0 A>B A? A>B A=30 A>B", "30 30 -1"},

		"a region's own group stays":             {"B=100 A=900 A>B B>A", "900 100 -1"},
		"also after it was level":                {"B=100 A=100 A>B B>A A=900 A>B", "900 100 -1"},
		"and after the other's reset":            {"B=100 A=900 A>B A=500 A>B A=950 A>B", "950 100 -1"},
		"a group fails over and back":            {"A=100 A>B B+ B=200 B>A B- A+ A=300 A>B", "300 300 -1"},
		"also around a ring":                     {"A=100 A>B B>C C=200 C>A A=300 A>B B>C", "300 300 300"},
		"members that run at once split it":      {"A+ A=100 A>B B+ B=110 A>B A=200 B=120 A>B B- A=900 A>B", "900 120 -1"},
		"the members of a crashed region do not": {"A+ A=100 A>B A=105 B+ B=110 B>A B=120 B>A B=130 A>B A- B>A", "130 130 -1"},
		"a third region follows after a split":   {"A+ A=100 A>B A>C B+ A>B A=200 B=120 A>B A=900 A>C", "900 120 900"},
		"and takes the lower of two groups":      {"A=900 B=100 A>C B>C A>C B=150 B>C A>C", "900 150 150"},
		"a recreated group is another one":       {"A=100 A>B B=110 A=-1 B>A A=500 A>B", "500 110 -1"},
	} {
		w := newOffsetWorld(3)
		for event := range strings.FieldsSeq(c.events) {
			region := int(event[0] - 'A')
			switch event[1] {
			case '=':
				w.values[region].At, _ = strconv.ParseInt(event[2:], 10, 64)
			case '+':
				w.values[region].Members = true
			case '-':
				w.values[region].Members = false
			case '?':
				w.entries[region] = cell[Offset]{}
			default:
				for i, step := range w.round(region, int(event[2]-'A'), 0) {
					if event[1] == '!' && i == writeStep || !step() {
						break
					}
				}
			}
		}
		if got := fmt.Sprint(w.values[0].At, w.values[1].At, w.values[2].At); got != c.want {
			t.Errorf("%s: %s ends with %s, want %s", name, c.events, got, c.want)
		}
	}
}

func TestARefilledClusterGetsItsOwnOffsetBackInSteps(t *testing.T) {
	entry := Offset{}.Observe(Committed{Cluster: "A", TopicID: "new", At: NoOffset}, Epoch{})
	for _, at := range []int64{0, 5, 9} {
		offer := Offer{Stamp: Stamp{Home: "A"}, At: at, Resume: at}
		if move := entry.Decide(offer); move != Forward {
			t.Fatalf("the offer of %d gets the move %d", at, move)
		}
		entry = entry.Plan(offer, Claim{By: "B->A"}).Observe(Committed{Cluster: "A", TopicID: "new", At: at}, Epoch{})
	}
}

func TestTheKinshipOfOffsetsThatAnEarlierReleaseHasRecorded(t *testing.T) {
	observed := func(cluster, home string, at int64) Offset {
		return Offset{Stamp: Stamp{Home: home}, Cluster: cluster, At: 5}.Observe(Committed{Cluster: cluster, At: at}, Epoch{})
	}
	source := observed("A", "A", 9).Stamp
	for name, c := range map[string]struct {
		target Offset
		want   Kinship
	}{
		"clients have committed both":                   {observed("B", "B", 7), Unrecorded},
		"the target's is mirrored":                      {observed("B", "A", 5), NoEvidence},
		"clients have continued from that since":        {observed("B", "A", 7), Descended},
		"the target's group has begun on its own since": {Offset{}.Observe(Committed{Cluster: "B", At: 7}, Epoch{}), Unrelated},
	} {
		if got := c.target.Kinship(source); got != c.want {
			t.Errorf("%s: the kinship is %d, want %d", name, got, c.want)
		}
	}
}

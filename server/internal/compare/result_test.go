package compare

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

const noResult = "; left out -1: no attempt came to a result: "

// summary puts the verdict, the differences and the omissions of a result into one line.
func summary(result *verifyproto.Result) string {
	parts := []string{string(result.Outcome)}
	for _, d := range result.Differences {
		parts = append(parts, fmt.Sprintf("node %d %s", d.Node, d.Text))
	}
	for _, o := range result.LeftOut {
		parts = append(parts, fmt.Sprintf("left out %d: %s", o.Node, o.Text))
	}
	return strings.Join(parts, "; ")
}

// scenarios change three equal replicas, and give the summary of their comparison.
type scenarios map[string]struct {
	prepare func(*scripted)
	want    string
}

func (all scenarios) check(t *testing.T, request verifyproto.CompareRequest) {
	t.Helper()
	for name, scenario := range all {
		c := &scripted{histories: alike(0, 0, 0)}
		scenario.prepare(c)
		result, err := Partition(t.Context(), c, request)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := summary(result); got != scenario.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, scenario.want)
		}
	}
}

func TestADifferenceIsDescribedAgainstTheMajority(t *testing.T) {
	open := []verifyproto.Transaction{{Producer: 7, First: 5}}
	scenarios{
		"two of five differ in two ways": {func(c *scripted) {
			c.histories = alike(0, 0, 0, 0, 0)
			delete(c.replicas[0].log, 5)
			c.replicas[1].log[5] = written{}
		}, "differs; node 0 lacks the batch at offset 5; node 1 has another batch at offset 5"},
		"a compacted record": {func(c *scripted) {
			c.replicas[0].intact, c.replicas[1].log[0] = 8, written{value: 2}
		}, "differs; node 1 has another record at offset 0"},
		"a follower stays behind": {func(c *scripted) {
			c.onState = func(node int32, s *verifyproto.State) {
				if node == 1 {
					s.End = 9
				}
			}
		}, "differs; node 1 counts as in sync, and lacks the committed offsets 9 to 11"},
		"one has a transaction open": {func(c *scripted) {
			c.replicas[1].open = open
		}, "differs; node 1 has the transaction of producer 7 from offset 5 open, which another replica has ended"},
		"one has ended it": {func(c *scripted) {
			c.replicas[0].open, c.replicas[2].open = open, open
		}, "differs; node 1 has ended the transaction of producer 7 from offset 5, which another replica has open"},
		"a gap that loses no key": {func(c *scripted) {
			c.compacted = true
			delete(c.replicas[1].log, 2)
		}, "incomplete; left out 1: it lacks records from offset 2 on that no cleaner is known to have removed; the last value of each key is there"},
	}.check(t, verifyproto.CompareRequest{})
}

func TestOnlyAnOperatorsComparisonFetchesTheKeyThatDiffers(t *testing.T) {
	for background, want := range map[bool]string{false: "key at 6", true: ""} {
		c := &scripted{histories: alike(0, 0, 0)}
		c.replicas[0].intact = 12
		delete(c.replicas[1].log, 10)
		c.onAnswer = func(_ int32, request verifyproto.Request, response *verifyproto.Response) error {
			if request.Key != nil {
				response.Key = fmt.Append(nil, "key at ", request.Key.Offset)
			}
			return nil
		}
		result, err := Partition(t.Context(), c, verifyproto.CompareRequest{Background: background})
		if err != nil || len(result.Differences) != 1 {
			t.Fatalf("%+v, %v", result, err)
		}
		if d := result.Differences[0]; d.Part != verifyproto.InKey || string(d.Key) != want {
			t.Errorf("background %t: got %+v, want the key %q", background, d, want)
		}
	}
}

func TestNormalProgressIsNoDifference(t *testing.T) {
	scenarios{
		"a marker arrives": {func(c *scripted) {
			c.replicas[1].open = []verifyproto.Transaction{{Producer: 7, First: 5}}
			c.onAnswer = func(_ int32, request verifyproto.Request, response *verifyproto.Response) error {
				if request.State != nil && request.State.Deep {
					response.State.Open = nil
				}
				return nil
			}
		}, "equal"},
		"the leader epoch changes after equal replicas were read": {func(c *scripted) {
			c.onMembers = func(m *Members) error {
				m.Epoch = int32(c.calls)
				return nil
			}
		}, "equal"},
		"retention by size explains a later start": {func(c *scripted) {
			c.young, c.expendable = true, true
			c.replicas[1].deleteTo(3)
			c.onState = func(_ int32, s *verifyproto.State) { s.Filled = true }
		}, "equal"},
		"retention by time explains it, which the leader reports only on request": {func(c *scripted) {
			c.young = true
			c.replicas[1].deleteTo(3)
			c.onAnswer = func(_ int32, request verifyproto.Request, response *verifyproto.Response) error {
				if request.State != nil && request.State.Deep {
					response.State.Expired = 3
				}
				return nil
			}
		}, "equal"},
	}.check(t, verifyproto.CompareRequest{})
}

func TestRecordsThatRetentionDeletesDuringASearchAreNoDifference(t *testing.T) {
	scenarios{"node 2 deletes while it lists its batches": {func(c *scripted) {
		c.replicas[1].log[9] = written{}
		c.onAnswer = func(node int32, request verifyproto.Request, _ *verifyproto.Response) error {
			if node == 2 && request.Digest != nil && request.Digest.Scrub {
				c.replicas[2].expiring++
			}
			return nil
		}
	}, "differs; node 1 has another batch at offset 9"}}.check(t, verifyproto.CompareRequest{})
}

func TestATruncatedListOfTransactionsSaysNothingAboutYoungerOnes(t *testing.T) {
	open, younger := make([]verifyproto.Transaction, verifyproto.MaxOpen), verifyproto.Transaction{Producer: 7, First: 5}
	if full, shorter := holds(open, younger, 0), holds(open[1:], younger, 0); !full || shorter {
		t.Errorf("a full list may hold it: %t; a shorter one: %t", full, shorter)
	}
}

func TestTieredReplicasMayBeginAnywhereWithinObjectStorage(t *testing.T) {
	tiered := func(tierEnd int64) func(*scripted) {
		return func(c *scripted) {
			c.histories = alike(3, 0, 6)
			c.young = true
			c.onState = func(_ int32, s *verifyproto.State) { s.TierEnd = tierEnd }
			c.onMembers = func(m *Members) error {
				m.Tiered = true
				return nil
			}
		}
	}
	scenarios{
		"its end is known":   {tiered(6), "equal"},
		"its end is unknown": {tiered(-1), "incomplete" + noResult + "the leader does not know yet what object storage has"},
	}.check(t, verifyproto.CompareRequest{})
}

func TestAScrubberReadsNoMoreThanItMust(t *testing.T) {
	scenarios{
		"a replica was compared recently": {func(c *scripted) {
			c.onState = func(node int32, s *verifyproto.State) { s.Due = node != 1 }
		}, "not_due"},
		"the only follower does not scrub": {func(c *scripted) {
			c.histories = alike(0, 0)
			c.onState = func(node int32, s *verifyproto.State) { s.Scrubs = node == 0 }
		}, "incomplete; left out 1: its scrubber is off; left out 0: its replica was not compared"},
		"records below the highest start": {func(c *scripted) {
			c.replicas[2].deleteTo(3)
			c.replicas[1].log[0] = written{}
		}, "equal"},
		"the table costs too much": {func(c *scripted) {
			c.replicas[0].intact = 8
		}, "incomplete; left out -1: its compacted part costs more than the scrubber may spend"},
	}.check(t, verifyproto.CompareRequest{Background: true, SkipTable: true})
}

func TestATieBelowTheHighestStartDoesNotHideAMajority(t *testing.T) {
	scenarios{"node 1 differs on both sides of it": {func(c *scripted) {
		c.replicas[2].deleteTo(3)
		c.replicas[1].log[0], c.replicas[1].log[5] = written{}, written{}
	}, "differs; node 1 has another batch at offset 5"}}.check(t, verifyproto.CompareRequest{})
}

func TestTheLedgerReportsWhatNoStepHasCovered(t *testing.T) {
	for want, c := range map[string]struct {
		leaderStart int64
		compared    ground
	}{
		"incomplete; left out -1: the offsets 0 to 11 were not searched for missing records": {0, bySharedRecords},
		"incomplete; left out 1: it has the offsets 0 to 2, which its leader has deleted":    {3, byBatches},
	} {
		replicas := group{{State: verifyproto.State{Start: c.leaderStart}, comparedStart: c.leaderStart}, {node: 1}}
		l := ledger{end: 12}
		for _, g := range []ground{byEnds, byScrub, byOpen, c.compared} {
			l.enter(g, replicas.nodes(), verifyproto.Range{High: l.end})
		}
		if result, cleared := l.evaluate(Members{}, replicas); summary(result) != want || len(cleared) > 0 {
			t.Errorf("got %s, which clears the marks of %v; want %s", summary(result), cleared, want)
		}
	}
}

func TestARecopyFromAnOutvotedLeaderIsRefused(t *testing.T) {
	r := Recopy{Marked: true, Others: []Witness{{Node: 1, Leads: true, State: verifyproto.State{Marked: true}}, {Node: 2}}}
	if err := r.Check(); err == nil || !strings.Contains(err.Error(), "make node 2 the leader first") {
		t.Errorf("got %v", err)
	}
}

package compare

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

var errInjected = errors.New("injected failure")

// scripted is a Cluster whose reports a test changes. Each hook may be nil.
type scripted struct {
	*histories
	onMembers func(*Members) error
	onState   func(node int32, state *verifyproto.State)
	onAnswer  func(node int32, request verifyproto.Request, response *verifyproto.Response) error

	// The call with the number failAt fails. Calls are counted from 1.
	calls, failAt int
	sleeps        int
}

func (c *scripted) call() error {
	if c.calls++; c.calls == c.failAt {
		return errInjected
	}
	return nil
}

func (c *scripted) Members() (Members, error) {
	members, err := c.histories.Members()
	if c.onMembers != nil {
		err = c.onMembers(&members)
	}
	return members, errors.Join(err, c.call())
}

func (c *scripted) Sleep(context.Context, time.Duration) error {
	c.sleeps++
	return c.call()
}

func (c *scripted) Query(ctx context.Context, node int32, request verifyproto.Request) (verifyproto.Response, error) {
	if err := c.call(); err != nil {
		return verifyproto.Response{}, err
	}
	response, err := c.histories.Query(ctx, node, request)
	state := response.State
	if response.Digest != nil {
		state = &response.Digest.After
	}
	if c.onState != nil {
		c.onState(node, state)
	}
	if c.onAnswer != nil {
		err = c.onAnswer(node, request, &response)
	}
	return response, err
}

func TestEveryFailedCallEndsTheAttempt(t *testing.T) {
	for name, prepare := range map[string]func(*scripted){
		"all steps have work": func(c *scripted) { c.histories = busy().histories },
		"a batch differs":     func(c *scripted) { c.replicas[1].log[5] = written{} },
		"a batch differs in a long log": func(c *scripted) {
			for ; c.end <= verifyproto.MaxItems; c.end++ {
				for _, h := range c.replicas {
					h.log[c.end] = written{}
				}
			}
			c.replicas[1].log[5] = written{}
		},
		"a follower lags": func(c *scripted) {
			c.onState = func(node int32, s *verifyproto.State) {
				if node == 1 && c.sleeps == 0 {
					s.End--
				}
			}
		},
		"a follower deletes late": func(c *scripted) {
			c.onState = func(node int32, s *verifyproto.State) {
				if node != 1 || c.sleeps > 0 {
					s.Start = 3
				}
			}
		},
		"a marker has reached only the leader": func(c *scripted) {
			c.onState = func(node int32, s *verifyproto.State) {
				if node == 0 || c.sleeps > 0 {
					s.End++
				} else {
					s.Open = []verifyproto.Transaction{{Producer: 7, First: 5}}
				}
			}
		},
		"the log grows while a cleaner finishes": func(c *scripted) {
			c.onState = func(node int32, s *verifyproto.State) {
				s.Intact, s.Cleaning = 8, c.sleeps == 0
				if c.sleeps > int(node) {
					s.End, s.High = 13, 13
				}
			}
		},
	} {
		// The first three calls find the participants. A follower that fails there is only left out.
		for failAt := 4; ; failAt++ {
			c := &scripted{histories: alike(0, 0, 0), failAt: failAt}
			prepare(c)
			nodes := []int32{0, 1, 2}
			a := &attempt{comparison: &comparison{cluster: c, steps: steps}, Members: Members{Replicas: nodes, InSync: nodes}}
			err := a.run(t.Context())
			if c.calls < failAt {
				if err != nil {
					t.Errorf("%s: without a failure: %v", name, err)
				}
				break
			}
			if !errors.Is(err, errInjected) || c.calls >= failAt+len(nodes) {
				t.Errorf("%s: call %d failed, and the attempt returned %v after %d calls", name, failAt, err, c.calls)
			}
		}
	}
}

func TestAComparisonFailsWithoutLeadershipOrWhenItIsInterrupted(t *testing.T) {
	silent := func(int32, verifyproto.Request, *verifyproto.Response) error { return errors.New("no response") }
	for name, c := range map[string]*scripted{
		"Members fails":                        {histories: alike(0), failAt: 1},
		"the pause between two attempts fails": {histories: alike(0), failAt: 3, onAnswer: silent},
	} {
		if result, err := Partition(t.Context(), c, verifyproto.CompareRequest{}); !errors.Is(err, errInjected) {
			t.Errorf("%s: got %+v, %v", name, result, err)
		}
	}
}

// damage makes the scrub of a node fail.
func (c *scripted) damage(damaged int32) {
	c.onAnswer = func(node int32, _ verifyproto.Request, response *verifyproto.Response) error {
		if node == damaged && response.Digest != nil {
			response.Digest.Damage = &verifyproto.Damage{Offset: 4}
		}
		return nil
	}
}

func TestADamagedReplicaIsReportedAndLeftOut(t *testing.T) {
	scenarios{
		"a follower": {func(c *scripted) { c.damage(1) }, "differs; node 1 is damaged at offset 4; left out 1: its log is damaged"},
		"the leader": {func(c *scripted) { c.damage(0) }, "differs; node 0 is damaged at offset 4" + noResult + "the leader's log is damaged"},
		"the only replica": {func(c *scripted) {
			c.histories = alike(0)
			c.damage(0)
		}, "differs; node 0 is damaged at offset 4" + noResult + "the only replica is damaged"},
		"a leader that resigns": {func(c *scripted) {
			c.damage(0)
			c.onMembers = func(*Members) error {
				if c.sleeps > 0 {
					return errors.New("resigned")
				}
				return nil
			}
		}, "differs; node 0 is damaged at offset 4" + noResult + "resigned"},
	}.check(t, verifyproto.CompareRequest{})
}

func TestAReplicaThatDoesNotCooperateIsNamedInTheResult(t *testing.T) {
	scenarios{
		"it does not know the request": {func(c *scripted) {
			c.onAnswer = func(node int32, _ verifyproto.Request, response *verifyproto.Response) error {
				if node == 2 {
					response.State = nil
				}
				return nil
			}
		}, "incomplete; left out 2: " + verifyproto.ErrUnsupported.Error()},
		"it cannot save the result": {func(c *scripted) {
			c.replicas[1].marked = true
			c.onAnswer = func(_ int32, request verifyproto.Request, _ *verifyproto.Response) error {
				if request.Mark != nil {
					return errInjected
				}
				return nil
			}
		}, "incomplete; left out 1: it did not save the result: injected failure"},
		"it repeats a page": {func(c *scripted) {
			c.replicas[0].intact, c.maxPage, c.failAt = 8, 0, 1000
		}, "incomplete" + noResult + "node 0: its list of records does not advance"},
	}.check(t, verifyproto.CompareRequest{})
}

func TestAChangeDuringAnAttemptVoidsIt(t *testing.T) {
	const void = "incomplete" + noResult + "the replicas changed while they were read"
	afterTable := func(c *scripted, change func(*verifyproto.State)) {
		c.onAnswer = func(_ int32, request verifyproto.Request, response *verifyproto.Response) error {
			if request.Digest != nil && request.Digest.Kind == verifyproto.OfTable {
				change(&response.Digest.After)
			}
			return nil
		}
	}
	scenarios{
		"a log is truncated": {func(c *scripted) {
			c.onState = func(_ int32, s *verifyproto.State) { s.Incarnation = uint64(c.calls) }
		}, "incomplete" + noResult + "node 0: " + errChanged.Error()},
		"the leader epoch changes": {func(c *scripted) {
			c.replicas[1].log[5] = written{}
			c.onMembers = func(m *Members) error {
				m.Epoch = int32(c.calls)
				return nil
			}
		}, void},
		"retention runs while the tables are read": {func(c *scripted) {
			c.replicas[0].intact = 8
			afterTable(c, func(s *verifyproto.State) { s.Start++ })
		}, void},
		"the leader's cleaner ignores its pause": {func(c *scripted) {
			c.compacted, c.young, c.expendable = true, true, true
			c.replicas[2].deleteTo(3)
			afterTable(c, func(s *verifyproto.State) { s.Intact = 2 })
		}, void},
	}.check(t, verifyproto.CompareRequest{})
}

// Node 1 reports other sums in every round, and never few enough items to list them.
func TestASearchThatDoesNotConvergeIsBounded(t *testing.T) {
	for _, found := range [][]find{nil, {{Difference: verifyproto.Difference{Node: 2}}}} {
		c := &scripted{histories: alike(0, 0, 0), failAt: 1000}
		c.onAnswer = func(node int32, _ verifyproto.Request, response *verifyproto.Response) error {
			if node == 1 {
				response.Digest.Count = verifyproto.MaxItems + 1
				response.Digest.Sums[0]++
			}
			return nil
		}
		a := &attempt{comparison: &comparison{cluster: c}, group: group{{node: 0}, {node: 1}, {node: 2}}}
		s := &search{attempt: a, kind: verifyproto.OfBatches, found: slices.Clone(found)}
		want := errChanged
		if len(found) > 0 { // what it has found still counts
			want = nil
		}
		if err := s.within(t.Context(), verifyproto.Range{High: c.end}); !errors.Is(err, want) || s.rounds != maxRounds {
			t.Errorf("with %d differences: %v after %d rounds, want %v", len(found), err, s.rounds, want)
		}
	}
}

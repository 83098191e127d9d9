package compare

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// alike returns equal logs of 12 records with 4 keys, from these starts on.
func alike(starts ...int64) *histories {
	c := &histories{model: newModel(rand.New(rand.NewPCG(1, 1)), len(starts), 0), maxPage: 2}
	c.end = 12
	for _, start := range starts {
		h := &history{log: map[int64]written{}}
		for offset := range c.end {
			h.log[offset] = written{key: offset % 4, value: 1}
		}
		h.deleteTo(start)
		c.replicas = append(c.replicas, h)
	}
	return c
}

// busy gives each step something to do. Node 1 has a mark that is out of date.
func busy() *meddler {
	c := alike(0, 0, 3)
	c.compacted, c.young, c.expendable = true, true, true
	c.replicas[0].intact, c.replicas[1].marked = 8, true
	return &meddler{histories: c}
}

// meddler shows each answer to a function, which may change or fail it.
type meddler struct {
	*histories
	meddle func(verifyproto.Request, verifyproto.Response) error
	paused []int32
}

func (m *meddler) Query(ctx context.Context, node int32, request verifyproto.Request) (verifyproto.Response, error) {
	response, err := m.histories.Query(ctx, node, request)
	if m.meddle != nil {
		err = m.meddle(request, response)
	}
	return response, err
}

func (m *meddler) PauseCleaners(_ context.Context, _ int32, nodes []int32) func() {
	m.paused = nodes
	return func() { m.paused = nil }
}

func decided(t *testing.T, cluster Cluster, steps []step) *verifyproto.Result {
	t.Helper()
	result, err := (&comparison{cluster: cluster, steps: steps}).decide(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestNoStepCanBeSkippedOrCutShort(t *testing.T) {
	whole := busy()
	if result := decided(t, whole, steps); result.Outcome != verifyproto.Equal || whole.replicas[1].marked {
		t.Fatalf("with all steps: %+v, marked: %t", result, whole.replicas[1].marked)
	}
	for i, original := range steps {
		// The step gets so many answers, and then returns as if it were done. With -1 it does not begin.
		for answers := -1; ; answers++ {
			c, left, changed := busy(), answers, slices.Clone(steps)
			changed[i] = func(a *attempt, ctx context.Context) error {
				c.meddle = func(verifyproto.Request, verifyproto.Response) error {
					if left--; left < 0 {
						return errors.New("cut short")
					}
					return nil
				}
				if answers >= 0 {
					original(a, ctx)
				}
				c.meddle = nil
				return nil
			}
			result := decided(t, c, changed)
			if left >= 0 {
				break
			}
			if result.Outcome != verifyproto.Incomplete || !strings.Contains(result.LeftOut[0].Text, "offsets ") {
				t.Errorf("step %d with %d answers: %+v", i, answers, result)
			}
			concerned := slices.ContainsFunc(result.LeftOut, func(o verifyproto.Omission) bool { return o.Node != 2 })
			if concerned && !c.replicas[1].marked {
				t.Errorf("step %d with %d answers: the mark is gone after %+v", i, answers, result)
			}
		}
	}
}

func TestOnlyWhatTheReplicasReportCounts(t *testing.T) {
	c := &meddler{histories: alike(0, 0), meddle: func(_ verifyproto.Request, response verifyproto.Response) error {
		if response.Digest != nil {
			response.Digest.After.End = 9
		}
		return nil
	}}
	if result := decided(t, c, steps); result.Outcome != verifyproto.Incomplete || !strings.Contains(result.LeftOut[0].Text, "9 to 11") {
		t.Errorf("%+v", result)
	}
}

// Only the nodes 1 and 2 still have offset 0. Node 2 is named for a key, so their tie names neither.
func TestAContestedReplicaKeepsItsMark(t *testing.T) {
	c := alike(0, 0, 0)
	c.compacted, c.replicas[0].intact, c.replicas[1].marked = true, 12, true
	delete(c.replicas[0].log, 0)
	c.replicas[1].log[0], c.replicas[2].log[11] = written{value: 2}, written{key: 3, value: 2}
	if result := decided(t, c, steps); len(result.Differences) != 1 || !c.replicas[1].marked {
		t.Errorf("%+v, marked: %t", result, c.replicas[1].marked)
	}
}

func TestTablesAreReadWithTheCleanerPaused(t *testing.T) {
	c := busy()
	c.meddle = func(request verifyproto.Request, _ verifyproto.Response) error {
		if request.Digest != nil && request.Digest.Kind == verifyproto.OfTable && !slices.Contains(c.paused, 0) {
			t.Errorf("the leader's cleaner may run during %+v", request.Digest)
		}
		return nil
	}
	decided(t, c, steps)
}

func TestNoMajorityCondemnsRecordsThatOneReplicaAloneHas(t *testing.T) {
	for name, v := range map[string]struct {
		starts []int64
		change func(replicas []*history)
		want   string // the nodes that are named, each with whether the operator has to decide
	}{
		"both followers begin later": {[]int64{0, 3, 3}, func([]*history) {}, ""},
		"the only follower does":     {[]int64{0, 3}, func([]*history) {}, ""},
		"and the leader differs":     {[]int64{0, 3, 3}, func(r []*history) { r[0].log[5] = written{} }, "0 true;1 true;2 true;"},
		"each differs somewhere": {[]int64{0, 0, 0}, func(r []*history) {
			r[0].log[1], r[1].log[2], r[2].log[3] = written{}, written{}, written{}
		}, "0 true;1 true;2 true;"},
		"one is left to copy from": {[]int64{0, 0, 0}, func(r []*history) {
			r[0].log[1], r[1].log[2] = written{}, written{}
		}, "0 false;1 false;"},
		"one follower begins earlier": {[]int64{3, 0, 3}, func([]*history) {}, "1 true;"},
		"both followers lack a batch": {[]int64{0, 0, 0}, func(r []*history) {
			delete(r[1].log, 5)
			delete(r[2].log, 5)
		}, "0 true;"},
		"both lack the last value of a key": {[]int64{0, 0, 0}, func(r []*history) {
			r[0].intact = 12
			delete(r[1].log, 10)
			delete(r[2].log, 10)
		}, "0 true;"},
	} {
		c, got := alike(v.starts...), ""
		c.young = true
		v.change(c.replicas)
		for _, d := range decided(t, c, steps).Differences {
			got += fmt.Sprint(d.Node, d.Tie, ";")
		}
		if got != v.want {
			t.Errorf("%s: got %s, want %s", name, got, v.want)
		}
	}
}

func TestAReplicaThatLacksRecordsIsNoSource(t *testing.T) {
	for _, expired := range []bool{false, true} {
		c := alike(0, 0, 3)
		c.young, c.expendable = !expired, true
		c.replicas[0].log[5], c.replicas[1].log[6] = written{}, written{}
		if d := decided(t, c, steps).Differences; len(d) != 2 || d[0].Tie == expired || d[1].Tie == expired {
			t.Errorf("node 2 lacks records that have expired: %t; got %+v", expired, d)
		}
	}
}

// The transaction has records at the offsets 0 and 5. A replica that was copied after the deletion knows only the second.
func TestALongTransactionOutlastsItsFirstRecord(t *testing.T) {
	whole, rest := []verifyproto.Transaction{{Producer: 7}}, []verifyproto.Transaction{{Producer: 7, First: 5}}
	for name, v := range map[string]struct {
		open [3][]verifyproto.Transaction
		want verifyproto.Outcome
	}{
		"a follower was copied":        {[3][]verifyproto.Transaction{whole, whole, rest}, verifyproto.Equal},
		"the leader was":               {[3][]verifyproto.Transaction{rest, whole, whole}, verifyproto.Equal},
		"a follower alone has it open": {[3][]verifyproto.Transaction{nil, whole, nil}, verifyproto.Incomplete},
	} {
		c := alike(3, 3, 3)
		for i, h := range c.replicas {
			h.open = v.open[i]
		}
		if result := decided(t, c, steps); result.Outcome != v.want {
			t.Errorf("%s: %+v", name, result)
		}
	}
}

func TestAFollowerThatAppliedAShorterRetentionDoesNotDiffer(t *testing.T) {
	c := alike(0, 3, 0)
	c.young = true
	result := decided(t, c, steps)
	if result.Outcome != verifyproto.Incomplete || !strings.Contains(result.LeftOut[0].Text, "lacks the offsets 0 to 2") || c.replicas[1].marked {
		t.Errorf("%+v, marked: %t", result, c.replicas[1].marked)
	}
}

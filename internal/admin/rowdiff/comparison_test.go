package rowdiff

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// model is a pipeline in memory. With each request the application changes rows below busyKeys, and the sink applies some changes.
type model struct {
	random       *rand.Rand
	source, sink [60]int // the version of each row; 0: there is none
	log          [][2]int
	applied      int
	stalled      bool
	failed       bool // the sink's task
	repairs      []Kind
}

const busyKeys = 20

func (m *model) advance() {
	for range m.random.IntN(4) {
		key := m.random.IntN(busyKeys)
		m.source[key] = min(1, m.random.IntN(3)) * (len(m.log) + 1)
		m.log = append(m.log, [2]int{key, m.source[key]})
	}
	for ; !m.stalled && m.applied < len(m.log)-40; m.applied++ {
		m.sink[m.log[m.applied][0]] = m.log[m.applied][1]
	}
}

func (m *model) compare(key int, extra bool) []Difference {
	if m.source[key] == m.sink[key] || extra != (m.source[key] == 0) {
		return nil
	}
	d := Difference{Kind: Different, Key: Key{fmt.Sprint(key)}, State: fmt.Sprint(m.source[key], m.sink[key])}
	if extra {
		d.Kind = Extra
	}
	return []Difference{d}
}

func (m *model) send(_ context.Context, r Request) (out Response, _ error) {
	m.advance()
	switch r.Step {
	case Await:
		out.Barrier.Position = cmp.Or(r.Barrier.Position, fmt.Sprint(len(m.log)))
		end, _ := strconv.Atoi(out.Barrier.Position)
		out.Barrier.Passed = m.applied >= end
		out.Barrier.SinkFailed = m.failed
	case ScanSink, ScanSource:
		from, _ := strconv.Atoi(strings.Join(r.After, ""))
		for key := from; key < from+r.Rows; key++ {
			out.Differences = append(out.Differences, m.compare(key, r.Step == ScanSink)...)
		}
		out.Rows = r.Rows
		if from+r.Rows < len(m.source) {
			out.After = Key{fmt.Sprint(from + r.Rows)}
		}
	}
	for _, d := range r.Suspects {
		key, _ := strconv.Atoi(d.Key[0])
		out.Differences = append(out.Differences, m.compare(key, d.Kind == Extra)...)
		if r.Step == Repair {
			m.sink[key] = m.source[key]
			if key >= busyKeys {
				m.repairs = append(m.repairs, d.Kind)
			}
		}
	}
	return out, nil
}

func newModel(seed uint64) (*model, *Comparison) {
	m := &model{random: rand.New(rand.NewPCG(seed, 0))}
	for range 100 {
		m.advance()
	}
	return m, &Comparison{Send: m.send, Progress: func(string) {}, ChunkRows: 10, Wait: time.Hour}
}

func TestOnlyPlantedDifferencesAreFoundWhileTheSinkLags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(100) {
			m, c := newModel(seed)
			m.source[25], m.source[40], m.sink[40], m.sink[59] = 1, 1, 2, 1
			c.Repair = seed%2 == 0
			r, err := c.Run(t.Context())
			keys := ""
			for _, d := range r.Differences {
				keys += d.Key[0] + " "
			}
			if err != nil || keys != "25 40 59 " || r.Equal() != c.Repair || slices.Equal(m.source[busyKeys:], m.sink[busyKeys:]) != c.Repair {
				t.Fatalf("seed %d: %+v, %v", seed, r, err)
			}
		}
	})
}

func TestAStalledPipelineIsAnErrorAndNoDifference(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newModel(1)
		m.stalled, m.sink[59], c.Repair = true, 1, true
		if r, err := c.Run(t.Context()); !strings.Contains(fmt.Sprint(err), "has not caught up") || r.Differences != nil || m.sink[59] != 1 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestARepairDeletesFirstAndDoesNotWaitForAFailedSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newModel(1)
		m.stalled, m.failed, c.Repair = true, true, true
		m.source[25], m.sink[59] = 1, 1
		if r, err := c.Run(t.Context()); err != nil || !r.SinkFailed || !slices.Equal(m.repairs, []Kind{Extra, Different}) {
			t.Errorf("%+v, %v after the repairs %v", r, err, m.repairs)
		}
	})
}

func TestExtraRowsOfATableThatMayBeSharedAreReportedAndStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, c := newModel(1)
		c.Table, c.Repair = Table{KeepsExtra: "another sink is unknown", MayBeShared: true}, true
		m.source[25], m.sink[59] = 1, 1
		if r, err := c.Run(t.Context()); err != nil || r.Equal() || !slices.Equal(m.repairs, []Kind{Different}) {
			t.Errorf("%+v, %v after the repairs %v", r, err, m.repairs)
		}
	})
}

// The lookup in the source misses the sink's key, as it does for a zero date.
func TestAKeyThatARowMapsToIsNotExtraAndScansAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := newModel(1)
		key, began := Key{"1970-01-01"}, time.Now()
		c.RowsPerSecond = 100
		c.Send = func(_ context.Context, r Request) (Response, error) {
			if r.Step == ScanSource {
				return Response{Rows: 500, Matched: []Key{key}}, nil
			}
			return Response{Rows: 500, Differences: []Difference{{Kind: Extra, Key: key}}, Barrier: Barrier{Passed: true}}, nil
		}
		if r, err := c.Run(t.Context()); err != nil || !r.Equal() || time.Since(began) != 10*time.Second {
			t.Errorf("%+v, %v after %s", r, err, time.Since(began))
		}
	})
}

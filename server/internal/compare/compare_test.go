package compare

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// model is a Cluster whose logs are maps from offsets to hashes. Node 0 leads. Package replica tests with real logs.
type model struct {
	logs  []map[int64]uint64
	end   int64
	epoch int32
	// reading is called before each digest.
	reading func(node int32, request *verifyproto.DigestRequest)
	read    int
	marks   map[int32]string
}

func (m *model) Members() (Members, error) {
	members := Members{Epoch: m.epoch}
	for node := range m.logs {
		members.Replicas = append(members.Replicas, int32(node))
	}
	members.InSync = members.Replicas
	return members, nil
}

func (m *model) Query(_ context.Context, node int32, request verifyproto.Request) (verifyproto.Response, error) {
	state := verifyproto.State{End: m.end, High: m.end}
	switch {
	case request.Epoch != m.epoch:
		return verifyproto.Response{}, kafka.FencedLeaderEpoch
	case request.Mark != nil:
		m.marks[node] = request.Mark.Differs
	case request.Digest != nil:
		if m.reading != nil {
			m.reading(node, request.Digest)
		}
		d, within := &verifyproto.Digest{After: state}, request.Digest.Positions
		for offset, hash := range m.logs[node] {
			if within.Has(offset) {
				m.read++
				d.Count++
				d.Sums[(offset-within.Low)/within.Width()] += hash
				d.Items = append(d.Items, verifyproto.Item{Position: offset, Offset: offset, Hash: hash})
			}
		}
		if !request.Digest.List || d.Count > verifyproto.MaxItems {
			d.Items = nil
		}
		return verifyproto.Response{Digest: d}, nil
	}
	return verifyproto.Response{State: &state}, nil
}

func (m *model) Each(n int, do func(int)) {
	for i := range n {
		do(i)
	}
}

func (m *model) PauseCleaners(context.Context, int32, []int32) func() { return func() {} }
func (m *model) Sleep(context.Context, time.Duration) error           { return nil }
func (m *model) Seed() uint64                                         { return 0 }

func newModel(dice *rand.Rand, replicas, batches int) *model {
	m, log := &model{marks: map[int32]string{}}, map[int64]uint64{}
	for range batches {
		log[m.end] = dice.Uint64()
		m.end += 1 + dice.Int64N(1<<dice.IntN(30))
	}
	for range replicas {
		m.logs = append(m.logs, maps.Clone(log))
	}
	return m
}

// dumb goes through all offsets, and returns the first at which each node lacks a majority.
func (m *model) dumb() map[int32]int64 {
	offsets, first := map[int64]uint64{}, map[int32]int64{}
	for _, log := range m.logs {
		maps.Copy(offsets, log)
	}
	for _, offset := range slices.Sorted(maps.Keys(offsets)) {
		for node, log := range m.logs {
			alike := 0
			for _, other := range m.logs {
				if other[offset] == log[offset] {
					alike++
				}
			}
			if _, named := first[int32(node)]; !named && 2*alike <= len(m.logs) {
				first[int32(node)] = offset
			}
		}
	}
	return first
}

func (m *model) compare(t *testing.T) *verifyproto.Result {
	t.Helper()
	result, err := Partition(t.Context(), m, verifyproto.CompareRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestTheSearchAgreesWithADumbTwin(t *testing.T) {
	for seed := range uint64(300) {
		dice := rand.New(rand.NewPCG(seed, 2))
		m := newModel(dice, 2+dice.IntN(4), 1+dice.IntN(1<<dice.IntN(13)))
		offsets, size := slices.Sorted(maps.Keys(m.logs[0])), len(m.logs[0])*len(m.logs)
		for range dice.IntN(4) {
			log, at := m.logs[dice.IntN(len(m.logs))], dice.IntN(len(offsets))
			switch dice.IntN(4) {
			case 0:
				delete(log, offsets[at])
			case 1:
				log[dice.Int64N(m.end)] = dice.Uint64()
			case 2:
				log[offsets[at]] = dice.Uint64()
			default:
				for _, offset := range offsets[at:] {
					log[offset] = dice.Uint64()
				}
			}
		}
		result, got, want := m.compare(t), map[int32]int64{}, m.dumb()
		for _, d := range result.Differences {
			got[d.Node] = d.Offset
		}
		if !maps.Equal(got, want) || (result.Outcome == verifyproto.Equal) != (len(want) == 0) || len(m.marks) != len(want) {
			t.Errorf("seed %d: %s with %v and %d marks, want %v", seed, result.Outcome, got, len(m.marks), want)
		}
		if len(want) == 0 && m.read != size {
			t.Errorf("seed %d: equal logs of %d batches cost %d reads", seed, size, m.read)
		}
	}
}

func TestADifferenceMustRepeat(t *testing.T) {
	m := newModel(rand.New(rand.NewPCG(1, 1)), 3, 10)
	m.logs[1][0]++
	attempts := 0
	m.reading = func(node int32, request *verifyproto.DigestRequest) {
		if node == 0 && request.Scrub {
			if attempts++; attempts == 2 {
				m.logs[1][0]--
			}
		}
	}
	if result := m.compare(t); result.Outcome != verifyproto.Equal || attempts != 2 || len(m.marks) > 0 {
		t.Errorf("%+v after %d attempts, with the marks %v", result, attempts, m.marks)
	}
}

func TestVoidAttemptsAreNeverEqual(t *testing.T) {
	m := newModel(rand.New(rand.NewPCG(1, 1)), 3, 10)
	m.reading = func(int32, *verifyproto.DigestRequest) { m.epoch++ }
	if result := m.compare(t); result.Outcome != verifyproto.Incomplete || len(result.LeftOut) != 1 {
		t.Errorf("%+v", result)
	}
}

func TestARecopyLeavesAGoodReplica(t *testing.T) {
	sound, marked := Witness{Node: 1}, Witness{Node: 2, State: verifyproto.State{Marked: true}}
	for name, c := range map[string]struct {
		Recopy
		refusal string
	}{
		"two others":                {Recopy{InSync: true, Others: []Witness{sound, sound}, MinISR: 2}, ""},
		"the last in-sync replica":  {Recopy{InSync: true, Marked: true, RecopyRequest: verifyproto.RecopyRequest{BelowMinISR: true}}, "no other replica"},
		"another does not answer":   {Recopy{Others: []Witness{sound, {Node: 2, Err: verifyproto.ErrUnsupported}}}, "not known whether"},
		"another is damaged":        {Recopy{Others: []Witness{sound, {Node: 2, State: verifyproto.State{Unsound: true}}}}, "damaged"},
		"another was named":         {Recopy{Others: []Witness{sound, marked}}, "node 2, and not this one"},
		"both were named":           {Recopy{Marked: true, Others: []Witness{marked}}, ""},
		"too few would stay":        {Recopy{InSync: true, Others: []Witness{sound}, MinISR: 2}, "min.insync.replicas"},
		"too few, and that is fine": {Recopy{InSync: true, Others: []Witness{sound}, MinISR: 2, RecopyRequest: verifyproto.RecopyRequest{BelowMinISR: true}}, ""},
		"too few already":           {Recopy{Others: []Witness{sound}, MinISR: 2}, ""},
	} {
		if err := c.Check(); (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}

func TestAnAllowanceIsBelowATenth(t *testing.T) {
	const bytes = 1 << 40
	a, spent := AllowanceFor(bytes), 0
	for a.Exchange() && a.Table(1<<20) {
		spent += exchangeCost + tableCost<<20
	}
	if spent > bytes/10 || spent < bytes/20 {
		t.Errorf("a pass over %d bytes spends as much as %d", bytes, spent)
	}
}

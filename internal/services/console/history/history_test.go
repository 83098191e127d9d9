package history

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

var begin = time.Unix(1_800_000_000, 0)

func second(n int) time.Time { return begin.Add(time.Duration(n) * time.Second) }

// The table has the means that a list of every second gives, over two days with gaps.
func TestMeans(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 2))
	var table Table
	var seconds []float64
	for len(seconds) < 2*86400 {
		length, value := 1+dice.IntN(60), float64(dice.IntN(3)*dice.IntN(1000))
		if dice.IntN(50) == 0 {
			length, value = 200+dice.IntN(500), math.NaN()
		}
		table.Add(second(len(seconds)), second(len(seconds)+length), map[string]float64{"a": value})
		for range length {
			seconds = append(seconds, value)
		}
	}
	now := second(len(seconds) - 1)
	for _, span := range []Span{Hour, Day} {
		idle, step := table.Read("idle", span, now), int(span.Step.Seconds())
		for i, got := range table.Read("a", span, now) {
			from := int(span.Start(now).Sub(begin).Seconds()) + i*step
			sum, known := 0.0, 0.0
			for _, value := range seconds[from:min(from+step, len(seconds))] {
				if !math.IsNaN(value) {
					sum, known = sum+value, known+1
				}
			}
			if gap := known == 0; math.IsNaN(got) != gap || math.Abs(got-sum/known) > 0.001 || math.IsNaN(idle[i]) != gap || idle[i] > 0 {
				t.Fatalf("slot %d of %v is %v, and %v without traffic; want %v", i, span, got, idle[i], sum/known)
			}
		}
	}
}

func TestRecent(t *testing.T) {
	var table Table
	if got := table.Recent("a", begin); !math.IsNaN(got) {
		t.Errorf("without samples it is %v", got)
	}
	table.Add(second(0), second(100), map[string]float64{"a": 1000})
	table.Add(second(100), second(125), map[string]float64{"a": 4})
	table.Add(second(50), second(60), map[string]float64{"a": 99}) // the clock was set back
	if now, later := table.Recent("a", second(126)), table.Recent("a", second(999)); now != 4 || !math.IsNaN(later) {
		t.Errorf("it is %v, and later %v", now, later)
	}
}

func TestMemoryIsBounded(t *testing.T) {
	var table Table
	table.Read("busy 0", Hour, begin)
	values := map[string]float64{"idle": 0, "constant": 7}
	for slot := range Hour.Slots {
		for i := range 1000 {
			values[fmt.Sprint("busy ", i)] = float64(1 + slot)
		}
		table.Add(second(10*slot), second(10*slot+10), values)
	}
	runs := 0
	for _, l := range table.hour.lines {
		runs += len(l.runs)
	}
	if runs > maxRuns*11/10 || table.hour.lines["idle"] != nil {
		t.Errorf("the table has %d runs, and %v for a name without traffic", runs, table.hour.lines["idle"])
	}
	now := second(3599)
	shown, other, constant := table.Read("busy 0", Hour, now), table.Read("busy 1", Hour, now), table.Read("constant", Hour, now)
	if shown[0] != 1 || constant[0] != 7 || !math.IsNaN(other[0]) || other[320] != 321 {
		t.Errorf("the hour begins with %v where it was shown, %v where it is constant, else %v", shown[0], constant[0], other[0])
	}
}

package streams

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestChoose: a task takes the record with the lowest time, and waits for an input without records as long as Config.Idle says.
func TestChoose(t *testing.T) {
	now := time.Unix(1000, 0)
	clock := func() time.Time { return now }
	some := func(at ...int64) *input {
		in := &input{}
		for _, ms := range at {
			in.records = append(in.records, &kgo.Record{Timestamp: time.UnixMilli(ms)})
		}
		return in
	}
	for _, c := range []struct {
		name   string
		inputs []*input
		idle   time.Duration
		behind bool          // the cluster has records for the empty input
		after  time.Duration // since the task first had to wait
		want   int           // the input; -1 if the task waits
	}{
		{"the lowest time goes first", []*input{some(5), some(3, 9)}, time.Hour, true, 0, 1},
		{"of equal times the first input's", []*input{some(3), some(3)}, 0, false, 0, 0},
		{"nothing is there", []*input{some(), some()}, -1, false, 0, -1},
		{"0 does not wait for what does not exist", []*input{some(5), some()}, 0, false, 0, 0},
		{"0 waits for what the cluster has", []*input{some(5), some()}, 0, true, time.Hour, -1},
		{"a negative time never waits", []*input{some(5), some()}, -1, true, 0, 0},
		{"a pause begins", []*input{some(5), some()}, time.Second, false, 0, -1},
		{"a pause goes on", []*input{some(5), some()}, time.Second, false, 999 * time.Millisecond, -1},
		{"a pause ends", []*input{some(5), some()}, time.Second, false, time.Second, 0},
		{"a pause ends, and the cluster has records", []*input{some(5), some()}, time.Second, true, time.Second, -1},
	} {
		now = time.Unix(1000, 0)
		task := &running{inputs: c.inputs}
		behind := func(*input) bool { return c.behind }
		task.choose(c.idle, clock, behind)
		now = now.Add(c.after)
		got, want := task.choose(c.idle, clock, behind), (*input)(nil)
		if c.want >= 0 {
			want = c.inputs[c.want]
		}
		if got != want {
			t.Errorf("%s: chose %v, want input %d", c.name, got, c.want)
		}
	}
}

// TestPausedInputGoesBack: an input that was paused, since much of it waited, is fetched again after a transaction that did not commit.
func TestPausedInputGoesBack(t *testing.T) {
	client, err := kgo.NewClient()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	in := &input{node: &node{}, topic: "lines", partition: 1, committed: 5, next: 9, records: []*kgo.Record{{Offset: 8}}, paused: true}
	client.PauseFetchPartitions(map[string][]int32{"lines": {1}})
	w := &worker{instance: &instance{}, client: client, inputs: map[string]map[int32]*input{"lines": {1: in}}}
	if err := w.goBack(); err != nil {
		t.Fatal(err)
	}
	if paused := client.PauseFetchPartitions(nil); len(paused["lines"]) > 0 || in.paused || in.position() != 5 {
		t.Errorf("at offset %d these are paused: %v", in.position(), paused)
	}
}

package replication

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
)

var update = flag.Bool("update", false, "write what the rules say into the transcripts")

// TestTranscripts runs testdata/*.txt: a command, ----, and what comes of it. Offsets of a class disk topic are flushed/appended.
//
//	lead epoch=3 replicas=1,2,3 isr=1,2 min=2 class=disk high=10   node 1 leads from now on
//	begin 12                                    its epoch begins at that offset of its log
//	own 15                                      its own log counts up to there
//	fetch 2 12/15 end=15 [epoch=21] [fenced]    node 2 fetches, and the leader's log ends at 15
//	wait 2s                                     time passes
//	propose                                     what it asks of the controller
//	answer CODE                                 what the controller says to that
//	image isr=1,2,3 [min=2] [recovering]        what the controller has committed, in the next partition epoch
//
// The commands for followers are in follower_test.go.
func TestTranscripts(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("no transcripts")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var out []string
			b := &board{t: t}
			for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
				var said []string
				for line := range strings.SplitSeq(block, "\n") {
					if line == "----" {
						break
					}
					if out = append(out, line); !strings.HasPrefix(line, "#") {
						said = append(said, b.run(strings.Fields(line)))
					}
				}
				if len(said) > 0 {
					out = append(out, "----", said[len(said)-1])
				}
				out = append(out, "")
			}
			got := strings.Join(out, "\n")
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(text) {
				t.Errorf("%s differs; look at it and run the test with -update\n%s", file, got)
			}
		})
	}
}

// board is what the commands of a transcript act on.
type board struct {
	t        *testing.T
	lead     *LeaderState
	state    PartitionState
	now      time.Duration
	follower Follower
	// fenced is a broker that the image has fenced.
	fenced int32
}

func (b *board) current(m ISRMember) bool { return m.Node != b.fenced }

// command is a line of a transcript.
type command struct {
	t     *testing.T
	words []string
	set   map[string]string
}

func (c command) has(key string) bool {
	_, ok := c.set[key]
	return ok
}

func (c command) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		c.t.Fatalf("%q: %v", c.words, err)
	}
	return n
}

func (c command) given(key string, otherwise int64) int64 {
	if c.has(key) {
		return c.number(c.set[key])
	}
	return otherwise
}

func (b *board) run(words []string) string {
	set := map[string]string{}
	for _, w := range words[1:] {
		key, value, _ := strings.Cut(w, "=")
		set[key] = value
	}
	c := command{b.t, words, set}
	number, given := c.number, c.given
	nodes := func(text string) (list []int32) {
		for s := range strings.SplitSeq(text, ",") {
			if s != "" {
				list = append(list, int32(number(s)))
			}
		}
		return list
	}
	switch words[0] {
	case "lead":
		b.state = PartitionState{Replicas: nodes(set["replicas"]), ISR: nodes(set["isr"]), MinISR: int(given("min", 1)), Durable: set["class"] != "cache"}
		_, b.state.Recovering = set["recovering"]
		b.lead = NewLeaderState(1, int32(given("epoch", 0)), b.state.Replicas, given("high", 0), b.now)
		b.lead.ApplyState(&b.state, b.now)
	case "begin":
		b.lead.SetEpochStart(number(words[1]))
	case "own":
		b.lead.SetLocalOffset(number(words[1]))
	case "fetch":
		flushed, appended, _ := strings.Cut(words[2], "/")
		node := int32(number(words[1]))
		_, fenced := set["fenced"]
		if b.fenced = kafka.NoNode; fenced {
			b.fenced = node
		}
		f := FollowerPosition{Node: node, BrokerEpoch: given("epoch", 10*int64(node)), Appended: number(appended), Flushed: number(flushed)}
		if err := b.lead.Fetched(f, given("end", f.Appended), b.now); err != nil {
			return err.Error()
		}
		b.lead.UpdateJoiningFollowers(b.now, b.current)
	case "wait":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			b.t.Fatal(err)
		}
		b.now += d
		b.lead.UpdateJoiningFollowers(b.now, b.current)
	case "propose":
		isr, ok := b.lead.ProposeISR(b.now, LagLimits{MaxLag: 30 * time.Second, MaxSilence: 3 * time.Second}, b.current)
		if !ok {
			return "nothing"
		}
		said := "ISR"
		for _, m := range isr {
			said += fmt.Sprintf(" %d (broker epoch %d)", m.Node, m.BrokerEpoch)
		}
		return said
	case "answer":
		code := kafka.None
		for _, c := range []kafka.ErrorCode{kafka.InvalidUpdateVersion, kafka.IneligibleReplica, kafka.NetworkException} {
			if c.Error() == words[1] {
				code = c
			}
		}
		b.lead.HandleProposalResponse(b.state.PartitionEpoch, code, b.now)
	case "image":
		b.state.PartitionEpoch++
		b.state.ISR = nodes(set["isr"])
		_, b.state.Recovering = set["recovering"]
		b.state.MinISR = int(given("min", int64(b.state.MinISR)))
		b.lead.ApplyState(&b.state, b.now)
	default:
		return c.follow(&b.follower)
	}
	knows := ""
	if !b.lead.HighWatermarkKnown() {
		knows = ", and it does not know what was committed before"
	}
	return fmt.Sprintf("high watermark %d%s", b.lead.HighWatermark(), knows)
}

// TestSeatHasCommitted plays a leader against a controller whose answers and images come late or never: whoever the controller may
// elect has everything that the leader calls committed. The controller here is the dumb twin: it knows the one true ISR, and the
// leader only what it is told.
func TestSeatHasCommitted(t *testing.T) {
	lags := LagLimits{MaxLag: 4 * time.Second, MaxSilence: 2 * time.Second}
	joined, left := 0, 0
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 16))
		type request struct {
			epoch int32
			isr   []int32
			deaf  bool // its answer gets lost
		}
		now := time.Duration(0)
		truth := PartitionState{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, MinISR: 1 + r.IntN(2), Durable: true}
		images, requests := []PartitionState{}, []request{}
		l := NewLeaderState(1, 1, truth.Replicas, 0, 0)
		l.ApplyState(&truth, 0)
		l.SetEpochStart(0)
		end, has := int64(0), map[int32]int64{}
		decide := func() { // a request reaches the controller; one whose connection was given up may do so after later ones
			i := r.IntN(len(requests))
			q := requests[i]
			requests = slices.Delete(requests, i, i+1)
			var err error = kafka.InvalidUpdateVersion
			if q.epoch == truth.PartitionEpoch {
				if err = nil; !slices.Equal(q.isr, truth.ISR) {
					truth.ISR, truth.PartitionEpoch = q.isr, truth.PartitionEpoch+1
					images = append(images, truth)
				}
			}
			if !q.deaf {
				l.HandleProposalResponse(q.epoch, err, now)
			}
		}
		step := func(healthy bool) {
			switch k := r.IntN(10); {
			case k < 2:
				end += int64(r.IntN(3))
				l.SetLocalOffset(end)
			case k < 6:
				node := int32(2 + r.IntN(2))
				if !healthy && node == 3 && now/time.Second%8 < 4 {
					return // it is cut off now and then
				}
				at := has[node] + r.Int64N(end-has[node]+1)
				if healthy {
					at = end
				}
				has[node] = at
				if err := l.Fetched(FollowerPosition{Node: node, BrokerEpoch: 1, Appended: end, Flushed: at}, end, now); err != nil {
					t.Fatal(err)
				}
			case k < 7 && len(requests) > 0:
				decide()
			case k < 8 && len(images) > 0:
				l.ApplyState(&images[0], now)
				images = images[1:]
			default:
				now += time.Duration(r.IntN(500)) * time.Millisecond
				if isr, ok := l.ProposeISR(now, lags, func(ISRMember) bool { return true }); ok {
					q := request{epoch: l.partitionEpoch, deaf: !healthy && r.IntN(3) == 0}
					for _, m := range isr {
						q.isr = append(q.isr, m.Node)
					}
					if len(q.isr) > len(l.isr) {
						joined++
					} else {
						left++
					}
					requests = append(requests, q)
					if q.deaf {
						l.HandleProposalResponse(q.epoch, kafka.NetworkException, now)
					}
				}
			}
		}
		for range 300 {
			step(false)
			for _, node := range truth.ISR {
				if node != 1 && has[node] < l.HighWatermark() {
					t.Fatalf("seed %d: %d is in the ISR with %d records, and %d are committed", seed, node, has[node], l.HighWatermark())
				}
			}
		}
		well := func() bool { return len(truth.ISR) == 3 && l.HighWatermark() == end }
		for i := 0; i < 5000 && !well(); i++ {
			step(true)
		}
		if !well() {
			t.Fatalf("seed %d: once all is well the ISR is %v, and %d of %d are committed", seed, truth.ISR, l.HighWatermark(), end)
		}
	}
	if joined < 1000 || left < 1000 {
		t.Errorf("only %d proposals let replicas join, and %d leave", joined, left)
	}
}

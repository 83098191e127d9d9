// Package findingtest_test is the table of findings. A row causes the real condition of one code, sees the finding in doctor, cluster
// status, the console and /metrics, follows the printed remedy, and sees the finding go.
//
// A row runs in a synctest bubble with the delays of the catalogue. A bubble's clock stops while a goroutine waits for a socket or a
// mutex, so rows with group members, or with a stall under a lock, run in real time with their code hastened.
//
//	go test ./cmd/millrace/internal/findingtest -run TestTable/disk.full -v
package findingtest_test

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

type settings = map[string]string

// scenario is a row of the table.
type scenario struct {
	code   finding.Code
	name   string // tells the rows of one code apart
	stalls string // the component that stands still, one of components; may be empty

	nodes       int // brokers; 0 is one. With three or more, topics have three replicas
	controllers int // nodes that are only controllers; with none, the brokers are
	properties  settings
	tiered      bool // the nodes have object storage, on scene.store
	realTime    bool

	waits time.Duration    // what the condition needs to arise or to end, beyond the delay of the code
	notIn map[place]string // the places that cannot show the finding, with the reason

	// alerts are the alerts whose condition the row causes. With undiscovered, a node that does not run is no target of Prometheus.
	alerts       []string
	undiscovered bool

	// play causes the condition, calls see, and then follow or byHand.
	play func(*scene)
}

var table = map[finding.Code][]scenario{}

func add(rows ...scenario) {
	for _, r := range rows {
		table[r.code] = append(table[r.code], r)
	}
}

func (r scenario) title() string { return strings.TrimSuffix(string(r.code)+"/"+r.name, "/") }

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, and collecting it often took a quarter of the time
	m.Run()
}

// drawCodes returns the codes of this run. It is a sample unless tables run whole.
func drawCodes(t *testing.T) []finding.Code {
	codes := slices.Sorted(maps.Keys(table))
	if testrun.Whole() {
		return codes
	}
	rand.New(rand.NewPCG(testrun.Seed(t), 0)).Shuffle(len(codes), func(i, j int) { codes[i], codes[j] = codes[j], codes[i] })
	return codes[:len(codes)/6]
}

// TestTable runs the rows of one code in turn, because Hasten acts on the whole process.
func TestTable(t *testing.T) {
	bubbles := make(chan struct{}, min(runtime.GOMAXPROCS(0), 4))
	inRealTime := make(chan struct{}, 24) // these mostly wait
	var codes sync.WaitGroup
	var incidents incidents
	for _, code := range drawCodes(t) {
		rows := table[code]
		codes.Go(func() {
			var played []*scene
			for _, r := range rows {
				places := bubbles
				if r.realTime {
					places = inRealTime
				}
				places <- struct{}{}
				t.Run(r.title(), func(t *testing.T) {
					r.run(t, func(s *scene) {
						s.playRow()
						played = append(played, s)
						incidents.add(s)
					})
				})
				<-places
			}
			followed := slices.ContainsFunc(played, func(s *scene) bool { return len(s.followed) > 0 })
			if commands := commandsIn(code.Kind().Remedy); len(played) == len(rows) && len(commands) > 0 && !followed {
				t.Errorf("no row of %s follows a command of its remedy: %q", code, commands)
			}
		})
	}
	codes.Wait()
	incidents.check(t)
}

// run starts the row's cluster and calls do, in a bubble unless the row needs real time.
func (r scenario) run(t *testing.T, do func(*scene)) {
	stage := func(t *testing.T) {
		s := newScene(t, r)
		defer s.repairDisks() // a node with a stalled disk cannot stop
		do(s)
	}
	if r.realTime {
		stage(t)
		return
	}
	var seconds atomic.Int64
	defer watchClock(t.Name(), &seconds)()
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		t.Cleanup(func() { close(ended) })
		go func() {
			for tick := time.Tick(time.Second); ; seconds.Add(1) {
				select {
				case <-tick:
				case <-ended:
					return
				}
			}
		}()
		stage(t)
	})
}

// watchClock ends the test binary if the clock of a bubble stops. Such a bubble would hang without a word until go test gives up.
func watchClock(name string, seconds *atomic.Int64) (stop func()) {
	const timeoutTicks = 40 // ticks, so a machine that is paused uses up only one
	ended := make(chan struct{})
	go func() {
		tick := time.Tick(time.Second)
		for last, still := int64(0), 0; still < timeoutTicks; still++ {
			select {
			case <-tick:
			case <-ended:
				return
			}
			if now := seconds.Load(); now != last {
				last, still = now, 0
			}
		}
		panic(name + ": the clock of the bubble stands still; a row that waits for a mutex or a socket needs realTime\n\n" + waitsThatStopTheClock())
	}()
	return func() { close(ended) }
}

// waitsThatStopTheClock returns the stacks of the goroutines in bubbles that are not durably blocked.
func waitsThatStopTheClock() string {
	all := make([]byte, 32<<20)
	stacks := strings.Split(string(all[:runtime.Stack(all, true)]), "\n\n")
	return strings.Join(slices.DeleteFunc(stacks, func(stack string) bool {
		head, _, _ := strings.Cut(stack, "\n")
		return !strings.Contains(head, "synctest bubble") || strings.Contains(head, "(durable)")
	}), "\n\n")
}

// playRow takes a row from a cluster without its finding to a cluster without it.
func (s *scene) playRow() {
	if s.row.realTime {
		s.hasten(max(s.row.code.Kind().Delay, finding.DefaultDelay), 2*time.Second)
	}
	s.scrapes = []samples{s.scrapeAll()}
	s.row.play(s)
	switch {
	case s.seen.Code == "":
		s.Fatal("the row does not call see")
	case len(s.followed) == 0 && !s.byHands:
		s.Fatal("the row calls neither follow nor byHand")
	case slices.ContainsFunc(s.followed, func(command string) bool { return strings.HasPrefix(command, "cluster mute ") }):
		s.seeMuted(s.subject)
	default:
		s.seeGone(s.subject)
	}
}

// hasten shortens the times of the row's code until the row ends, so that one of the length from takes the length to.
func (s *scene) hasten(from, to time.Duration) { s.Cleanup(finding.Hasten(s.row.code, int(from/to))) }

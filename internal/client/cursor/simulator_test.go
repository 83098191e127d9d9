package cursor_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The simulator runs the tables of up to three consumers against a model of a cluster, in one goroutine from one seed. Each request
// is several steps, between which anything else may happen. cluster_test.go has the model and the ledger with the invariants, and
// consumer_test.go does what live.Consumer and its owner do.
//
//	SIM_SEED=1 SIM_SEEDS=20000 go test -run TestSeeds ./internal/client/cursor
func TestSeeds(t *testing.T) {
	first, count := number(t, "SIM_SEED", testrun.Seed(t)), number(t, "SIM_SEEDS", 300)
	for seed := first; seed < first+count; seed++ {
		if broken := simulate(seed, 0, nil); broken != nil {
			t.Fatalf("SIM_SEED=%d SIM_SEEDS=1: %s, after\n%s", seed, broken.what, broken.history)
		}
	}
}

func TestTheSimulatorMakesEachTransition(t *testing.T) {
	missing := map[[2]cursor.State]bool{}
	for from, all := range cursor.Transitions {
		for _, to := range all {
			missing[[2]cursor.State{from, to}] = true
		}
	}
	for seed := uint64(0); len(missing) > 0; seed++ {
		if seed == 5000 {
			t.Fatalf("no run makes the transitions %v", missing)
		}
		simulate(seed, 0, func(from, to cursor.State) { delete(missing, [2]cursor.State{from, to}) })
	}
}

func TestASeedRepeatsItself(t *testing.T) {
	for seed := range uint64(10) {
		var runs [2][][2]cursor.State
		for i := range runs {
			simulate(seed, 0, func(from, to cursor.State) { runs[i] = append(runs[i], [2]cursor.State{from, to}) })
		}
		if !slices.Equal(runs[0], runs[1]) {
			t.Errorf("seed %d gives two runs", seed)
		}
	}
}

func number(t *testing.T, variable string, otherwise uint64) uint64 {
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}

// violation is a broken invariant.
type violation struct{ what, history string }

// run is one simulation.
type run struct {
	*rand.Rand
	cluster
	now       time.Time
	policy    cursor.Policy
	fault     cursor.Fault
	observe   func(from, to cursor.State)
	grouped   bool // the consumers are members; otherwise there is one, which assigns or follows
	follows   bool
	eager     bool // a rebalance revokes all partitions
	quiet     bool // nothing fails any more
	consumers []*consumer
	history   []line
}

type line struct {
	format string
	args   []any
}

func (r *run) log(format string, args ...any) { r.history = append(r.history, line{format, args}) }

func (r *run) violated(format string, args ...any) {
	var history strings.Builder
	for _, l := range r.history {
		fmt.Fprintf(&history, l.format+"\n", l.args...)
	}
	panic(&violation{fmt.Sprintf(format, args...), history.String()})
}

// sometimes is true for one call of n, until the run is quiet.
func (r *run) sometimes(n int) bool { return !r.quiet && r.IntN(n) == 0 }

func pick[T any](r *run, of ...T) T { return of[r.IntN(len(of))] }

// action is something that can happen, and how often.
type action struct {
	weight int
	do     func()
}

func simulate(seed uint64, fault cursor.Fault, observe func(from, to cursor.State)) (broken *violation) {
	defer func() {
		if cause := recover(); cause != nil {
			var is bool
			if broken, is = cause.(*violation); !is {
				panic(fmt.Sprintf("seed %d: %v", seed, cause))
			}
		}
	}()
	r := newRun(seed, fault, observe)
	var urn []func()
	for _, a := range r.actions() {
		for range a.weight {
			urn = append(urn, a.do)
		}
	}
	for range 900 {
		r.now = r.now.Add(time.Duration(r.IntN(200)) * time.Millisecond)
		pick(r, urn...)()
	}
	r.settle()
	return nil
}

func newRun(seed uint64, fault cursor.Fault, observe func(from, to cursor.State)) *run {
	r := &run{Rand: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(0, 0), fault: fault, observe: observe}
	r.policy = cursor.Policy{
		Reset:      pick(r, cursor.Earliest, cursor.Latest, cursor.Latest, cursor.ByTime, cursor.None),
		OutOfRange: pick(r, cursor.ResetGiven, cursor.KeepOldest),
		Resume:     pick(r, cursor.AtTaken, cursor.AtFinished),
		Commits:    pick(r, cursor.OnRequest, cursor.ByOwner, cursor.Automatic),
		LateTopics: pick(r, cursor.LateByReset, cursor.LateFromStart),
	}
	r.grouped, r.follows, r.eager, r.byName = r.IntN(4) > 0, r.IntN(2) == 0, r.IntN(2) == 0, r.IntN(2) == 0
	r.log("%+v grouped=%t follows=%t eager=%t byName=%t", r.policy, r.grouped, r.follows, r.eager, r.byName)
	r.create()
	for range 6 {
		r.write()
	}
	count := 1
	if r.grouped {
		count += r.IntN(3)
	}
	for n := range count {
		r.consumers = append(r.consumers, r.start(n))
	}
	return r
}

// actions returns what happens in a run. Each run leaves out some kinds of trouble, so that the others are not hidden.
func (r *run) actions() []action {
	by := func(do func(*consumer)) func() { return func() { do(pick(r, r.consumers...)) } }
	trouble := func(limit int) int { return r.IntN(2) * (1 + r.IntN(limit)) }
	return []action{
		{20, r.write},
		{60, by((*consumer).attend)},
		{40, by((*consumer).poll)},
		{15, by((*consumer).finish)},
		{25, by((*consumer).commit)},
		{25, by((*consumer).callBack)},
		{10, by((*consumer).heartbeat)},
		{8, by(r.assign)},
		{trouble(3), by(r.revoke)},
		{trouble(2), by(r.drop)},
		{trouble(2), by(r.restart)},
		{trouble(2), by((*consumer).seek)},
		{trouble(2), by((*consumer).pause)},
		{trouble(1), by((*consumer).reload)},
		{trouble(2), r.replace},
		{trouble(1), r.grow},
		{trouble(3), r.trim},
		{trouble(3), r.truncate},
		{trouble(3), r.compact},
	}
}

// settle lets the trouble end, and checks that each cursor comes to the end of its log.
func (r *run) settle() {
	r.quiet = true
	r.log("quiet")
	if r.topic == nil {
		r.create()
	}
	for _, c := range r.consumers {
		for _, p := range c.table.Assigned() {
			c.table.Pause(p, false)
		}
	}
	for round := 0; ; round++ {
		for _, c := range r.consumers {
			r.now = r.now.Add(time.Second)
			c.heartbeat()
			r.assign(c)
			c.callBack()
			c.attend()
			c.poll()
			c.finish()
			c.commit()
		}
		behind := r.behind()
		if behind == "" && round > 20 {
			break
		}
		if round == 500 {
			r.violated("5: %s", behind)
		}
	}
	for _, c := range r.consumers {
		for _, p := range c.table.Assigned() {
			if at, _ := c.table.Cursor(p); at.State == cursor.Reading && r.reads(p, c) {
				r.logOf(p).check(r, "1: at the end", at.At, func(rec *record) bool { return rec.taken })
			}
		}
	}
}

// behind names a partition that is neither read to its end nor blocked, or returns "".
func (r *run) behind() string {
	for n, l := range r.topic.logs {
		p, c := partition(n), r.consumers[0]
		if r.grouped {
			c = r.owners[p].consumer
		} else if !r.follows && n >= assignedPartitions {
			continue
		}
		if c == nil {
			return fmt.Sprintf("%v has no owner", p)
		}
		at, _ := c.table.Cursor(p)
		blocked := at.State == cursor.Blocked && r.policy.Reset == cursor.None
		atEnd := at.State == cursor.Reading && len(l.from(at.At.Offset)) == 0 && l.endOf(at.At.Epoch) >= at.At.Offset
		if at.TopicID != r.topic.id || !blocked && !atEnd {
			return fmt.Sprintf("%v is %v at %v in %s, with %v", p, at.State, at.At, c.name, at.Err)
		}
	}
	return ""
}

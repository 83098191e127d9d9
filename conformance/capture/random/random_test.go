package random

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const episodes = 5

// TestMain lets the trials of all servers run at once, since a trial mostly waits.
func TestMain(m *testing.M) {
	testrun.Overlap()
	m.Run()
}

// engine is one version of a database product.
type engine interface {
	// events returns what may happen to it, beside the events that all engines share.
	events() []event
	// start returns a new server for a trial. It may draw its own part of the setup.
	start(*trial) database
}

var engines = []struct {
	name    string
	install func(*testing.T) engine
}{
	{"PostgreSQL15", func(t *testing.T) engine { return newPostgres(t, 15) }},
	{"PostgreSQL18", func(t *testing.T) engine { return newPostgres(t, 18) }},
	{"MariaDB", func(t *testing.T) engine { return newMySQL(t, mysqlserver.MariaDB) }},
	{"MySQL8.4", func(t *testing.T) engine { return newMySQL(t, mysqlserver.MySQL8) }},
	{"MySQL9", func(t *testing.T) engine { return newMySQL(t, mysqlserver.MySQL9) }},
}

// event is something in the life of a database or its connector.
type event struct {
	name   string
	weight int
	run    func(*trial)
	once   bool // it needs a server that is prepared for it, so a plan has at most one such event
	noSink bool // it leaves a sink with rows that the table lacks
	costly bool // it takes more CPU time than the rest of a trial
}

type episode struct {
	event
	seed uint64
}

// plan is what a seed has chosen. Each episode has a seed of its own, so the others stay the same without it.
type plan struct {
	seed     uint64
	episodes []episode
	all      []episode // before shrinking; the setup depends on them
	huge     bool      // its large rows have 250 MB
}

func newPlan(seed uint64, events []event) plan {
	var urn []event
	for _, e := range events {
		urn = append(urn, slices.Repeat([]event{e}, e.weight)...)
	}
	p, random := plan{seed: seed}, rand.New(rand.NewPCG(seed, 0))
	for range episodes {
		e := pick(random, urn...)
		p.episodes = append(p.episodes, episode{e, random.Uint64()})
		if e.once {
			urn = slices.DeleteFunc(urn, func(e event) bool { return e.once })
		}
	}
	p.all = p.episodes
	p.huge = random.IntN(12) == 0 && (p.has("large row") || p.has("large row elsewhere"))
	return p
}

func (p plan) costly() bool {
	return p.huge || slices.ContainsFunc(p.all, func(e episode) bool { return e.costly })
}

func (p plan) has(name string) bool {
	return slices.ContainsFunc(p.all, func(e episode) bool { return e.name == name })
}

func (p plan) String() string {
	var names []string
	for _, e := range p.episodes {
		names = append(names, e.name)
	}
	text := "[" + strings.Join(names, ", ") + "]"
	if p.huge {
		text += " with 250 MB"
	}
	return text
}

func pick[T any](random *rand.Rand, among ...T) T { return among[random.IntN(len(among))] }

func setting(t *testing.T, name string, usual int) int {
	text := os.Getenv(name)
	if text == "" {
		return usual
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%s is not a positive number", name, text)
	}
	return n
}

func TestRandomLives(t *testing.T) {
	seeds := 1
	if testrun.Long() {
		seeds = 200
	}
	first, seeds, lanes := testrun.Seed(t), setting(t, "SEEDS", seeds), setting(t, "LANES", 2)
	sample := !testrun.Long() && os.Getenv("SEEDS") == "" && os.Getenv("EVENT") == ""
	shared := startCluster(t, node.Binary)
	for i, kind := range engines {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			e, next := kind.install(t), make(chan plan, seeds)
			from := first
			if sample { // a seed gives similar servers the same plan
				from += 100 * uint64(i)
			}
			for _, p := range plans(t, e, from, seeds, sample) {
				next <- p
			}
			close(next)
			var running sync.WaitGroup
			for range lanes {
				running.Go(func() {
					l := &lane{cluster: shared, t: t}
					for p := range next {
						t.Run(fmt.Sprint(p.seed), func(t *testing.T) { l.judge(t, e, p) })
					}
				})
			}
			running.Wait()
		})
	}
}

// plans returns those of the next n seeds. With $EVENT, only seeds whose plan has that event count. With cheap, costly ones do not.
func plans(t *testing.T, e engine, seed uint64, n int, cheap bool) (all []plan) {
	events, wanted := append(e.events(), sharedEvents...), os.Getenv("EVENT")
	if wanted != "" && !slices.ContainsFunc(events, func(e event) bool { return e.name == wanted }) {
		t.Fatalf("this server has no event %q", wanted)
	}
	for ; len(all) < n; seed++ {
		if p := newPlan(seed, events); (wanted == "" || p.has(wanted)) && !(cheap && p.costly()) {
			all = append(all, p)
		}
	}
	return all
}

// judge runs a plan, and shrinks it if it fails.
func (l *lane) judge(t *testing.T, e engine, p plan) {
	failure := l.try(t, e, p)
	if failure == nil {
		t.Log(p)
		return
	}
	if failure.late {
		testrun.TimedOut(t, "SEED=%d SEEDS=1 %s\n%s", p.seed, p, failure)
	}
	t.Errorf("SEED=%d SEEDS=1 %s\n%s", p.seed, p, failure)
	if os.Getenv("SHRINK") == "no" {
		return
	}
	for i := len(p.episodes) - 1; i >= 0; i-- {
		shorter := p
		shorter.episodes = slices.Delete(slices.Clone(p.episodes), i, i+1)
		if i >= failure.begun {
			p = shorter
		} else if again := l.try(t, e, shorter); again != nil && again.invariant == failure.invariant {
			p = shorter
		}
	}
	t.Logf("it also fails with the episodes %s", p)
}

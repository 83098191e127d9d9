package mirror_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/mirror"
)

// simulation runs two real mirror processes between two real brokers on a fake clock. A seed chooses what the clients do in the active
// region, when processes are restarted, killed or disconnected, when topics are compacted, and when the clients fail over. After every
// step, the active region must equal a model of what the clients have done. The order of goroutines is not part of the seed.
type simulation struct {
	*pair
	random          *rand.Rand
	processes       [2]process
	active, passive *site

	log     []string          // of the topic log
	table   map[string]string // of the compacted topic table
	read    int               // how many records of log the group has read
	segment string            // segment.ms of log
	readers []string          // users with an ACL on log
}

type process struct {
	links *links
	stop  func()
}

func (s *simulation) start() process {
	l := &links{cut: map[string]bool{}, open: map[string][]net.Conn{}}
	options := func(props map[string]string) ([]kgo.Opt, error) {
		region := s.sites[strings.TrimSuffix(props["bootstrap.servers"], ":1")]
		return append(region.KafkaOpts(), kgo.Dialer(l.dial(region.name, region.Dialer()))), nil
	}
	return process{l, begin(s.T, &mirror.Runner{Layout: s.runner.Layout, Client: options, Log: s.world.log(), Report: true})}
}

func (p process) disconnect(cut bool) {
	p.links.set("A", cut)
	p.links.set("B", cut)
}

var simulatedSteps = map[string]func(*simulation){
	"produce": func(s *simulation) {
		key, value := fmt.Sprint(s.random.IntN(2)), fmt.Sprint(len(s.log))
		s.active.put("log", key+"="+value)
		s.active.put("table", key+"="+value)
		s.log, s.table[key] = append(s.log, key+"="+value), value
	},
	"consume": func(s *simulation) {
		if s.read < len(s.log) {
			s.read += 1 + s.random.IntN(len(s.log)-s.read)
			s.active.commit("g", "log", s.active.records("log")[s.read-1].Offset+1)
		}
	},
	"configure": func(s *simulation) {
		s.segment = fmt.Sprint(7_000_000 + s.random.IntN(1000))
		s.active.configure("log", "segment.ms", s.segment)
	},
	"grant or revoke": func(s *simulation) {
		if s.readers == nil {
			s.readers = []string{"billing"}
			s.active.grant(reads("billing", "log"))
		} else {
			s.readers = nil
			s.active.revoke(reads("billing", "log"))
		}
	},
	"compact": func(s *simulation) {
		s.active.compact("table", statesTopic, blocksTopic, "mm2-sync.internal", "mm2-sync-groups.internal")
	},
	"create a topic": func(s *simulation) { s.active.CreateTopic(fmt.Sprint("topic-", s.random.Uint32()), 1) },
	"restart or kill": func(s *simulation) {
		p := &s.processes[s.random.IntN(2)]
		p.disconnect(s.random.IntN(2) == 0)
		p.stop()
		*p = s.start()
	},
	"disconnect": func(s *simulation) {
		p := s.processes[s.random.IntN(2)]
		p.disconnect(true)
		time.Sleep(time.Duration(s.random.IntN(20)) * time.Second)
		p.disconnect(false)
	},
	"fail over": func(s *simulation) {
		s.promote(s.passive)
		s.active, s.passive = s.passive, s.active
	},
}

func (s *simulation) check(in *site) {
	s.Helper()
	s.is("the log in "+in.name, in.pairs("log"), fmt.Sprint(s.log))
	table := map[string]string{}
	for _, r := range in.records("table") {
		table[string(r.Key)] = string(r.Value)
	}
	s.is("the table in "+in.name, table, fmt.Sprint(s.table))
	offset := in.offset("g", "log")
	read := slices.DeleteFunc(in.records("log"), func(r *kgo.Record) bool { return r.Offset >= offset })
	s.is("records that the group has read in "+in.name, len(read), fmt.Sprint(s.read))
	s.is("segment.ms in "+in.name, in.config("log", "segment.ms"), s.segment)
	s.is("readers in "+in.name, in.users("log"), fmt.Sprint(s.readers))
}

func simulate(t *testing.T, random *rand.Rand) {
	p := newPair(t, true)
	s := &simulation{pair: p, random: random, active: p.a, passive: p.b, table: map[string]string{}, segment: "7000000"}
	p.a.CreateTopic("log", 1, "segment.ms", s.segment)
	p.a.CreateTopic("table", 1, "cleanup.policy", "compact")
	p.a.commit("g", "log", 0)
	p.run()
	p.stop() // this runner remains for the operator's commands
	s.processes = [2]process{s.start(), s.start()}
	names := append(slices.Sorted(maps.Keys(simulatedSteps)), "produce", "produce", "produce")
	for range 40 {
		name := names[random.IntN(len(names))]
		t.Log(name, "in", s.active.name)
		simulatedSteps[name](s)
		time.Sleep(time.Duration(random.IntN(3) * random.IntN(int(interval))))
		s.check(s.active)
	}
	time.Sleep(2 * time.Minute)
	s.check(p.a)
	s.check(p.b)
	s.verify()
}

func TestSimulatedProcesses(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	seed, runs := testrun.Seed(t), uint64(2)
	if testrun.Long() {
		runs = 30
	}
	for run := range runs {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { simulate(t, rand.New(rand.NewPCG(seed, run))) })
		})
	}
}

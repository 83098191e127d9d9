package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const fleetRacks = 3

// fleetSettings let a hundred nodes share a few processors and one disk.
const fleetSettings = `controller.listener.names=CONTROLLER
min.insync.replicas=2
broker.session.timeout.ms=30000
broker.heartbeat.interval.ms=1000
controller.quorum.fetch.timeout.ms=10000
initial.broker.registration.timeout.ms=600000
replica.fetch.wait.max.ms=10000
log.sync.stall.timeout.ms=120000
log.reserve.bytes=1048576
http.listeners=http://127.0.0.1:0
`

// fleet is a cluster of three controllers and any number of brokers in three racks, each a process.
type fleet struct {
	b                    *testing.B
	dir, voters          string
	controllers, brokers []*fleetNode // a broker's id is its index
	client               *kgo.Client
}

type fleetNode struct {
	*process.Process
	id    int
	addr  string
	serve []string
	// counted is the CPU time of the process that earlier steps have reported.
	counted time.Duration
}

func startFleet(b *testing.B, brokers int) *fleet {
	f := &fleet{b: b, dir: b.TempDir()}
	var voters []string
	for i := range 3 {
		n := &fleetNode{id: 100_000 + i, addr: process.FreeAddr(b)}
		f.controllers = append(f.controllers, n)
		voters = append(voters, fmt.Sprintf("%d@%s", n.id, n.addr))
	}
	f.voters = strings.Join(voters, ",")
	for _, n := range f.controllers {
		f.format(n, "process.roles=controller\nlisteners=CONTROLLER://"+n.addr)
	}
	f.start(f.controllers)
	f.grow(brokers)
	var err error
	if f.client, err = kgo.NewClient(kgo.SeedBrokers(f.seeds()...), kgo.MetadataMinAge(100*time.Millisecond)); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(f.client.Close)
	return f
}

// seeds returns the address of one broker in each rack.
func (f *fleet) seeds() (addrs []string) {
	for _, n := range f.brokers[:fleetRacks] {
		addrs = append(addrs, n.addr)
	}
	return addrs
}

func (f *fleet) nodes() []*fleetNode { return slices.Concat(f.controllers, f.brokers) }

func (f *fleet) rack(number int) []*fleetNode {
	return slices.DeleteFunc(slices.Clone(f.brokers), func(n *fleetNode) bool { return n.id%fleetRacks != number })
}

// grow starts further brokers, until there are so many.
func (f *fleet) grow(brokers int) {
	had := len(f.brokers)
	for id := had; id < brokers; id++ {
		n := &fleetNode{id: id, addr: process.FreeAddr(f.b)}
		f.format(n, fmt.Sprintf("process.roles=broker\nlisteners=PLAINTEXT://%s\nbroker.rack=rack%d", n.addr, id%fleetRacks))
		f.brokers = append(f.brokers, n)
	}
	f.start(f.brokers[had:])
}

func (f *fleet) format(n *fleetNode, own string) {
	data := filepath.Join(f.dir, strconv.Itoa(n.id))
	file := data + ".properties"
	text := fmt.Appendf(nil, "%snode.id=%d\nlog.dirs=%s\ncontroller.quorum.voters=%s\n%s\n", fleetSettings, n.id, data, f.voters, own)
	if err := os.WriteFile(file, text, 0o644); err != nil {
		f.b.Fatal(err)
	}
	format, serve := millraceNode(f.b, file)
	if out, errOut, err := process.Run(3*time.Minute, format[0], format[1:]...); err != nil {
		f.b.Fatalf("format: %v\n%s%s", err, out, errOut)
	}
	n.serve = serve
}

func (f *fleet) start(nodes []*fleetNode) {
	for _, n := range nodes {
		n.Process = process.Start(f.b, fmt.Sprint("node ", n.id), exec.Command(n.serve[0], n.serve[1:]...))
		n.counted = 0
	}
}

func (f *fleet) kill(nodes []*fleetNode) {
	for _, n := range nodes {
		n.Signal(os.Kill) // all at once; Kill waits
	}
	for _, n := range nodes {
		n.Kill()
		n.Process = nil
	}
}

// running returns the nodes that were not killed.
func running(nodes []*fleetNode) []*fleetNode {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *fleetNode) bool { return n.Process == nil })
}

// await polls until a check returns no error. No node may end meanwhile.
func (f *fleet) await(check func() error) {
	for began := time.Now(); ; time.Sleep(time.Second) {
		err := check()
		for _, n := range running(f.nodes()) {
			if n.Exited() {
				f.b.Fatalf("node %d has ended:\n%s", n.id, n.Output())
			}
		}
		switch {
		case err == nil:
			return
		case time.Since(began) > *largeTimeout:
			testrun.TimedOut(f.b, "%v", err)
		}
	}
}

// cost returns the CPU time of all these nodes since the last call, and the most memory that one has beside the pages of the binary.
func (f *fleet) cost(nodes []*fleetNode) (cpu time.Duration, memory int64) {
	for _, n := range running(nodes) {
		used := cpuTime(f.b, n.Pid())
		cpu += used - n.counted
		n.counted = used
		var size, resident, shared int64
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.Pid()))
		if err == nil {
			_, err = fmt.Sscan(string(text), &size, &resident, &shared)
		}
		if err != nil {
			f.b.Fatal(err)
		}
		memory = max(memory, (resident-shared)*int64(os.Getpagesize()))
	}
	return cpu, memory
}

package runbooks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Each topic gets these records, in three segments. A copy of its directory is taken before the last one.
//
//	offset   0  1  2 (aborted)  3 (marker)  │  4  5  │  6  7 (open transaction)
var everything = []string{"0", "1", "4", "5", "6"}

// runbook is one procedure, which gets a topic of its own.
type runbook struct {
	name string
	// do changes the files of a stopped node.
	do func(*replica)
	// want is what a read_committed consumer gets afterwards.
	want []string
	// onKafka replaces want where Kafka does worse, and is nil otherwise.
	onKafka []string
	// lost is what `millrace log accept-loss` reports, or "" if the procedure must work without it. Kafka accepts each loss silently.
	lost string
}

var onlyReplica = []runbook{
	{name: "move to another log directory", do: (*replica).move, want: everything},
	{name: "delete the offset and time indexes", do: deleting("*.index", "*.timeindex"), want: everything},
	{name: "delete all indexes", do: deleting("*index"), want: everything},
	{name: "delete the snapshots", do: deleting("*.snapshot"), want: everything,
		onKafka: []string{"0", "1", "4", "5", "6", "7"}}, // it forgets the open transaction
	{name: "delete the leader epoch checkpoint", do: deleting("leader-epoch-checkpoint"), want: everything},
	{name: "delete all but the segments", do: deleting("*index", "*.snapshot", "*checkpoint", "partition.metadata"), want: everything,
		onKafka: []string{}}, // it does not take a log without a topic id
	{name: "restore an older copy", do: (*replica).restore, want: everything[:4], lost: "6 to 7"},
	{name: "delete the oldest segment", do: deleting("*00.*"), want: everything[2:], lost: "0 to 3"},
	{name: "delete a middle segment", do: deleting("*04.log"), want: []string{"0", "1", "6"}, lost: "4 to 5"},
	{name: "delete the partition", do: deleting("."), lost: "0 to 7"},
}

var follower = []runbook{
	{name: "delete the partition", do: deleting("."), want: everything},
	{name: "empty the partition", do: deleting("*"), want: everything},
	{name: "restore an older copy", do: (*replica).restore, want: everything},
	{name: "delete the newest segment", do: deleting("*06.*"), want: everything},
}

func TestRunbooks(t *testing.T) {
	for _, system := range []struct {
		name  string
		start func(t *testing.T, nodes int, settings map[string]string) *cluster
	}{{"Millrace", startMillrace}, {"Kafka", startKafka}} {
		t.Run(system.name+"/only replica", func(t *testing.T) {
			dirs := []string{t.TempDir(), t.TempDir()}
			c := system.start(t, 1, map[string]string{"log.dirs": dirs[0] + "," + dirs[1]})
			c.dirs = dirs
			c.run(onlyReplica, 1)
		})
		t.Run(system.name+"/follower", func(t *testing.T) {
			if system.name == "Kafka" { // it restarts three JVMs
				testrun.NeedsWhole(t)
			}
			system.start(t, 3, map[string]string{}).run(follower, 2, 3, 1)
		})
	}
}

// run applies all procedures to node 1 in one stop. In a second stop it deletes the checkpoints of the log directories.
func (c *cluster) run(runbooks []runbook, assignment ...int32) {
	var replicas []*replica
	for i := range runbooks {
		r := &replica{cluster: c, topic: fmt.Sprint("runbook", i), copy: c.t.TempDir()}
		r.create(assignment)
		r.writeFirstSegments()
		replicas = append(replicas, r)
	}
	c.whileStopped(func() {
		for _, r := range replicas {
			c.must(os.CopyFS(r.copy, os.DirFS(r.dir())))
		}
	})
	for _, r := range replicas {
		r.awaitISR(len(assignment))
		r.writeLastSegment()
	}
	c.whileStopped(func() {
		for i, r := range replicas {
			runbooks[i].do(r)
			c.acceptLoss(r.topic+"-0", runbooks[i].lost)
		}
	})
	check := func(when string) {
		for i, r := range replicas {
			r.awaitLastSegment(len(assignment))
			want := runbooks[i].want
			if c.isKafka && runbooks[i].onKafka != nil {
				want = runbooks[i].onKafka
			}
			if got := r.readFromNodeOne(); !slices.Equal(got, want) {
				c.t.Errorf("%s%s: a consumer gets %v; want %v", runbooks[i].name, when, got, want)
			}
		}
	}
	check("")
	c.whileStopped(func() {
		for _, dir := range c.dirs {
			c.remove(filepath.Join(dir, "*-checkpoint"))
		}
	})
	check(", and then delete the checkpoints")
	for _, r := range replicas {
		r.write(c.client(), "next", 1)
	}
}

func deleting(patterns ...string) func(*replica) {
	return func(r *replica) {
		dir := r.dir()
		for _, pattern := range patterns {
			r.remove(filepath.Join(dir, pattern))
		}
	}
}

func (r *replica) move() {
	from := r.dir()
	other := r.dirs[1-slices.Index(r.dirs, filepath.Dir(from))]
	r.must(os.Rename(from, filepath.Join(other, filepath.Base(from))))
}

func (r *replica) restore() {
	dir := r.dir()
	r.remove(dir)
	r.must(os.CopyFS(dir, os.DirFS(r.copy)))
}

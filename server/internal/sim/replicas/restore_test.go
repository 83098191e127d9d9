package replicas

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/planted"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A copy from the last moments of a broker has the stamp that the controller knows. The follower's watermark shows the loss.
func TestAFollowerObjectsToALeaderOnAnOlderDisk(t *testing.T) {
	run := func(o Options) error {
		w := newWorld(new(timeline), 1, o)
		w.mix, w.Brokers = &mix{factor: 2, minISR: 2, calm: 1}, 2
		_, err := w.outcome(1, func() {
			w.boot()
			w.run(time.Second)
			w.head.createTopic()
			for p := range int32(partitions) {
				w.produce(p)
			}
			w.run(2 * time.Second)
			restored, witness := w.nodes[0], w.nodes[1]
			snapshot := restored.disk.CrashClone(vfs.CrashOptions{All: true})
			w.run(3 * time.Second)
			witness.keepDown(9 * time.Second)
			restored.keepDown(4 * time.Second)
			w.run(6 * time.Second)
			stamp, err := vfs.ReadFile(restored.disk, logDir+"/millrace-stamp")
			if err == nil {
				err = vfs.WriteFileAtomic(snapshot, logDir+"/millrace-stamp", stamp)
			}
			if err != nil {
				t.Fatal(err)
			}
			restored.disk = snapshot
			w.run(11 * time.Second)
			if leader := w.head.partition(0).Leader; leader != restored.id {
				t.Fatalf("the leader is %d, so the history shows nothing", leader)
			}
			w.await(w.converged)
			w.rest = true
			w.run(w.now + restFor)
			for p := range int32(partitions) {
				w.checkDrawn(p)
			}
		})
		return err
	}
	if err := run(Options{}); err != nil {
		t.Error(err)
	}
	if planted.Enabled && run(Options{Broken: replica.BelievesLeader}) == nil {
		t.Error("no record is lost when the follower believes its leader")
	}
}

func TestPlantedBugsOfSlowEventsAreFound(t *testing.T) {
	testrun.Needs(t, "planted bugs", planted.Enabled)
	for name, c := range map[string]struct {
		bugs Options
		says string
	}{
		"elects an older copy of a disk":       {Options{Bug: TrustsRestored, Broken: replica.BelievesLeader}, ""},
		"acknowledges DeleteRecords by itself": {Options{Broken: replica.DeletesAlone}, "records are back"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := number("SIM_SEED", 1); seed <= 1000; seed++ {
				if mix := strings.Fields(mixOf(seed)); !slices.Contains(mix, "slow") || slices.Contains(mix, "replicas=1") {
					continue
				}
				if r, err := RunDrawn(seed, c.bugs); err != nil {
					if t.Logf("%s: found by %v", r.Mix, err); !strings.Contains(err.Error(), c.says) {
						t.Errorf("want a violation that says %q", c.says)
					}
					return
				}
			}
			t.Error("not found within 1,000 seeds")
		})
	}
}

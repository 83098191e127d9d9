package programs

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestKills sends SIGKILL to the job and to a broker. With WHOLE it kills each broker in turn, and so every leader and coordinator.
func TestKills(t *testing.T) {
	eachProgram(t, programs, func(t *testing.T, p program) {
		cluster := startCluster(t, 3, nil)
		j := newJob(t, p, cluster.Addr)
		j.env["SESSION_MS"] = "10000" // the restarted job waits until its former member has expired
		j.start()
		j.verify("after the start", p.guarantee)

		j.makeBusy()
		j.process.Kill()
		j.start()
		j.verify("after the kill of the job", p.guarantee)

		for range testrun.Size(1, 3) {
			j.makeBusy()
			cluster.Kill()
			if p.hangsWithoutCoordinator {
				j.process.Kill()
				j.start()
			}
			j.verify("after the kill of a broker", p.guarantee)
			cluster.Restart(t)
			awaitInSync(t, cluster.Addr)
		}
		j.verify("at the end", p.guarantee)
	})
}

// makeBusy returns when the job has just written output, which it is unlikely to have committed, and has more input.
func (j *job) makeBusy() {
	j.t.Helper()
	check(j.t, j.feed(30))
	check(j.t, j.awaitProcessed())
	check(j.t, j.feed(30))
}

func awaitInSync(t *testing.T, brokers string) {
	oracle.AwaitBrokers(t, strings.Split(brokers, ","), timeout)
	admin, tick := kadm.NewClient(newClient(t, brokers)), time.Tick(time.Second)
	testrun.Await(t, timeout, "all replicas in sync", func() bool {
		<-tick
		topics, err := admin.ListTopicsWithInternal(t.Context())
		inSync := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { inSync = inSync && len(p.ISR) == len(p.Replicas) })
		return inSync
	})
}

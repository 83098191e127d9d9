package programs

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestMoveFromKafka follows docs/move/applications.md. The stop is clean, so even a program with at-least-once output repeats nothing.
func TestMoveFromKafka(t *testing.T) {
	testrun.NeedsLong(t)
	source := oracle.Start(t, smallInternalTopics).Addr
	oracle.AwaitBrokers(t, []string{source}, timeout)
	documented := slices.DeleteFunc(slices.Clone(programs), func(p program) bool { return p.resume == nil })
	eachProgram(t, documented, func(t *testing.T, p program) {
		j := newJob(t, p, source)
		j.env["FLINK_CHECKPOINT_MS"] = "86400000" // the savepoint then has a transaction with records, as that of a busy job does
		check(t, j.feed(200))
		j.start()
		check(t, j.awaitProcessed())

		target := startCluster(t, 1, nil).Addr
		millrace(t, target, fmt.Sprintf("link create old --from %s --topics %s-.* --groups %[2]s", source, p.name))
		check(t, j.feed(100))
		j.stop()
		check(t, j.feed(100)) // the job must find this backlog in the new cluster

		plan := planOf(t, target)
		t.Log(plan)
		named := regexp.MustCompile(p.outputTopic() + `\b.*transactional ids: "` + p.name + "-").MatchString(plan)
		if named != (p.guarantee == exactlyOnce) {
			t.Errorf("whether the plan names the job's transactional ids is %v", named)
		}
		millrace(t, target, "link promote old --all")

		j.connect(target)
		j.env["FLINK_CHECKPOINT_MS"] = "2000"
		p.resume(j)
		j.verify("after the move", exactlyOnce)
		j.verify("at the end", exactlyOnce)
		millrace(t, target, "link verify old")
	})
}

// planOf returns the plan of the promotion once nothing blocks it.
func planOf(t *testing.T, target string) (plan string) {
	tick := time.Tick(3 * time.Second)
	testrun.Await(t, timeout, "a plan without obstacles", func() bool {
		<-tick
		out, errOut, err := node.Run(t, "", "link", "promote", "old", "--all", "--plan", "-b", target)
		plan = out + errOut
		return err == nil
	})
	return plan
}

// resumeFlink first shows that the steps are necessary, and then that they still work after that failed start.
func resumeFlink(j *job) {
	j.start()
	j.process.AwaitOutput(j.t, "InvalidPidMappingException", timeout)
	j.process.Kill()

	const option = "execution.state-recovery.ignore-unclaimed-state=true"
	if !bytes.Contains(readFile(j.t, "../../docs/move/applications.md"), []byte(option)) {
		j.t.Errorf("the manual does not name %s", option)
	}
	j.env["FLINK_SINK_UID"] = "sink-2"
	j.command = append(j.command, option)
	j.start()
}

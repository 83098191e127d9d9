package share

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// month is a queue with the default share.auto.offset.reset, and with a dead-letter topic.
type month struct {
	*queue
	cluster    *node.Node
	partitions int
	jobs       int // in each step
}

// TestAMonthOfShareGroups compares what the workers of a queue got with what its producer wrote. The long form has three nodes, a Java
// worker beside that of franz-go, and more jobs.
func TestAMonthOfShareGroups(t *testing.T) {
	testrun.Needs(t, "the default servers", os.Getenv("SHARE_SERVER") != "kafka")
	m, nodes := &month{partitions: 2, jobs: 40}, 1
	if testrun.Long() {
		m.jobs, nodes = 5000, 3
	}
	m.cluster = node.StartCluster(t, nodes, map[string]string{"group.share.min.record.lock.duration.ms": "1000",
		"group.share.record.lock.duration.ms": "60000", "group.share.min.heartbeat.interval.ms": "500", "group.share.heartbeat.interval.ms": "500",
		"log.retention.check.interval.ms": "500", "log.initial.task.delay.ms": "0"})
	m.queue = newQueue(t, m.cluster.Addr, "jobs", int32(m.partitions))
	m.command(t, "topic", "create", "dlq.jobs", "--config", "errors.deadletterqueue.group.enable=true")
	m.command(t, "config", "set", "group", m.group, "share.auto.offset.reset=latest", "errors.deadletterqueue.topic.name=dlq.jobs",
		"errors.deadletterqueue.copy.record.enable=true", "share.delivery.count.limit=5")

	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"scaling to zero and back", m.scaleToZero},
		{"slow jobs", m.slowJob},
		{"a poison record", m.poisonRecord},
		{"added partitions", m.addPartitions},
		{"retention overtakes the queue", m.overtake},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
		node.RequireNoFinding(t, "-b", m.addr)
	}
	for kind, times := range map[string]int{"old": 0, "backlog": 1, "slow": 0, "never": 5, "healthy": 1, "spread": 1, "expired": 0, "last": 1} {
		m.deliveries(t, kind, times) // the slow job has a worker of its own
	}
}

// drain runs workers until the group has a start offset and no lag in each partition, and then stops them.
func (m *month) drain(t *testing.T) {
	t.Helper()
	defer m.franz(t, "franz")()
	m.awaitNoLag(t)
}

func (m *month) awaitNoLag(t *testing.T) {
	t.Helper()
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	request.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: m.group}}
	testrun.Await(t, within, "a group without lag", func() bool {
		response, err := request.RequestWith(t.Context(), m.client)
		if err != nil || len(response.Groups) == 0 || len(response.Groups[0].Topics) == 0 {
			return false
		}
		partitions := response.Groups[0].Topics[0].Partitions
		return len(partitions) == m.partitions &&
			!slices.ContainsFunc(partitions, func(p kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) bool { return p.Lag != 0 })
	})
}

// scaleToZero stops the workers before their first job.
func (m *month) scaleToZero(t *testing.T) {
	m.write(t, "old", m.jobs)
	m.drain(t)
	m.write(t, "backlog", m.jobs)
	if testrun.Long() {
		m.java(t, "java")
		m.await(t, "the backlog done", m.final("backlog", "accept"))
	}
	m.drain(t)
}

// slowJob renews the lock of a job for longer than the lock lasts, while another worker waits for jobs.
func (m *month) slowJob(t *testing.T) {
	const lock, renewal = 5 * time.Second, 500 * time.Millisecond
	m.command(t, "config", "set", "group", m.group, fmt.Sprint("share.record.lock.duration.ms=", lock.Milliseconds()))
	defer m.command(t, "config", "set", "group", m.group, "share.record.lock.duration.ms=60000")
	m.write(t, "slow", 1)
	worker, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(m.addr, ",")...), kgo.ConsumeTopics(m.topic), kgo.ShareGroup(m.group))
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	jobs := worker.PollFetches(ctx).Records()
	if len(jobs) != 1 || string(jobs[0].Value) != "slow-0" {
		t.Fatalf("the slow worker got %v", jobs)
	}
	m.franz(t, "idle")
	ticks := time.Tick(renewal)
	for _, ack := range append(slices.Repeat([]kgo.AckStatus{kgo.AckRenew}, int(lock/renewal)+2), kgo.AckAccept) {
		<-ticks
		jobs[0].Ack(ack)
		if err := worker.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
	}
	m.awaitNoLag(t)
}

func (m *month) poisonRecord(t *testing.T) {
	m.write(t, "never", 1)
	m.write(t, "healthy", m.jobs)
	m.drain(t)
	var got string
	testrun.Await(t, within, "the dead letter", func() bool {
		got = m.command(t, "consume", "dlq.jobs")
		return got != ""
	})
	if got != "never-0\n" {
		t.Errorf("the dead-letter topic has %q", got)
	}
}

// addPartitions writes to the new partitions before the group knows them.
func (m *month) addPartitions(t *testing.T) {
	m.partitions += 2
	m.command(t, "topic", "alter", m.topic, "--partitions", fmt.Sprint(m.partitions))
	testrun.Await(t, within, "jobs in the last partition", func() bool {
		m.client.ForceMetadataRefresh()
		m.write(t, "spread", m.jobs)
		return slices.ContainsFunc(slices.Collect(maps.Keys(m.written)), func(at place) bool { return int(at.partition) == m.partitions-1 })
	})
	m.drain(t)
}

func (m *month) overtake(t *testing.T) {
	m.write(t, "expired", m.jobs)
	m.command(t, "config", "set", "topic", m.topic, "retention.ms=1")
	testrun.Await(t, within, "retention to delete all jobs", func() bool {
		var deleted int64
		starts, _ := kadm.NewClient(m.client).ListStartOffsets(t.Context(), m.topic)
		starts.Each(func(o kadm.ListedOffset) { deleted += o.Offset })
		return deleted == int64(len(m.written))
	})
	m.command(t, "config", "set", "topic", m.topic, "retention.ms=-1")
	if out := m.command(t, "group", "describe", m.group); !strings.Contains(strings.ReplaceAll(out, ",", ""), fmt.Sprint(m.jobs, " deleted before")) {
		t.Errorf("group describe prints\n%s", out)
	}
	m.drain(t)
	m.cluster.AwaitOutput(t, "a share group skips offsets", within)
	m.write(t, "last", m.jobs)
	m.drain(t)
}

package faults_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The causes in this file make the victim replicate a backlog into many cold logs, over a line of 10 Mbit/s. Small backlogs in many
// partitions are the worst case, because each log costs something once.

const (
	backlogTopic      = "backlog"
	backlogPartitions = 100
	backlogBytes      = 5_000_000
	// backlogRecords are the first record of each partition, without which a log has nothing to open, and one for the backlog.
	backlogRecords = 2 * backlogPartitions
)

// coldLogSettings close a log after two idle seconds, and keep the leaders where a failure has put them.
var coldLogSettings = []string{"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0", "balance.mode=off"}

func prepareBacklog(s *scenario) {
	s.createAssigned(backlogTopic, slices.Repeat([][]int{{s.witness, s.active, s.victim}}, backlogPartitions))
	s.awaitPreferredLeaders()
	s.writeToEachPartition(100)
	moveVictimAway(s)
	s.awaitColdLogs()
	s.awaitApplications()
}

func (s *scenario) writeToEachPartition(size int) {
	client := s.client(kgo.DefaultProduceTopic(backlogTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProduceRequestTimeout(time.Minute))
	defer client.Close()
	records := make([]*kgo.Record, backlogPartitions)
	for p := range records {
		records[p] = &kgo.Record{Partition: int32(p), Value: make([]byte, size)}
		rand.Read(records[p].Value)
	}
	require(s.t, client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// awaitColdLogs waits until the victim has closed all files of the backlog's topic.
func (s *scenario) awaitColdLogs() {
	await(s.t, "the victim's logs are cold", func() bool {
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", s.proc[s.victim].Pid()))
		return len(descriptors) > 0 && !slices.ContainsFunc(descriptors, func(descriptor string) bool {
			path, _ := os.Readlink(descriptor)
			return strings.Contains(path, "/"+backlogTopic+"-")
		})
	})
}

// awaitVictimInISRs asks the active controller's broker, because the victim's own metadata may be old.
func (s *scenario) awaitVictimInISRs(want bool) {
	testrun.Await(s.t, setupTimeout, fmt.Sprintf("the victim's membership in all ISRs is %v", want), func() bool {
		time.Sleep(200 * time.Millisecond)
		all := true
		s.topics(s.active).EachPartition(func(p kadm.PartitionDetail) { all = all && slices.Contains(p.ISR, int32(s.victim)) == want })
		return all
	})
}

func restartWithBacklog(s *scenario) {
	require(s.t, s.proc[s.victim].Stop(s.t, time.Minute))
	s.writeToEachPartition(backlogBytes / backlogPartitions)
	s.start(s.victim)
	s.awaitVictimInISRs(true)
}

// failOverWithBacklog kills the backlog's leader. Every write then needs the victim, and so does the quorum.
func failOverWithBacklog(s *scenario) {
	s.kill(s.witness)
	s.writeToEachPartition(backlogBytes / backlogPartitions)
}

func partitionWithBacklog(s *scenario) {
	cutFromPeers(s)
	s.awaitVictimInISRs(false)
	s.writeToEachPartition(backlogBytes / backlogPartitions)
	s.awaitApplications()
	s.repair()
	s.awaitVictimInISRs(true)
}

func lostBacklogRecords(s *scenario) (lost int) {
	await(s.t, "the backlog's leaders return their end offsets", func() bool {
		ends, err := kadm.NewClient(s.admin).ListEndOffsets(s.t.Context(), backlogTopic)
		lost = backlogRecords
		ends.Each(func(end kadm.ListedOffset) { lost -= int(min(end.Offset, backlogRecords/backlogPartitions)) })
		return err == nil && ends.Error() == nil
	})
	return lost
}

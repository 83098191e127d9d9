package broker

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// assignments are replicas whose log directory has not been reported to the controller yet (KIP-858).
type assignments struct {
	pending map[kafka.TopicIDPartition]kafka.DirectoryID
	sending bool // a goroutine is at work on them
}

// assignmentsPerRequest bounds one AssignReplicasToDirs, as Kafka does.
const assignmentsPerRequest = 2250

// AssignDirectory implements replica.Cluster: the controller is notified asynchronously, in one request with all
// other pending assignments, which is retried until it succeeds.
func (b *Broker) AssignDirectory(at kafka.TopicIDPartition, dir kafka.DirectoryID) {
	b.mu.Lock()
	b.assigns.pending[at] = dir
	start := !b.assigns.sending
	b.assigns.sending = true
	b.mu.Unlock()
	if start {
		b.run(b.sendAssignments)
	}
}

// sendAssignments runs until nothing waits.
func (b *Broker) sendAssignments(ctx context.Context) {
	select {
	case <-b.unfenced: // before that, the controller would not know the broker epoch
	case <-ctx.Done():
		return
	}
	backoff := retry.Between(backoffMin, backoffMax)
	var failures logthrottle.Streak
	for {
		b.mu.Lock()
		if len(b.assigns.pending) == 0 {
			b.assigns.sending = false
			b.mu.Unlock()
			return
		}
		request, sent := assignmentRequest(b.assigns.pending)
		request.BrokerID, request.BrokerEpoch = b.o.NodeID, b.lifecycle.epoch
		b.mu.Unlock()

		response, err := b.carry(ctx, b.self(), request, request.Info().MaxVersion)
		if err == nil {
			if code := response.(*wire.AssignReplicasToDirsResponse).ErrorCode; code != kafka.None {
				err = code
			}
		}
		if err != nil {
			failures.Fail(b.log, logthrottle.GracePeriod, "reporting the directories of replicas to the controller keeps failing; retrying. "+
				"Check that the active controller is reachable", "replicas", len(sent), "err", err)
			timer := time.NewTimer(backoff.Next())
			select {
			case <-timer.C:
			case <-ctx.Done():
				timer.Stop()
				return
			}
			continue
		}
		backoff.Reset()
		failures.End(b.log, "the controller has accepted this broker's assignment of replicas to log directories (AssignReplicasToDirs)")
		// A partition that the controller refused has been deleted or taken away: nothing is left to tell.
		b.mu.Lock()
		for at, dir := range sent {
			if b.assigns.pending[at] == dir {
				delete(b.assigns.pending, at)
			}
		}
		b.mu.Unlock()
	}
}

// assignmentRequest makes a request of what waits, in a fixed order, and returns what is in it.
func assignmentRequest(pending map[kafka.TopicIDPartition]kafka.DirectoryID) (*wire.AssignReplicasToDirsRequest, map[kafka.TopicIDPartition]kafka.DirectoryID) {
	order := slices.SortedFunc(maps.Keys(pending), func(a, b kafka.TopicIDPartition) int {
		dirA, dirB := pending[a], pending[b]
		return cmp.Or(bytes.Compare(dirA[:], dirB[:]), bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
	order = order[:min(len(order), assignmentsPerRequest)]
	request := &wire.AssignReplicasToDirsRequest{}
	sent := make(map[kafka.TopicIDPartition]kafka.DirectoryID, len(order))
	for _, at := range order {
		dir := pending[at]
		sent[at] = dir
		if n := len(request.Directories); n == 0 || request.Directories[n-1].ID != dir {
			request.Directories = append(request.Directories, wire.AssignReplicasToDirsRequestDirectories{ID: dir})
		}
		d := &request.Directories[len(request.Directories)-1]
		if n := len(d.Topics); n == 0 || d.Topics[n-1].TopicID != at.TopicID {
			d.Topics = append(d.Topics, wire.AssignReplicasToDirsRequestTopics{TopicID: at.TopicID})
		}
		t := &d.Topics[len(d.Topics)-1]
		t.Partitions = append(t.Partitions, wire.AssignReplicasToDirsRequestPartitions{PartitionIndex: at.Partition})
	}
	return request, sent
}

// DirFailed implements replica.Cluster: the next heartbeat, sent at once, tells the controller. A broker without a
// directory left cannot serve, nor can one whose metadata log lies in the directory that failed, and the node stops.
func (b *Broker) DirFailed(dir replica.Dir, remaining int, cause error) {
	// Verdict: harmless.
	b.log.Error("a log directory is offline, so its replicas are unavailable; repair the disk, and restart the node", logged.HasOwnFinding,
		"dir", dir.Path, "remaining", remaining, "err", cause)
	b.mu.Lock()
	b.lifecycle.dirFailed(dir.ID, time.Now())
	b.mu.Unlock()
	b.nudge()
	switch {
	case dir.ID == b.o.MetadataDir:
		b.o.Failed(kafka.KafkaStorageError.Errorf("the directory of the metadata log, %s, failed: %v", dir.Path, cause))
	case remaining == 0:
		b.o.Failed(kafka.KafkaStorageError.Errorf("no log directory is left: %s failed last: %v", dir.Path, cause))
	}
}

// SyncStalled implements replica.Cluster. Heartbeats would continue while the writes of clients hang. So if another broker can take over, the
// directory counts as offline until the disk answers. If it is the directory of the metadata log, this broker gets no more metadata and asks
// to be fenced. The only broker stays, to serve reads.
func (b *Broker) SyncStalled(dir replica.Dir, stalled time.Duration) {
	switch {
	case !b.othersServe():
		// Verdict: harmless.
		b.log.Error("no other broker can take over the partitions of a log directory whose fsync is stalled; reads continue, and writes "+
			"wait. Check the disk", logged.HasOwnFinding, "dir", dir.Path, "hanging", stalled)
	case dir.ID == b.o.MetadataDir:
		// Verdict: harmless.
		b.log.Error("resigning all partition leaderships, because fsync is stalled; check the disk",
			logged.HasOwnFinding, "dir", dir.Path, "hanging", stalled)
	default:
		// Verdict: harmless.
		b.log.Error("resigning the partition leaderships of a log directory, because fsync is stalled; check the disk", logged.HasOwnFinding,
			"dir", dir.Path, "hanging", stalled)
	}
	b.mu.Lock()
	b.stalls[dir.ID] = dir.Path
	b.reportStalls()
	b.mu.Unlock()
	b.nudge()
}

// reportStalls makes the next heartbeat report what has stalled, if other brokers can take over. Called with mu held.
func (b *Broker) reportStalls() {
	now, others := time.Now(), b.othersServe()
	_, metadata := b.stalls[b.o.MetadataDir]
	b.lifecycle.wantFence(metadata && others, now)
	for _, id := range sortedDirs(b.stalls) {
		if others && id != b.o.MetadataDir {
			b.lifecycle.dirStalled(id, now)
		}
	}
}

// SyncResumed implements replica.Cluster.
func (b *Broker) SyncResumed(dir replica.Dir, stalled time.Duration) {
	// Verdict: harmless.
	b.log.Warn("the stalled disk of a log directory has recovered", "dir", dir.Path, "after", stalled)
	b.mu.Lock()
	delete(b.stalls, dir.ID)
	b.lifecycle.dirResumed(dir.ID, time.Now())
	b.reportStalls()
	b.mu.Unlock()
	b.nudge()
}

// othersServe reports whether another broker is up, as far as the newest image says.
func (b *Broker) othersServe() bool {
	image := b.publisher.image.Load()
	if image == nil {
		return false
	}
	for other := range image.Brokers() {
		if other.ID != b.o.NodeID && !other.Fenced {
			return true
		}
	}
	return false
}

// sortedDirs returns the directory ids in the order of their paths.
func sortedDirs(paths map[kafka.DirectoryID]string) []kafka.DirectoryID {
	return slices.SortedFunc(maps.Keys(paths), func(a, b kafka.DirectoryID) int { return cmp.Compare(paths[a], paths[b]) })
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

package replica

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const (
	// maxAwaitedLogs is how many logs may be pending before ApplyPromptly stops waiting for the disks.
	maxAwaitedLogs = 128
	// applyTimeout bounds its wait for fewer logs on a slow disk.
	applyTimeout = time.Second
)

// ApplyPromptly is Apply for a running broker, whose next image may bring a failover. After the first image it waits only for a few
// logs, and not for long. The other replicas appear later.
func (m *Manager) ApplyPromptly(image *metadata.Image, delta *metadata.Delta) {
	var first bool
	var pending int
	jobs := m.withReplicaSetLock(func(wake *wakeList) {
		first = !m.started
		m.apply(image, delta, wake)
		pending = len(m.pendingLogs.ids)
	})
	switch {
	case first:
		logdir.Await(context.Background(), jobs)
	case pending <= maxAwaitedLogs:
		ctx, cancel := context.WithTimeout(context.Background(), applyTimeout)
		defer cancel()
		logdir.Await(ctx, jobs)
	}
}

// AwaitCreated returns when no log is being created, or when ctx ends.
func (m *Manager) AwaitCreated(ctx context.Context) {
	m.replicaSetMu.Lock()
	done := m.pendingLogs.done
	m.replicaSetMu.Unlock()
	if done == nil {
		return
	}
	select {
	case <-done:
		m.AwaitCreated(ctx) // appear holds shape until the replicas are published, and may have queued others
	case <-ctx.Done():
	}
}

// pendingLogSet is the replicas whose logs are being created. The zero value is empty.
type pendingLogSet struct {
	ids map[kafka.TopicIDPartition]bool
	// names has the same replicas. Without it: 1. a topic is deleted while its logs are created, 2. a topic with its name is created,
	// 3. the new logs are queued ahead of the deletion of the old ones, and find their directories taken.
	names map[kafka.TopicPartition]bool
	done  chan struct{} // closed when the last one is removed
}

func (k *pendingLogSet) add(p *Partition) {
	if k.done == nil {
		*k = pendingLogSet{map[kafka.TopicIDPartition]bool{}, map[kafka.TopicPartition]bool{}, make(chan struct{})}
	}
	k.ids[p.key()] = true
	k.names[p.tp()] = true
}

func (k *pendingLogSet) remove(p *Partition) {
	delete(k.ids, p.key())
	delete(k.names, p.tp())
	if len(k.ids) == 0 && k.done != nil {
		close(k.done)
		*k = pendingLogSet{}
	}
}

// blocks reports whether a log with the id or the name of a partition is being created. Manager.publishCreated looks at the partition again.
func (k *pendingLogSet) blocks(t *metadata.Topic, partition int32) bool {
	return k.ids[kafka.TopicIDPartition{TopicID: t.ID, Partition: partition}] ||
		k.names[kafka.TopicPartition{Topic: t.Name, Partition: partition}]
}

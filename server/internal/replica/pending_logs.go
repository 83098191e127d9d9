package replica

import (
	"context"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Creating the logs of a large topic takes a long time, and a broker must keep applying metadata meanwhile, for example a failover.
// So logs are created in the background. This file tracks the replicas whose logs are pending, and limits how long Apply waits for
// them.

const (
	// maxAwaitedLogs is how many logs may be pending before ApplyPromptly stops waiting for their creation.
	maxAwaitedLogs = 128
	// applyTimeout bounds the wait of ApplyPromptly for fewer logs, in case the disk is slow.
	applyTimeout = time.Second
)

// ApplyPromptly is Apply for a running broker, whose next metadata image may bring a failover and must not be delayed. After the
// first image, it waits for the creation of logs only if there are few, and for at most applyTimeout. The other replicas are
// published later.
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
		m.AwaitCreated(ctx) // publishCreated holds replicaSetMu until it has finished, and may have queued further logs
	case <-ctx.Done():
	}
}

// pendingLogSet is the set of replicas whose logs are being created. The zero value is empty. Manager.replicaSetMu guards it.
type pendingLogSet struct {
	ids map[kafka.TopicIDPartition]bool
	// names has the same replicas by topic name. That prevents this sequence: 1. a topic is deleted while its logs are being created,
	// 2. a topic with the same name is created, 3. the new logs are queued ahead of the deletion of the old ones, and find their
	// directories taken.
	names map[kafka.TopicPartition]bool
	done  chan struct{} // closed when the set becomes empty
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

// blocks reports whether a log is being created for this partition, by topic id or by name. The caller then skips the partition, and
// Manager.publishCreated applies the newest image to it afterwards.
func (k *pendingLogSet) blocks(t *metadata.Topic, partition int32) bool {
	return k.ids[kafka.TopicIDPartition{TopicID: t.ID, Partition: partition}] ||
		k.names[kafka.TopicPartition{Topic: t.Name, Partition: partition}]
}

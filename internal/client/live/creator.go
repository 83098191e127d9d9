package live

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Creator has the brokers create the topics for which a producer holds records, where they have auto.create.topics.enable. It is a hook
// for a client with transactions, in place of kgo.AllowAutoTopicCreation: with that, each refresh of metadata creates a deleted topic
// again.
type Creator struct {
	held  sync.Map      // *atomic.Int64 by topic: records that the client has
	nudge chan struct{} // has a token after the first record of a topic
}

// NewCreator returns a Creator for one client.
func NewCreator() *Creator { return &Creator{nudge: make(chan struct{}, 1)} }

// OnProduceRecordBuffered implements kgo.HookProduceRecordBuffered.
func (c *Creator) OnProduceRecordBuffered(r *kgo.Record) {
	count, known := c.held.Load(r.Topic)
	if !known {
		count, _ = c.held.LoadOrStore(r.Topic, new(atomic.Int64))
		defer signal(c.nudge)
	}
	count.(*atomic.Int64).Add(1)
}

// OnProduceRecordUnbuffered implements kgo.HookProduceRecordUnbuffered.
func (c *Creator) OnProduceRecordUnbuffered(r *kgo.Record, _ error) {
	if count, known := c.held.Load(r.Topic); known {
		count.(*atomic.Int64).Add(-1)
	}
}

// Run creates topics until ctx ends.
func (c *Creator) Run(ctx context.Context, client *kgo.Client) {
	tick := time.NewTicker(changeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-c.nudge:
		}
		var names []string
		for topic, count := range c.held.Range {
			if count.(*atomic.Int64).Load() > 0 {
				names = append(names, topic.(string))
			}
		}
		_, _ = describe(ctx, client, true, names...) // the records report what is wrong with the cluster
	}
}

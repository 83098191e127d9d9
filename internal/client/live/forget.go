package live

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// kgo keeps every topic that it has produced to, and names it in each Metadata request. Once such a topic is deleted, kgo repeats that
// request as fast as its options allow, for ever. So after kgo has requested metadata, a producer checks whether one of its topics
// without records is gone. An idle producer thus sends one more request for each metadata.max.age.ms.

// forgetDelay is the time between kgo's request for metadata and the check, and so the minimum time between two checks.
const forgetDelay = 10 * time.Second

// onMetadata is a hook that leaves a token whenever its client requests metadata.
type onMetadata chan struct{}

func (c onMetadata) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Metadata {
		signal(c)
	}
}

// after calls check some time after each token, until ctx ends. The requests of check itself do not count.
func (c onMetadata) after(ctx context.Context, check func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c:
		}
		if retry.Sleep(ctx, forgetDelay) != nil {
			return
		}
		check()
		select {
		case <-c:
		default:
		}
	}
}

// forgetGoneTopics runs until the writer is closed.
func (w *writer) forgetGoneTopics() {
	w.refreshed.after(w.ctx, func() {
		w.forget(w.goneTopics())
		w.purgeReplacedClients()
	})
}

// busy reports whether a topic has records or a retrier. The mutex is held.
func (w *writer) busy(topic string) bool {
	known, _ := w.outlets.Load(topic)
	o, _ := known.(*outlet)
	return o != nil && (o.sent > 0 || o.retrying)
}

// goneTopics returns the topics without records that the cluster does not have, or does not show to this user.
func (w *writer) goneTopics() (gone []string) {
	idle := map[string]bool{}
	add := func(topic, _ any) bool {
		if name := topic.(string); !w.busy(name) {
			idle[name] = true
		}
		return true
	}
	w.mu.Lock()
	cluster := w.current
	cluster.users++
	w.outlets.Range(add)
	cluster.shapes.Range(add)
	w.mu.Unlock()

	topics, _ := Describe(w.ctx, cluster, slices.Collect(maps.Keys(idle))...) // the records report what is wrong with the cluster
	for name, topic := range topics {
		if topic.Err != nil {
			gone = append(gone, name)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.release(cluster)
	return gone
}

// forget drops the state of topics, and replaces the client if it knows one of them. That is safe even if a broker with old metadata
// has named a topic that exists: the new client has its own producer id, and records stay in the client that has them.
func (w *writer) forget(gone []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range gone {
		if w.busy(name) || w.ctx.Err() != nil {
			continue
		}
		w.outlets.Delete(name)
		if _, known := w.current.shapes.Load(name); known {
			_ = w.renew() // NewWriter has checked the options
		}
	}
	for _, value := range w.outlets.Range {
		if o := value.(*outlet); o.sent == 0 && o.via != w.current {
			o.via = nil // it would keep a closed client in memory, with all its topics
		}
	}
}

// purgeReplacedClients leaves each replaced client only the topics whose records it has. A topic that always has records under way can
// keep such a client open for long. No other topic returns to it, so their sequence numbers are not needed.
func (w *writer) purgeReplacedClients() {
	unused := map[*producer][]string{}
	w.mu.Lock()
	for p := range w.producers {
		for topic := range p.shapes.Range {
			known, _ := w.outlets.Load(topic)
			if o, _ := known.(*outlet); p != w.current && (o == nil || o.via != p || o.sent == 0) {
				unused[p] = append(unused[p], topic.(string))
				p.shapes.Delete(topic)
			}
		}
	}
	w.mu.Unlock()
	for p, topics := range unused {
		p.PurgeTopicsFromClient(topics...)
	}
}

package live

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// unknownRetries is how often kgo looks for a missing topic before it gives the records back.
const unknownRetries = 4

// shape is the part of a topic's metadata that a kgo client caches. When it changes, the topic needs a new client.
type shape struct {
	id         kadm.TopicID
	partitions int32
	limit      int32 // bytes of a batch
	attempt    int   // grows when kgo has given up the topic, whatever the cluster says
}

// retrier resends the queued records of one topic in rounds, one round at a time. When a broker rejects a batch, it halves the number of
// records per round, until the batches fit or a single record is rejected. After a success it doubles that number.
type retrier struct {
	*writer
	*outlet
	maxRecords int           // records of the next round
	last       int           // records of the last round; 0: they went straight to kgo
	absent     bool          // the last lookup did not find the topic
	misses     int           // rounds in a row that did not find the topic
	pause      time.Duration // before the next of these
	noticed    bool
}

// startRetrying makes further records of a topic wait. The mutex is held.
func (w *writer) startRetrying(o *outlet) {
	o.open = false
	if !o.retrying {
		o.retrying = true
		w.goroutines.Go((&retrier{writer: w, outlet: o, maxRecords: math.MaxInt32}).run)
	}
}

func (m *retrier) run() {
	for {
		failed := m.await()
		m.evaluateRound(failed)
		m.expire()
		if m.round(len(failed) == 0) {
			return
		}
	}
}

// await waits until kgo has no record of the topic, and returns those that failed. They are at the head of the queue again.
func (m *retrier) await() []*entry {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	flushing, cancel := context.WithCancel(m.ctx)
	defer cancel()
	m.mu.Lock()
	if via := m.via; m.sent > 0 {
		m.goroutines.Go(func() { _ = via.Flush(flushing) }) // no record will join these, so they need not linger
	}
	for m.sent > 0 {
		m.mu.Unlock()
		select {
		case <-m.idle:
		case <-tick.C:
			m.expire()
		}
		m.mu.Lock()
	}
	defer m.mu.Unlock()
	failed := m.failed
	slices.SortFunc(failed, func(a, b *entry) int { return cmp.Compare(a.sequence, b.sequence) })
	if len(failed) > 0 {
		m.failed, m.queue = nil, slices.Concat(failed, m.queue)
	}
	return failed
}

// evaluateRound handles the failures of a round: it refreshes the topic, sizes the next round, and fails the records that cannot succeed.
func (m *retrier) evaluateRound(failed []*entry) {
	first := func(is func(error) bool) *entry {
		if i := slices.IndexFunc(failed, func(e *entry) bool { return is(e.err) }); i >= 0 {
			return failed[i]
		}
		return nil
	}
	gone, refused, misplaced := first(missing), first(Refused), first(NoPartition)
	if gone == nil {
		m.misses, m.pause, m.noticed = 0, 0, false
	}
	switch {
	case gone != nil:
		m.notFound(gone)
	case refused != nil:
		switch changed := m.refreshTopic(refused, false); {
		case changed:
		case m.last == 1:
			m.fail(func(e *entry) error {
				if e == refused {
					return e.err
				}
				return nil
			})
		default:
			m.maxRecords = max(min(len(failed), m.maxRecords)/2, 1)
		}
	case misplaced != nil:
		if !m.refreshTopic(misplaced, false) {
			m.fail(func(e *entry) error {
				if e.err != nil && NoPartition(e.err) {
					return e.err
				}
				return nil
			})
		}
	case m.shape.limit == 0:
		m.mu.Lock()
		head := m.queue[0]
		m.mu.Unlock()
		m.refreshTopic(head, false)
	case len(failed) == 0:
		m.maxRecords = min(m.maxRecords, math.MaxInt32/2) * 2
	}
}

// notFound handles a round that did not find its topic.
func (m *retrier) notFound(e *entry) {
	if m.misses++; m.absent && !m.config.Wait {
		m.fail(func(e *entry) error {
			if e.err != nil {
				return kerr.UnknownTopicOrPartition
			}
			return nil
		})
		return
	}
	if m.misses > 1 {
		m.pause = longer(m.pause)
		retry.Sleep(m.ctx, m.pause)
	}
	m.refreshTopic(e, errors.Is(e.err, kerr.UnknownTopicID))
	if m.absent && m.misses > 1 && !m.noticed {
		m.noticed = true
		e.owner.notify(Notice{Kind: Failing, Topic: m.name, Err: kerr.UnknownTopicOrPartition})
	}
}

func (o *Owner) notify(n Notice) {
	if o.Notify != nil {
		o.Notify(n)
	}
}

// refreshTopic asks the cluster about the topic on behalf of a record, creates it if it may, and reports whether its shape has changed.
// Without a response the shape stays, and kgo reports what is wrong.
func (m *retrier) refreshTopic(e *entry, abandoned bool) (changed bool) {
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	defer context.AfterFunc(m.ctx, cancel)()
	m.mu.Lock()
	cluster, was := m.current, m.shape
	cluster.users++
	m.mu.Unlock()

	now, limit := was, int32(0)
	topic, err := m.find(ctx, cluster, e.owner)
	m.absent = err == nil && topic.Err != nil
	if err == nil && topic.Err == nil {
		now.id, now.partitions = topic.ID, topic.Partitions
		if abandoned {
			now.attempt++
		}
		limit = e.owner.limit(ctx, cluster, m.name)
	}
	if limit == 0 { // the broker validates this record
		limit = int32(min(max(e.size, UsualLimit), math.MaxInt32))
	} else {
		limit = LimitFor(cluster.Client, e.record, limit)
	}
	now.limit = min(max(limit, 512), m.maxBatch) // kgo takes no less
	if was.id != now.id && was.id != (kadm.TopicID{}) {
		e.owner.notify(Notice{Kind: Replaced, Topic: m.name})
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.release(cluster)
	m.shape = now
	return now != was
}

// find describes the topic. If it is missing, find has it created and waits a moment for it.
func (m *retrier) find(ctx context.Context, cluster *producer, owner *Owner) (Topic, error) {
	topics, err := describe(ctx, cluster, m.config.Create && owner.Create == nil, m.name)
	if err != nil || !kerr.IsRetriable(topics[m.name].Err) || !m.config.Create && owner.Create == nil {
		return topics[m.name], err
	}
	if owner.Create != nil {
		if err := owner.Create(ctx, m.name); err != nil {
			if !m.noticed && ctx.Err() == nil {
				m.noticed = true
				owner.notify(Notice{Kind: Failing, Topic: m.name, Err: err})
			}
			return topics[m.name], nil
		}
	}
	for pause := 10 * time.Millisecond; pause < 200*time.Millisecond && err == nil && topics[m.name].Err != nil; pause *= 2 {
		retry.Sleep(ctx, pause)
		topics, err = describe(ctx, cluster, false, m.name)
	}
	return topics[m.name], err
}

// expire fails the waiting records whose time is over.
func (m *retrier) expire() {
	m.fail(func(e *entry) error {
		if m.ctx.Err() != nil {
			return kgo.ErrClientClosed
		}
		return cmp.Or(e.ctx.Err(), e.record.Context.Err())
	})
}

// fail takes the records out of the queue for which why returns an error, and calls their promises.
func (m *retrier) fail(why func(*entry) error) {
	var failed []*entry
	m.mu.Lock()
	m.queue = slices.DeleteFunc(m.queue, func(e *entry) bool {
		err := why(e)
		if err != nil {
			e.err, failed = err, append(failed, e)
		}
		return err != nil
	})
	m.mu.Unlock()
	for _, e := range failed {
		m.mu.Lock()
		m.finish(e, e.err)
	}
}

// round sends the head of the queue, and reports whether records go straight to kgo from now on.
func (m *retrier) round(healthy bool) (done bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.halted.Store(false)
	n := min(len(m.queue), m.maxRecords)
	// kgo would fail a record above the limit and send those behind it. It goes alone, since the limit may have been raised.
	large := slices.IndexFunc(m.queue[:n], func(e *entry) bool { return e.size > int64(m.shape.limit) })
	if large >= 0 {
		n = max(large, 1)
	}
	for _, e := range m.queue[:n] {
		e.err = nil
		m.send(e)
	}
	clear(m.queue[:n])
	m.queue, m.last = m.queue[n:], n
	if len(m.queue) > 0 || n > 0 && (!healthy || m.absent || large >= 0) {
		return false
	}
	m.queue, m.retrying, m.open = nil, false, true
	if m.absent && n == 0 { // keep nothing for names that are no topics
		m.outlets.Delete(m.name)
	}
	return true
}

package clientstats

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Topic is the last use of one incarnation of a topic on one broker. It does not depend on the limits of the census. The methods that note
// a use do nothing for a nil topic.
//
// A topic counts as unused since a time only if no broker with a replica has seen a use since then, and no replica has been removed since
// then, because its broker may have served clients. So each broker reports since when its observation is complete (Watch). A change of
// leader among the same replicas loses nothing.
type Topic struct {
	name    string
	id      kafka.TopicID
	since   moment
	deleted atomic.Bool

	write, read, poll lastUse
}

// lastUse is when something was last done, and by which client.
type lastUse struct {
	at moment
	by atomic.Pointer[string]
}

func (l *lastUse) set(c *Client, nowMs int64) {
	var label *string
	if c != nil {
		label = c.label
	}
	l.at.set(nowMs)
	if l.by.Load() != label {
		l.by.Store(label)
	}
}

func (l *lastUse) get() (ms int64, by string) {
	if label := l.by.Load(); label != nil {
		by = *label
	}
	return l.at.Load(), by
}

// NewTopic returns a topic without any use.
func NewTopic(name string, id kafka.TopicID, now time.Time) *Topic {
	t := &Topic{name: name, id: id}
	t.Watch(now)
	return t
}

// Watch says that the broker may have missed a use before now: it has got a replica, or another broker has lost one.
func (t *Topic) Watch(now time.Time) {
	if t != nil {
		t.since.set(now.UnixMilli())
	}
}

// Delete takes the topic out of the lists of clients.
func (t *Topic) Delete() { t.deleted.Store(true) }

func (t *Topic) isDeleted() bool { return t.deleted.Load() }

// Wrote notes that records were appended.
func (t *Topic) Wrote(c *Client, bytes int, now time.Time) {
	if t == nil {
		return
	}
	nowMs := now.UnixMilli()
	t.write.set(c, nowMs)
	if c == nil {
		return
	}
	c.written.add(bytes, nowMs)
	c.user.written.Add(int64(bytes))
	if u := c.useOf(t, nowMs); u != nil {
		u.lastWrite.set(nowMs)
		u.written.add(bytes, nowMs)
	}
}

// Read notes that records were sent to a consumer.
func (t *Topic) Read(c *Client, bytes int, now time.Time) {
	if t == nil {
		return
	}
	nowMs := now.UnixMilli()
	t.read.set(c, nowMs)
	if c == nil {
		return
	}
	c.read.add(bytes, nowMs)
	c.user.read.Add(int64(bytes))
	if u := c.useOf(t, nowMs); u != nil {
		u.lastRead.set(nowMs)
		u.read.add(bytes, nowMs)
	}
}

// Polled notes that a consumer asked for records, whether there were any or not.
func (t *Topic) Polled(c *Client, now time.Time) {
	if t == nil {
		return
	}
	nowMs := now.UnixMilli()
	t.poll.set(c, nowMs)
	if c == nil {
		return
	}
	if u := c.useOf(t, nowMs); u != nil {
		u.lastPoll.set(nowMs)
	}
}

// Report returns the last use.
func (t *Topic) Report() wire.DescribeClusterResponseUsedTopics {
	r := wire.DescribeClusterResponseUsedTopics{TopicID: t.id, SinceMs: t.since.Load()}
	r.WrittenMs, r.Writer = t.write.get()
	r.ReadMs, r.Reader = t.read.get()
	r.PolledMs, r.Poller = t.poll.get()
	return r
}

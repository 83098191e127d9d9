package fetchsession

import (
	"math"
	"sync"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// session is the state of one client's fetching.
type session struct {
	id int32
	// privileged sessions belong to followers, and are not evicted for a consumer's sake.
	privileged bool
	usesIDs    bool
	created    time.Time

	// Guarded by Cache.mu.
	lastUsed time.Time
	size     int

	mu    sync.Mutex
	epoch int32 // of the next request
	// waiter is the last request while it waits for records.
	waiter Waiter
	// The partitions by key, and in the order in which they are read: a partition that returned records goes
	// to the end, so that none starves behind others that fill the response.
	partitions map[sessionKey]*sessionPartition
	head, tail *sessionPartition
}

// sessionKey names a partition within a session: by id where the session uses ids, by name otherwise.
type sessionKey struct {
	topic     string
	id        kafka.TopicID
	partition int32
}

// sessionPartition is one partition of a session: what was last asked, and what the client knows.
type sessionPartition struct {
	key     sessionKey
	request Partition
	// high and start are the high watermark and log start offset that the client knows. For a consumer they are those of the last response,
	// and -1 before the first or after an error. For a follower they are those that it has reported, so it is sent them again if it misses
	// or ignores a response.
	high, start int64
	next, prev  *sessionPartition
}

// reportsPosition reports whether the client sends the high watermark that it knows (KIP-1166).
func (p *sessionPartition) reportsPosition() bool { return p.request.HighWatermark != math.MaxInt64 }

func (s *session) keyOf(topic string, id kafka.TopicID, partition int32) sessionKey {
	if s.usesIDs {
		return sessionKey{id: id, partition: partition}
	}
	return sessionKey{topic: topic, partition: partition}
}

func (s *session) append(p *sessionPartition) {
	p.next, p.prev = nil, s.tail
	if s.tail == nil {
		s.head = p
	} else {
		s.tail.next = p
	}
	s.tail = p
}

func (s *session) unlink(p *sessionPartition) {
	if p.prev == nil {
		s.head = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		s.tail = p.prev
	} else {
		p.next.prev = p.prev
	}
}

// set adds a partition to the session or changes what is asked of it.
func (s *session) set(request *Partition) *sessionPartition {
	key := s.keyOf(request.Topic, request.TopicID, request.Partition)
	p := s.partitions[key]
	if p == nil {
		p = &sessionPartition{key: key, high: -1, start: -1}
		s.partitions[key] = p
		s.append(p)
	}
	p.request = *request
	if p.reportsPosition() {
		p.high, p.start = request.HighWatermark, request.LogStartOffset
	}
	return p
}

// changed reports whether a partition belongs in the response, and remembers what a consumer is sent.
func (p *sessionPartition) changed(r *Result) bool {
	changed := r.Records || r.Redirect || r.Failed
	if asked := &p.request; r.FlushAwaited && !asked.MustFlush && asked.FlushedOffset < asked.FetchOffset {
		changed = true // in each response, since the follower may miss one
	}
	if p.reportsPosition() {
		changed = changed || r.HighWatermark > p.high || r.LogStartOffset > p.start // a follower ignores lower values
	} else {
		changed = changed || r.HighWatermark != p.high || r.LogStartOffset != p.start
		p.high, p.start = r.HighWatermark, r.LogStartOffset
		if r.Failed {
			p.high = -1 // so that the partition is sent again when the error is over
		}
	}
	if p.request.Topic == "" {
		p.request.Topic = r.Topic // the name of the id was not known before
	}
	return changed
}

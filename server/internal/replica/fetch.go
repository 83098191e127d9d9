package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
)

// fetchState is what a FetchRequest keeps between its parts.
type fetchState struct {
	session fetchsession.Fetch
	// items are the partitions to read: the request's, or the active ones of its session.
	items []FetchPartition
	// parked is the wait of the fetch while there is one, or cancelled.
	parked atomic.Pointer[parkedFetch]
	// awaitsRemote says that records are on their way from object storage.
	awaitsRemote bool
	// confirmed is what a consumer's fetch may rely on (lease.go).
	confirmed Confirmation
}

// view says how far the reader sees.
func (req *FetchRequest) view() visibility {
	switch {
	case req.ReplicaID != consumerReplica:
		return viewAll
	case req.Isolation == kafka.ReadCommitted:
		return viewStable
	}
	return viewCommitted
}

// Replica ids that are not nodes.
const (
	consumerReplica  = int32(-1)
	debuggingReplica = int32(-2) // a consumer for debugging: any replica answers it, and it sees all
)

// leaderOnly reports whether only the leader may answer: consumers that say where they are (version 11) may read
// from any replica (KIP-392).
func (req *FetchRequest) leaderOnly() bool {
	return req.ReplicaID >= 0 || req.ReplicaID == consumerReplica && req.Version < 11
}

// Fetch reads from the partitions of the request and of its session. It answers at once if there is enough or nothing to wait for, and
// otherwise when enough has arrived or MaxWait is over. A waiting fetch costs one timer and a place on the list of each of its partitions.
func (m *Manager) Fetch(req *FetchRequest) {
	now := time.Now()
	m.noteFetch(req.ReplicaID)
	req.Responses, req.ResponseSessionID = req.Responses[:0], 0
	req.confirmed = Confirmation{leased: req.ReplicaID == consumerReplica && m.hasLease()}
	req.items, req.Err = m.sessions.Begin(&req.session, fetchsession.Request{
		ID: req.SessionID, Epoch: req.SessionEpoch, ByID: req.Version >= 13, Follower: req.ReplicaID >= 0,
		Partitions: req.Partitions, Forgotten: req.Forgotten, Terms: m.sessionTerms(req, req.confirmed.leased), At: m.now(),
	}, now)
	if req.Err != nil {
		req.Done(req)
		return
	}
	bytes, respondNow := m.readFirst(req)
	m.notePolls(req, now)
	if !m.holdForConfirmation(req) {
		req.dropIdle()
		m.respondOrPark(req, bytes, respondNow)
	}
}

// readFirst is readAll for a fetch that has not been parked.
func (m *Manager) readFirst(req *FetchRequest) (bytes int64, respondNow bool) {
	wake := newWakeList()
	bytes, respondNow = m.readAll(req, false, wake)
	wake.run()
	return bytes, respondNow
}

// respondOrPark continues with the result of readFirst.
func (m *Manager) respondOrPark(req *FetchRequest, bytes int64, respondNow bool) {
	enough := req.MaxWait <= 0 || bytes >= int64(m.minBytes(req))
	if respondNow || enough && (bytes > 0 || !req.awaitsRemote) && !m.commitDelay.shouldPark(req, bytes) {
		m.endFetch(req)
		return
	}
	m.parkFetch(req)
}

func (m *Manager) minBytes(req *FetchRequest) int32 { return min(req.MinBytes, m.maxBytes(req)) }

// maxResponseRecordBytes limits the records of a response, so that they fit into a frame with the other fields.
const maxResponseRecordBytes = wire.MaxFrame - 64<<20

// maxBytes bounds the response: followers are trusted to ask for what they can take.
func (m *Manager) maxBytes(req *FetchRequest) int32 {
	requested := min(req.MaxBytes, maxResponseRecordBytes)
	if req.ReplicaID >= 0 {
		return requested
	}
	return min(requested, m.broker.FetchMaxBytes)
}

// parkFetch gives up what was read so far and waits for more.
func (m *Manager) parkFetch(req *FetchRequest) {
	f := &parkedFetch{manager: m, req: req, minBytes: m.minBytes(req), follower: req.ReplicaID >= 0}
	watchers := make([]watcher, 0, len(req.Responses))
	f.watchers = make([]*watcher, 0, len(req.Responses))
	var held time.Duration // the shortest
	for i := range req.Responses {
		r := &req.Responses[i]
		it := &req.items[r.item]
		if it.Waited = !r.Unread; !it.Waited {
			continue
		}
		p, err := m.find(r.Topic, r.TopicID, r.Partition)
		if err != nil { // went away this moment
			m.endFetch(req)
			return
		}
		watchers = append(watchers, watcher{fetch: f, fetchInterest: p.interest(req, it, r), throttled: r.held > 0})
		if r.held > 0 && (held == 0 || r.held < held) {
			held = r.held
		}
	}
	req.releaseResponses()
	if !req.parked.CompareAndSwap(nil, f) {
		req.session.Cancel() // cancelled while it read
		req.Done(req)
		return
	}
	wait := req.MaxWait
	if req.awaitsRemote {
		wait = m.broker.Tier.FetchWait
	}
	if held > 0 { // answered when there is room again
		wait = min(wait, held)
	}
	if !req.session.Wait(f) {
		f.Overtaken()
		return
	}
	// From here on the fetch may end at any moment, and req may be reused.
	for i := range watchers {
		f.watch(&watchers[i])
	}
	f.timer.Store(time.AfterFunc(wait, f.expire))
	if f.ended.Load() {
		f.end() // it ended while the lists were still being made
		return
	}
	f.wake() // for what came between the reading and the watching
}

// bytesTowardsMin returns how much a slice counts towards MinBytes. As in Kafka, it counts as maxBytes if there is more, although whole batches add up
// to less. A slice of an older segment is always enough: it ends with the segment, however long the fetch waits.
func bytesTowardsMin(s *commitlog.Slice, maxBytes int64) (bytes int64, enough bool) {
	if s.Range != nil {
		bytes = int64(s.Range.Len())
	}
	if s.HitMaxBytes {
		bytes = max(bytes, maxBytes)
	}
	return bytes, s.MoreSegments && bytes > 0
}

// canComplete reports whether a parked fetch has enough to be answered with, or finds a partition that has changed
// so that it must be.
func (m *Manager) canComplete(f *parkedFetch) bool {
	var bytes int64
	for _, w := range f.watched() {
		p := w.partition
		if r := p.currentRole(); r.removed || r.epoch != w.epoch || !p.disk.Online() {
			return true
		}
		if w.offset < p.log.StartOffset() {
			if t := p.tiering.Load(); t != nil && !f.follower && !w.remoteReady(t) {
				continue
			}
			return true
		}
		if f.follower && !w.throttled && p.deletionAwaits(w.start) {
			return true
		}
		limit := p.visibleEnd(w.view)
		if limit <= w.offset || w.throttled {
			continue
		}
		if f.minBytes <= 1 {
			return true
		}
		if limit != w.seen { // most have not moved since the last check
			s, err := p.log.Read(w.offset, int(w.maxBytes), limit, true)
			if err != nil {
				return true
			}
			n, enough := bytesTowardsMin(&s, int64(w.maxBytes))
			if s.Range != nil {
				s.Range.Release()
			}
			if enough {
				return true
			}
			w.found, w.seen = min(n, int64(w.maxBytes)), limit // a response has at most one batch beyond its partition's limit
		}
		if bytes += w.found; bytes >= int64(f.minBytes) {
			return true
		}
	}
	return false
}

// cancelled is the value of parked for a fetch that must not wait.
var cancelled = new(parkedFetch)

// CancelFetch ends a waiting fetch whose connection has closed. Done is called, once as always, with no partitions. A fetch that is still
// reading is answered instead of waiting, and one that was answered is not affected. The request cannot be reused.
func (m *Manager) CancelFetch(req *FetchRequest) {
	if req.parked.CompareAndSwap(nil, cancelled) {
		return
	}
	f := req.parked.Load()
	if f == nil || f == cancelled || !f.ended.CompareAndSwap(false, true) {
		return
	}
	f.end()
	req.session.Cancel()
	req.Responses = req.Responses[:0]
	req.Done(req)
}

// finishFetch answers a fetch that waited with what there is now.
func (m *Manager) finishFetch(req *FetchRequest) {
	req.items = req.session.Resume(m.sessionTerms(req, req.confirmed.leased && m.hasLease()))
	m.readAll(req, true, nil)
	m.endFetch(req)
}

// endFetch sends the answer and counts its bytes. Earlier reads that found too little are not counted.
func (m *Manager) endFetch(req *FetchRequest) {
	if m.checksSkipped() {
		m.checkIdlePartitions(req)
	}
	now := time.Now()
	req.Responses, req.ResponseSessionID, req.Err = fetchsession.End(m.sessions, &req.session, req.Responses, sessionResult, now)
	if req.Err != nil {
		req.releaseResponses()
	}
	for i := range req.Responses {
		if r := &req.Responses[i]; r.Slice.Range != nil {
			r.counts.topic.bytesOut.Add(int64(r.Slice.Range.Len()))
			if req.ReplicaID < 0 {
				r.counts.served.Add(int64(r.Slice.Range.Len()))
				r.counts.topic.usage.Read(req.Client, r.Slice.Range.Len(), now)
			}
			if r.tiered {
				c := r.counts.topic.tierCounts()
				c.Fetches.Add(1)
				c.FetchedBytes.Add(int64(r.Slice.Range.Len()))
			}
		}
	}
	req.parked.Store(nil)
	req.Done(req)
}

func sessionResult(r *FetchedPartition) fetchsession.Result {
	return fetchsession.Result{
		Topic: r.Topic, TopicID: r.TopicID, Partition: r.Partition, HighWatermark: r.HighWatermark, LogStartOffset: r.LogStartOffset,
		Records: r.Slice.Range != nil, Redirect: r.Diverging.Epoch >= 0 || r.Nearest != kafka.NoNode, Failed: r.Err != nil,
		FlushAwaited: r.FlushAwaited,
	}
}

// releaseResponses gives up what was read.
func (req *FetchRequest) releaseResponses() {
	for i := range req.Responses {
		if r := &req.Responses[i]; r.Slice.Range != nil {
			r.Slice.Range.Release()
			r.Slice.Range = nil
		}
	}
	clear(req.Responses)
	req.Responses = req.Responses[:0]
}

// maxOpeningTime is how long one fetch of a follower may spend on opening cold logs. Each takes only a few reads, but the first fetch of a
// session reads every partition, and writes to the follower's other partitions wait for its response. The response omits the remaining
// cold logs, because even one without records would confirm that the logs agree. They stay active in the session for the next fetch.
const maxOpeningTime = 50 * time.Millisecond

// readAll reads every partition in order into req.Responses. It returns the size, and whether to answer regardless of it, because of an
// error or a diverging epoch. Partitions that cannot be read at all go to the end, those with unknown ids first, as in Kafka. They do not
// force an answer while others can be read, or a consumer of a deleted topic would poll without pause. A partition that the fetch has waited
// for counts as read, even if it is gone by now. wake collects the requests that a follower's position releases. It is nil for a fetch that
// has waited, whose positions are already recorded.
func (m *Manager) readAll(req *FetchRequest, waited bool, wake *wakeList) (bytes int64, respondNow bool) {
	left := int64(m.maxBytes(req))
	first := true // the first batch of the response is returned however large it is
	req.Responses, req.awaitsRemote = slices.Grow(req.Responses[:0], len(req.items)), false
	var unknown, unreadable []FetchedPartition
	var opening time.Duration // spent on cold logs
	for i := range req.items {
		it := &req.items[i]
		req.Responses = append(req.Responses, FetchedPartition{
			Topic: it.Topic, TopicID: it.TopicID, Partition: it.Partition,
			HighWatermark: -1, LastStableOffset: -1, LogStartOffset: -1, Diverging: EpochEnd{-1, -1}, Nearest: kafka.NoNode, item: i,
		})
		r := &req.Responses[len(req.Responses)-1]
		p, err := m.resolvePartition(req, r)
		maxBytes := min(left, int64(it.MaxBytes))
		switch {
		case err != nil && waited && it.Waited:
			r.Err = err
			continue
		case err != nil:
			r.Err, r.Unread = err, true
			if err == kafka.UnknownTopicID {
				unknown = append(unknown, *r)
			} else {
				unreadable = append(unreadable, *r)
			}
			req.Responses = req.Responses[:len(req.Responses)-1]
			continue
		}
		cold := p != nil && req.ReplicaID >= 0 && it.FetchOffset != probeOffset && p.log != nil && p.slowToOpen()
		if cold && opening >= maxOpeningTime {
			req.Responses = req.Responses[:len(req.Responses)-1]
			respondNow = true
			continue
		}
		if p == nil {
			r.Err = kafka.NotLeaderOrFollower
		} else {
			var start time.Duration
			if cold {
				start = m.now()
			}
			r.counts, r.before = p, p.snapshot()
			p.topic.fetchRequests.Add(1)
			r.Err = p.read(req, it, r, int(maxBytes), first, wake)
			if r.Err == errMoved { // it has moved to another log directory
				if again, err := m.resolvePartition(req, r); err == nil && again != nil {
					p, r.before = again, changeSnapshot{}
					r.Err = p.read(req, it, r, int(maxBytes), first, wake)
				}
			}
			if cold {
				opening += m.now() - start
			}
		}
		if r.Err != nil {
			if p != nil && (req.ReplicaID < 0 || it.FetchOffset != probeOffset) { // a probe is meant to be refused
				p.topic.failedFetch.Add(1)
			}
			r.HighWatermark, r.LastStableOffset, r.LogStartOffset = -1, -1, -1
			if p != nil && req.ReplicaID >= 0 && kafka.CodeOf(r.Err) == kafka.OffsetOutOfRange {
				r.LogStartOffset = p.log.StartOffset() // where the follower restarts (replication.Follower)
			}
			if r.Err != errMayBeBehind { // else this broker's metadata may be the stale one
				r.Leader = m.leaderHint(r.Topic, r.Partition, req.ReplicaID, r.Err)
			}
			respondNow = true
			continue
		}
		req.awaitsRemote = req.awaitsRemote || r.coming
		if r.Diverging.Epoch >= 0 || r.Nearest != kafka.NoNode {
			respondNow = true
		}
		if r.Slice.Range != nil {
			n, enough := bytesTowardsMin(&r.Slice, maxBytes)
			bytes += n
			respondNow = respondNow || enough
			left = max(0, left-int64(r.Slice.Range.Len()))
			first = false
		}
	}
	respondNow = respondNow || len(req.Responses) == 0 && !req.session.SkipsIdle()
	req.Responses = append(append(req.Responses, unknown...), unreadable...)
	return bytes, respondNow
}

// resolvePartition looks up a partition. An error is one that Kafka finds before reading: the topic is unknown, or the client may not read it. A nil
// partition without an error is on another broker.
func (m *Manager) resolvePartition(req *FetchRequest, r *FetchedPartition) (*Partition, error) {
	if r.Topic == "" && req.Version >= 13 {
		r.Topic = m.TopicNameByID(r.TopicID)
		if r.Topic == "" {
			return nil, kafka.UnknownTopicID
		}
	}
	if req.Authorize != nil && !req.Authorize(r.Topic) {
		return nil, kafka.TopicAuthorizationFailed
	}
	t := m.topics.byName(r.Topic)
	if t == nil || t.partition(r.Partition) == nil {
		if !m.inImage(r.Topic, r.Partition) {
			return nil, kafka.UnknownTopicOrPartition
		}
		return nil, nil
	}
	return t.partition(r.Partition), nil
}

package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
)

// This file handles Fetch requests as a whole; read.go reads a single partition. A fetch that finds fewer than MinBytes is "parked":
// like a delayed fetch in Kafka's purgatory, it waits on its partitions without a goroutine, and is read again when it completes.

// fetchState is the internal state of a FetchRequest while the manager handles it.
type fetchState struct {
	session fetchsession.Fetch
	// items are the partitions to read: those of the request, or the ones in its fetch session that are not idle.
	items []FetchPartition
	// parked is set while the fetch waits for records. It holds the sentinel cancelledFetch if CancelFetch came before the wait.
	parked atomic.Pointer[parkedFetch]
	// awaitsRemote is true if some of the requested records are being loaded from object storage.
	awaitsRemote bool
	// confirmed says for which partitions a consumer's fetch may rely on this broker still being the leader (lease.go).
	confirmed Confirmation
}

// readerVisibility returns how far the sender of the fetch may read: to the log end offset, the last stable offset or the high watermark.
func (req *FetchRequest) readerVisibility() visibility {
	switch {
	case req.ReplicaID != consumerReplica:
		return visibleToLogEnd
	case req.Isolation == kafka.ReadCommitted:
		return visibleToLastStable
	}
	return visibleToHighWatermark
}

// Special values of the replica id in a request, which do not name a broker.
const (
	consumerReplica  = int32(-1)
	debuggingReplica = int32(-2) // Kafka's debugging consumer: it may read from any replica, up to the log end offset
)

// leaderOnly reports whether only the leader may serve the fetch. From version 11 on, in which they can state their rack, consumers
// may read from any replica (KIP-392).
func (req *FetchRequest) leaderOnly() bool {
	return req.ReplicaID >= 0 || req.ReplicaID == consumerReplica && req.Version < 11
}

// Fetch reads from the partitions of the request and of its fetch session. It responds at once if it finds MinBytes or there is
// nothing to wait for, and otherwise when enough records have arrived or MaxWait has passed. A waiting fetch costs one timer and an
// entry in the wait list of each of its partitions.
func (m *Manager) Fetch(req *FetchRequest) {
	now := time.Now()
	m.noteFetch(req.ReplicaID)
	req.Responses, req.ResponseSessionID = req.Responses[:0], 0
	req.confirmed = Confirmation{hadLease: req.ReplicaID == consumerReplica && m.hasLease()}
	req.items, req.Err = m.sessions.Begin(&req.session, fetchsession.Request{
		ID: req.SessionID, Epoch: req.SessionEpoch, ByID: req.Version >= 13, Follower: req.ReplicaID >= 0,
		Partitions: req.Partitions, Forgotten: req.Forgotten, Terms: m.sessionTerms(req, req.confirmed.hadLease), At: m.now(),
	}, now)
	if req.Err != nil {
		req.Done(req)
		return
	}
	bytes, respondNow := m.readFirst(req)
	m.notePolls(req, now)
	if !m.delayUntilLeaderConfirmed(req) {
		req.dropIdle()
		m.respondOrPark(req, bytes, respondNow)
	}
}

// readFirst reads the partitions of a fetch that has not waited yet (see readAll), and also records a follower's positions. It
// completes the requests that these positions unblock.
func (m *Manager) readFirst(req *FetchRequest) (bytes int64, respondNow bool) {
	wake := newWakeList()
	bytes, respondNow = m.readAll(req, false, wake)
	wake.run()
	return bytes, respondNow
}

// respondOrPark takes the results of readFirst, and either sends the response or parks the fetch to wait for more records.
func (m *Manager) respondOrPark(req *FetchRequest, bytes int64, respondNow bool) {
	enough := req.MaxWait <= 0 || bytes >= int64(m.minBytes(req))
	if respondNow || enough && (bytes > 0 || !req.awaitsRemote) && !m.commitDelay.shouldPark(req, bytes) {
		m.endFetch(req)
		return
	}
	m.parkFetch(req)
}

func (m *Manager) minBytes(req *FetchRequest) int32 { return min(req.MinBytes, m.maxBytes(req)) }

// maxResponseRecordBytes limits the records of a response, so that they fit into one frame together with the other fields.
const maxResponseRecordBytes = wire.MaxFrame - 64<<20

// maxBytes returns the limit for the records in the response. fetch.max.bytes applies only to consumers: followers are trusted to
// request no more than they can handle.
func (m *Manager) maxBytes(req *FetchRequest) int32 {
	requested := min(req.MaxBytes, maxResponseRecordBytes)
	if req.ReplicaID >= 0 {
		return requested
	}
	return min(requested, m.broker.FetchMaxBytes)
}

// parkFetch releases the records that were read so far, and makes the fetch wait for more.
func (m *Manager) parkFetch(req *FetchRequest) {
	f := &parkedFetch{manager: m, req: req, minBytes: m.minBytes(req), follower: req.ReplicaID >= 0}
	watchers := make([]watcher, 0, len(req.Responses))
	f.watchers = make([]*watcher, 0, len(req.Responses))
	var throttleTime time.Duration // the shortest time for which a throttle withholds one of the partitions
	for i := range req.Responses {
		r := &req.Responses[i]
		it := &req.items[r.item]
		// Wait only on the partitions that were read. Unread marks an error that was known before the read, such as an unknown topic.
		if it.Waited = !r.Unread; !it.Waited {
			continue
		}
		p, err := m.find(r.Topic, r.TopicID, r.Partition)
		if err != nil { // the replica was removed just now
			m.endFetch(req)
			return
		}
		watchers = append(watchers, watcher{fetch: f, fetchInterest: p.interest(req, it, r), throttled: r.held > 0})
		if r.held > 0 && (throttleTime == 0 || r.held < throttleTime) {
			throttleTime = r.held
		}
	}
	req.releaseResponses()
	if !req.parked.CompareAndSwap(nil, f) {
		req.session.Cancel() // CancelFetch was called during the read
		req.Done(req)
		return
	}
	wait := req.MaxWait
	if req.awaitsRemote {
		wait = m.tiers.FetchWait()
	}
	if throttleTime > 0 { // respond when the throttle allows records again
		wait = min(wait, throttleTime)
	}
	// The fetch must not wait if the client has already sent the next request of the session.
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
		f.end() // the fetch ended while its watchers were still being added
		return
	}
	f.wake() // check for records that arrived between the read and the registration of the watchers
}

// bytesTowardsMin returns how many bytes a slice counts towards MinBytes. As in Kafka, a slice that was limited by maxBytes counts as
// maxBytes, although its whole batches add up to less. The result enough is true for a slice of a segment that is not the last: such
// a slice ends with its segment, however long the fetch waits.
func bytesTowardsMin(s *commitlog.Slice, maxBytes int64) (bytes int64, enough bool) {
	if s.Range != nil {
		bytes = int64(s.Range.Len())
	}
	if s.HitMaxBytes {
		bytes = max(bytes, maxBytes)
	}
	return bytes, s.MoreSegments && bytes > 0
}

// canComplete reports whether a parked fetch should get its response now. That is so if its partitions have MinBytes together, or if
// the reader must learn of a change in one of them, such as a new leader epoch or log start offset.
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
		if f.follower && !w.throttled && p.deletionWaitsForFollower(w.start) {
			return true
		}
		limit, err := p.visibleEnd(w.view)
		if err != nil { // the read reports it
			return true
		}
		if limit <= w.offset || w.throttled {
			continue
		}
		if f.minBytes <= 1 {
			return true
		}
		if limit != w.checkedEnd { // read only the partitions that have advanced since the last check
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
			w.availableBytes, w.checkedEnd = min(n, int64(w.maxBytes)), limit // a response has at most one batch beyond its partition's limit
		}
		if bytes += w.availableBytes; bytes >= int64(f.minBytes) {
			return true
		}
	}
	return false
}

// cancelledFetch is the sentinel in fetchState.parked for a fetch that must not wait.
var cancelledFetch = new(parkedFetch)

// CancelFetch ends a waiting fetch whose connection has closed. Done is called with no partitions, and exactly once as always. A
// fetch that is still reading completes instead of waiting, and one that has completed is not affected. The request cannot be reused.
func (m *Manager) CancelFetch(req *FetchRequest) {
	if req.parked.CompareAndSwap(nil, cancelledFetch) {
		return
	}
	f := req.parked.Load()
	if f == nil || f == cancelledFetch || !f.ended.CompareAndSwap(false, true) {
		return
	}
	f.end()
	req.session.Cancel()
	req.Responses = req.Responses[:0]
	req.Done(req)
}

// finishFetch reads the partitions of a fetch that has waited, and responds with the records that exist now.
func (m *Manager) finishFetch(req *FetchRequest) {
	req.items = req.session.Resume(m.sessionTerms(req, req.confirmed.hadLease && m.hasLease()))
	m.readAll(req, true, nil)
	m.endFetch(req)
}

// endFetch sends the response and adds its bytes to the metrics. Earlier reads, which found too little, are not counted.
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
			// r.counts is the partition that was read.
			r.counts.topic.bytesOut.Add(int64(r.Slice.Range.Len()))
			if req.ReplicaID < 0 {
				r.counts.bytesConsumed.Add(int64(r.Slice.Range.Len()))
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

// releaseResponses releases the file ranges that were read, and empties req.Responses.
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

// maxOpeningTime is how long one fetch of a follower may spend on opening cold logs, whose files were closed because they were idle.
// Each takes only a few reads, but the first fetch of a session reads every partition, and writes to the follower's other partitions
// wait for its response. The response omits the remaining cold logs, because even one without records would confirm that the logs
// agree. They stay active in the session for the next fetch.
const maxOpeningTime = 50 * time.Millisecond

// readAll reads every partition in order into req.Responses. It returns the bytes that count towards MinBytes, and whether to respond
// regardless of them, for example because of an error, a diverging epoch, or partitions that were omitted after maxOpeningTime.
//
// Partitions that cannot be read at all (see resolvePartition) go to the end of the response, those with unknown ids first, as in
// Kafka. They do not force a response while other partitions can be read; otherwise a consumer of a deleted topic would poll without
// pause. A partition that the fetch has waited on counts as readable, even if it has been deleted since.
//
// wake collects the requests that a follower's new position unblocks. It is nil for a fetch that has waited, because its positions
// were recorded by the first read.
func (m *Manager) readAll(req *FetchRequest, waited bool, wake *wakeList) (bytes int64, respondNow bool) {
	left := int64(m.maxBytes(req))
	first := true // the first batch of the response is returned however large it is
	req.Responses, req.awaitsRemote = slices.Grow(req.Responses[:0], len(req.items)), false
	var unknownTopicIDs, unreadable []FetchedPartition
	var openingTime time.Duration // spent on cold logs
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
				unknownTopicIDs = append(unknownTopicIDs, *r)
			} else {
				unreadable = append(unreadable, *r)
			}
			req.Responses = req.Responses[:len(req.Responses)-1]
			continue
		}
		cold := p != nil && req.ReplicaID >= 0 && it.FetchOffset != probeOffset && p.log != nil && p.slowToOpen()
		if cold && openingTime >= maxOpeningTime {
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
			// Remember the partition for the metrics, and its state in order to detect a change during the read.
			r.counts, r.before = p, p.takeChangeSnapshot()
			p.topic.fetchRequests.Add(1)
			r.Err = p.read(req, it, r, int(maxBytes), first, wake)
			if r.Err == errMoved { // the replica has moved to another log directory
				if again, err := m.resolvePartition(req, r); err == nil && again != nil {
					p, r.before = again, changeSnapshot{}
					r.Err = p.read(req, it, r, int(maxBytes), first, wake)
				}
			}
			if cold {
				openingTime += m.now() - start
			}
		}
		if r.Err != nil {
			if p != nil && (req.ReplicaID < 0 || it.FetchOffset != probeOffset) { // a leadership probe is expected to fail
				p.topic.failedFetch.Add(1)
			}
			r.HighWatermark, r.LastStableOffset, r.LogStartOffset = -1, -1, -1
			if p != nil && req.ReplicaID >= 0 && kafka.CodeOf(r.Err) == kafka.OffsetOutOfRange {
				r.LogStartOffset = p.log.StartOffset() // the offset at which the follower restarts its log (replication.Follower)
			}
			if r.Err != errMayBeBehind { // after errMayBeBehind, this broker's metadata may be stale, so it names no leader
				r.Leader = m.leaderHint(r.Topic, r.Partition, req.ReplicaID, r.Err)
			}
			respondNow = true
			continue
		}
		req.awaitsRemote = req.awaitsRemote || r.coming // the records are being loaded from object storage
		// A diverging epoch or a preferred read replica must reach the client at once.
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
	req.Responses = append(append(req.Responses, unknownTopicIDs...), unreadable...)
	return bytes, respondNow
}

// resolvePartition looks up a partition of a fetch. It returns the errors that Kafka detects before reading: the topic is unknown, or
// the client may not read it. It returns nil without an error if the partition exists but has no replica on this broker.
func (m *Manager) resolvePartition(req *FetchRequest, r *FetchedPartition) (*Partition, error) {
	if r.Topic == "" && req.Version >= 13 {
		r.Topic = m.TopicNameByID(r.TopicID)
		if r.Topic == "" {
			return nil, kafka.UnknownTopicID
		}
	}
	if req.Authorize != nil && !req.Authorize(r.Topic) || req.ReplicaID < 0 && r.Topic == kafka.DeadLettersTopic { // also without an authorizer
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

package fetcher

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/server/internal/fetchsession"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
)

// fetcher fetches the partitions that one other broker leads, one request after another, in an incremental session (KIP-227). It has a
// goroutine while it has partitions.
//
// It asks for records, has them appended and synced, and asks again. That request tells the leader how far the follower has flushed, and
// which high watermark and log start it knows; until then the leader repeats them. A new partition, or one with a new leader epoch, does not
// wait for a request that the leader has parked: the next request goes out on the other connection, and the leader ends the parked one.
type fetcher struct {
	pool   *Pool
	leader int32
	number int // of num.replica.fetchers

	silent atomic.Bool // the last request had no response

	mu      sync.Mutex
	parts   map[kafka.TopicIDPartition]*following
	due     []*following // to be checked for the next request
	gone    []kafka.TopicIDPartition
	running bool
	// openings counts the logs that are being opened, and keptBytes the records that wait for them (open.go).
	openings, keptBytes int
	// leaving are the partitions that belong to another fetcher since the pool was resized (resize.go).
	leaving []*following
	// releases are the times at which throttled replicas may be fetched again.
	releases []time.Duration
	// sent counts the requests. heard is the last one whose response a Consumer has stored, and heardAt when that came.
	sent, heard uint64
	heardAt     time.Duration
	// responses counts the stored answers of a Consumer that were not throttled.
	responses int
	// refused is one of the partitions that the leader answers with an error. It stands for all of them in the log.
	refused  *following
	refusals logthrottle.Streak

	// wake has a token when a log was flushed or opened. joined has one when a partition was added that the request in flight lacks.
	wake, joined chan struct{}

	// Only the goroutine touches what follows.
	sessionID, sessionEpoch int32
	sessionless             bool // the leader had no capacity for one
	lane                    int
	backoff                 time.Duration
	failures                logthrottle.Streak
	throttled               time.Duration // what the last response asked a Consumer to wait
	roundTrip               time.Duration // of the fastest request in this session
	// outstanding is true from a request until a response without an error. Until then, the leader may still receive that request.
	outstanding bool
	// servedFirst is the first partition that got records in the last response outside a session, or nil.
	servedFirst *kafka.TopicIDPartition
}

// following is a replica that follows the leader of a fetcher.
type following struct {
	Partition
	fetcher *fetcher
	slot    *Slot

	// Guarded by fetcher.mu.
	epoch int32 // the leader epoch
	over  bool
	isDue bool
	// late is true while the partition is left out: it is throttled, or this broker or the leader needs newer metadata. lateFor is the
	// back-off.
	late    bool
	lateFor time.Duration
	// stuck is true while its directory has not stored the last response (store.go), or its log is being opened (open.go).
	stuck bool
	// reportDue makes the next request report the position of a stuck replica, and ask for no records (awaitGrant).
	reportDue bool
	// dropped is true from a response that was dropped for the opening of its log until the next response. Without it: 1. the opening
	// fails, 2. the next response starts another one and is dropped too, 3. no Store ever reports the error.
	dropped bool
	// sentIn is the first request that had the partition since it was last left out, or 0.
	sentIn uint64
	// waitsSince is fetcher.answers when it last got records, fell behind, or joined the session.
	waitsSince int

	// Only the fetcher's goroutine touches what follows.
	inSession bool
	// requested and requestedEpoch are what the leader was last sent. The epoch is NoEpoch until then: a response that comes before is for the
	// replica that had this id earlier.
	requested      Position
	requestedEpoch int32
	high           int64 // the leader's watermark in the last response
}

// leftOut reports whether requests leave the partition out. The caller holds fetcher.mu.
func (x *following) leftOut() bool { return x.over || x.late || x.stuck }

const (
	// fetchBackoffMin and fetchBackoffMax bound the pause after a failure.
	fetchBackoffMin = 20 * time.Millisecond
	fetchBackoffMax = time.Second
	// minConsumerTimeout is the minimum Config.Timeout for a broker of another cluster, which may be far away. It also bounds the pause
	// that one can ask for.
	minConsumerTimeout = 30 * time.Second
)

func (f *fetcher) add(x *following) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.parts[x.Key] = x
	f.markDue(x)
	signal(f.joined)
	if !f.running {
		f.running = true
		if !f.pool.manual {
			f.pool.running.Go(f.run)
		}
	}
}

// renew takes over a new epoch of the same leader.
func (f *fetcher) renew(x *following, epoch int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if x.epoch != epoch {
		x.epoch = epoch
		f.markDue(x)
		signal(f.joined)
	}
}

func (f *fetcher) drop(x *following) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x.over = true
	key := x.Key
	if f.parts[key] == x {
		delete(f.parts, key)
		f.gone = append(f.gone, key)
	}
	if len(f.parts) == 0 {
		signal(f.joined) // it may end
	}
}

// markDue has the next request check a partition for changes. The caller holds mu.
func (f *fetcher) markDue(x *following) {
	if !x.isDue {
		x.isDue = true
		f.due = append(f.due, x)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// fetchResult is the response to a request on a lane.
type fetchResult struct {
	response *wire.FetchResponse
	release  func() // of the response's memory
	err      error
	took     time.Duration
}

// discard gives back the memory of a response that is not stored.
func (r fetchResult) discard() {
	if r.err == nil {
		r.release()
	}
}

// run sends requests until no partition is left.
func (f *fetcher) run() {
	ctx, cancel := context.WithCancel(f.pool.ctx)
	defer cancel()
	s := f.newSender(ctx)
	defer func() { close(s.requests) }()
	for {
		f.handOver()
		select { // what was added until here is in the request
		case <-f.joined:
		default:
		}
		request := f.request()
		if request == nil {
			f.silent.Store(false) // without requests, the leader's state is unknown
			return
		}
		if request.SessionEpoch == 0 && len(request.Topics) == 0 { // every partition is left out, and the leader would answer at once
			f.sessionEpoch = 0
			select {
			case <-f.joined:
				continue
			case <-f.wake:
				continue
			case <-ctx.Done():
				return
			}
		}
		f.outstanding = true
		s.requests <- request
		select {
		case r := <-s.results:
			f.take(r)
		case <-f.joined:
			select {
			case r := <-s.results:
				f.take(r)
			case <-time.After(f.joinTimeout()):
				close(s.requests)
				f.abandon()
				s = f.newSender(ctx)
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
		f.awaitFlush(ctx)
		f.awaitQuota(ctx)
	}
}

// abandon gives up the response to the request under way. The leader may have sent it already.
func (f *fetcher) abandon() {
	f.lane = 1 - f.lane
	if f.opening() {
		f.sessionEpoch = 0
	}
}

// opening reports whether the request under way asks for a new session.
func (f *fetcher) opening() bool { return f.sessionEpoch == fetchsession.NextEpoch(0) }

// joinTimeout is how long a new partition waits for the response to a request that lacks it. A request that opens a session is not
// parked. To give it up would leave that session on the leader, and cost both sides another request with all partitions.
func (f *fetcher) joinTimeout() time.Duration {
	if f.opening() && !f.sessionless {
		return time.Second
	}
	return 2 * time.Millisecond
}

// request makes the next request; nil when there is nothing to follow any more.
func (f *fetcher) request() *wire.FetchRequest {
	o := &f.pool.o
	r := wire.NewFetchRequest()
	if !o.Consumer {
		r.ReplicaID = o.NodeID
		r.ReplicaState.ReplicaID, r.ReplicaState.ReplicaEpoch = o.NodeID, o.BrokerEpoch()
	}
	r.MinBytes, r.MaxBytes = o.Config.MinBytes, o.Config.ResponseMaxBytes
	r.MaxWaitMs = int32(o.Config.Wait / time.Millisecond)
	r.SessionID, r.SessionEpoch = f.sessionID, f.sessionEpoch

	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.parts) == 0 {
		f.running = false
		f.sessionID, f.sessionEpoch = 0, 0
		f.due, f.gone, f.leaving = nil, nil, nil
		f.failures, f.refused = logthrottle.Streak{}, nil
		return nil
	}
	f.sent++
	r.MaxWaitMs = f.untilRelease(r.MaxWaitMs)
	if f.openings > 0 {
		r.MaxWaitMs = min(r.MaxWaitMs, openingWaitMs)
	}
	if f.sessionEpoch == 0 { // a new session: all of them
		if !f.sessionless {
			r.MaxWaitMs = 0 // the response creates the session, so ask for it at once
		}
		f.due, f.gone = f.due[:0], f.gone[:0]
		for _, key := range f.fullOrder() {
			x := f.parts[key]
			x.inSession, x.isDue = false, true
			f.due = append(f.due, x)
		}
	}
	topics := map[kafka.TopicID]int{}
	flushing := f.due[:0]
	var reported []*following
	for _, x := range f.due {
		x.isDue = false
		if x.reportDue && !x.over && !x.late {
			reported = append(reported, x)
		} else if x.leftOut() {
			continue
		}
		now := x.Replica.Position()
		if now.Flushing { // see flush.go
			x.isDue, flushing, r.MaxWaitMs = true, append(flushing, x), 0
		}
		if x.inSession && x.requested == now && x.requestedEpoch == x.epoch {
			continue
		}
		if !x.inSession {
			x.waitsSince = f.responses
		}
		x.inSession, x.requested, x.requestedEpoch, x.sentIn = true, now, x.epoch, cmp.Or(x.sentIn, f.sent)
		at, known := topics[x.Key.TopicID]
		if !known || f.sessionEpoch == 0 && at < len(r.Topics)-1 { // a full request names a topic twice to keep its order
			at = len(r.Topics)
			topics[x.Key.TopicID] = at
			r.Topics = append(r.Topics, wire.FetchRequestTopics{TopicID: x.Key.TopicID, Topic: x.Topic})
		}
		r.Topics[at].Partitions = append(r.Topics[at].Partitions, f.partitionRequest(x, now))
	}
	clear(f.due[len(flushing):])
	f.due = flushing
	for _, key := range f.gone {
		if x := f.parts[key]; x == nil || !x.inSession {
			r.ForgottenTopicsData = append(r.ForgottenTopicsData, wire.FetchRequestForgottenTopicsData{TopicID: key.TopicID, Topic: o.TopicName(key.TopicID), Partitions: []int32{key.Partition}})
		}
	}
	f.gone = f.gone[:0]
	for _, x := range reported { // the next request forgets them again
		x.reportDue = false
		f.stick(x)
	}
	f.sessionEpoch = fetchsession.NextEpoch(f.sessionEpoch)
	return r
}

// fullOrder returns the partitions of a full request. The first with records may fill the response, and only a session rotates them on
// the leader. So without one, the partition that was served first goes last (KIP-74). The caller holds mu.
func (f *fetcher) fullOrder() []kafka.TopicIDPartition {
	keys := slices.SortedFunc(maps.Keys(f.parts), compareKeys)
	if f.servedFirst == nil {
		return keys
	}
	next, found := slices.BinarySearchFunc(keys, *f.servedFirst, compareKeys)
	if found {
		next++
	}
	return slices.Concat(keys[next:], keys[:next])
}

// firstWithRecords returns the first partition of a response that has records, or nil.
func firstWithRecords(r *wire.FetchResponse) *kafka.TopicIDPartition {
	for _, t := range r.Responses {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; len(p.Records) > 0 {
				return &kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.PartitionIndex}
			}
		}
	}
	return nil
}

// partitionRequest returns what a request says about one partition. The caller holds mu.
func (f *fetcher) partitionRequest(x *following, now Position) wire.FetchRequestPartitions {
	o, request := &f.pool.o, wire.NewFetchRequestPartitions()
	request.Partition, request.CurrentLeaderEpoch, request.FetchOffset = x.Key.Partition, x.epoch, now.End
	request.PartitionMaxBytes = o.Config.PartitionMaxBytes
	if !o.Consumer {
		request.LastFetchedEpoch, request.LogStartOffset, request.FlushedOffset, request.HighWatermark = now.LastEpoch, now.Start, now.Flushed, now.High
		request.ReplicaDirectoryID, request.MustFlush = x.DirectoryID, now.MustFlush
		if x.reportDue {
			request.PartitionMaxBytes = 0 // the leader may still send one batch in the whole response
		}
		if now.Full {
			request.PartitionMaxBytes = NoSpace
		}
	}
	return request
}

// compareKeys puts partitions into a fixed order, so that the same state gives the same request.
func compareKeys(a, b kafka.TopicIDPartition) int {
	return cmp.Or(bytes.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}

// take handles a response, or its failure.
func (f *fetcher) take(r fetchResult) {
	err := r.err
	f.silent.Store(err != nil)
	if err == nil && r.response.ErrorCode != kafka.None {
		err = r.response.ErrorCode
	}
	if err != nil {
		r.discard()
		if f.pool.ctx.Err() == nil {
			f.failures.Fail(f.pool.o.Log, logthrottle.GracePeriod, "fetching from a leader keeps failing, so this broker's replicas fall "+
				"behind; retrying. Check the leader, and the network to its inter-broker listener", "leader", f.leader, "err", err)
		}
		f.sessionEpoch = 0 // the next request still has the id, which closes that session
		switch kafka.CodeOf(err) {
		case kafka.FetchSessionIDNotFound, kafka.InvalidFetchSessionEpoch, kafka.FetchSessionTopicIDError:
			if f.backoff == 0 { // retry at once the first time: it is normal for a session to be evicted
				f.backoff = fetchBackoffMin
				return
			}
		}
		f.pause()
		return
	}
	f.outstanding = false
	if f.opening() || r.took < f.roundTrip {
		f.roundTrip = r.took
	}
	f.sessionID = r.response.SessionID
	f.sessionless = f.sessionID == 0 && f.opening()
	if f.sessionID == 0 { // the leader has no capacity for a session, or has closed an empty one
		f.sessionEpoch = 0
		f.servedFirst = cmp.Or(firstWithRecords(r.response), f.servedFirst)
	}
	f.backoff = 0
	if f.failures != (logthrottle.Streak{}) { // the arguments would be allocated for each response
		f.failures.End(f.pool.o.Log, "fetching from a leader works again", "leader", f.leader)
	}
	var came deliveries
	var openings []logOpening
	f.mu.Lock()
	for i := range r.response.Responses {
		t := &r.response.Responses[i]
		for j := range t.Partitions {
			a := &t.Partitions[j]
			if x := f.parts[kafka.TopicIDPartition{TopicID: t.TopicID, Partition: a.PartitionIndex}]; x != nil {
				if x.stuck { // it has only reported its position, and the leader repeats the response
					continue
				}
				f.markDue(x) // whatever becomes of the response, the next request says where the log is
				if response, mustWait := f.admit(x, a); mustWait {
					openings = append(openings, f.beginOpening(response))
				} else {
					came.add(response)
				}
				f.noteRefusal(x, a.ErrorCode)
				if len(a.Records) > 0 || x.high <= x.requested.End {
					x.waitsSince = f.responses
				}
				x.high = a.HighWatermark
			}
		}
	}
	f.mu.Unlock()
	for _, o := range openings {
		f.startOpening(o)
	}
	if !f.pool.o.Consumer {
		f.storeAll(came, r.release)
		return
	}
	now := f.pool.o.Now()
	f.storeAll(came, r.release)
	f.throttled = time.Duration(r.response.ThrottleTimeMs) * time.Millisecond
	if f.throttled <= 0 { // else the response is empty, whatever there is
		f.mu.Lock()
		f.heard, f.heardAt = f.sent, now
		f.responses++
		f.mu.Unlock()
	}
}

// noteRefusal logs a partition that the leader keeps answering with an error. The caller holds mu.
func (f *fetcher) noteRefusal(x *following, code kafka.ErrorCode) {
	if code != kafka.None && (f.refused == nil || f.refused.over) {
		f.refused, f.refusals = x, logthrottle.Streak{}
	}
	if f.refused != x {
		return
	}
	log, partition := f.pool.o.Log, kafka.TopicPartition{Topic: x.Topic, Partition: x.Key.Partition}
	if code == kafka.None {
		f.refusals.End(log, "this follower's fetches of a partition succeed again", "leader", f.leader, "partition", partition)
		f.refused = nil
		return
	}
	f.refusals.Fail(log, logthrottle.GracePeriod, "a leader keeps returning errors to this follower's fetches; retrying. Check the leader's log "+
		"for errors about this partition", "leader", f.leader, "partition", partition, "err", code)
}

// awaitQuota waits for as long as the last response asked for (KIP-219).
func (f *fetcher) awaitQuota(ctx context.Context) {
	if f.throttled <= 0 {
		return
	}
	select {
	case <-time.After(min(f.throttled, minConsumerTimeout)):
	case <-ctx.Done():
	}
	f.throttled = 0
}

// leaveOut takes a partition out of the requests for a growing pause, so that it does not delay the others.
func (f *fetcher) leaveOut(x *following) {
	x.lateFor = retry.Longer(x.lateFor, fetchBackoffMin, fetchBackoffMax)
	f.exclude(x)
	f.pool.o.After(x.lateFor, func() { f.include(x) })
}

// exclude takes a partition out of the requests, and include puts it back.
func (f *fetcher) exclude(x *following) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x.inSession, x.late, x.sentIn = false, true, 0
	f.gone = append(f.gone, x.Key)
}

func (f *fetcher) include(x *following) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x.late = false
	f.markDue(x)
	signal(f.joined)
}

// pause waits after a failure, longer each time.
func (f *fetcher) pause() {
	if f.pool.manual {
		return // the simulator decides when to retry
	}
	f.backoff = retry.Longer(f.backoff, fetchBackoffMin, fetchBackoffMax)
	timer := time.NewTimer(f.backoff)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-f.joined:
		signal(f.joined)
		time.Sleep(min(f.backoff, fetchBackoffMin))
	case <-f.pool.ctx.Done():
	}
}

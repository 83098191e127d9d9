package sharepartition

import (
	"errors"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/replica"
)

const (
	// writeTimeout is how long an acknowledgement waits for its write. A ShareFetch responds earlier.
	writeTimeout = 10 * time.Second
	// retryPause is the pause before a failed read of the state is repeated, and before a failed write is, when no member waits for it.
	retryPause = time.Second
	// timerSlack is how late a timer must fire for the machine to be assumed to have been paused.
	timerSlack = time.Second
)

// key identifies a share partition.
type key struct {
	group     string
	topic     kafka.TopicID
	partition int32
}

// partition is the actor around a State: it has the clock, reads the log, and calls the Persister. It keeps no goroutine, and has a
// timer only while records are acquired or wait.
type partition struct {
	key
	m   *Manager
	log *replica.LeaderLog
	// stamp is the topic's IncarnationStamp. It keeps a late write out of the state of a copy with the same id.
	stamp int64
	// accepted belongs to the group.
	accepted *lastAccepted

	// mu guards memory alone. No callback is called and nothing is sent while it is held.
	mu sync.Mutex
	// err is the reason why this object must not be used any more, nil while it is in use. Another object may have replaced it.
	err error
	// state is nil until the stored state was read; loading is set during the read. A failed read is repeated at retryAt. Its error is
	// returned to the fetches that started before the failure, which are those up to the number failedAt.
	state      *State
	stateEpoch int32
	loading    bool
	loadError  error
	failedAt   uint64
	// kept are the records that waited when the state was dropped, until the state is read again or all of them are due.
	kept waiting
	// retryAt is the time to repeat a failed read or write, 0 for none.
	retryAt time.Duration
	// loadBegan is the time of the last read of the state, and timedOut the number of records whose lock has expired.
	loadBegan time.Duration
	timedOut  int64

	// reading is set while a fetch reads the log. Other fetches skip the partition, which sets skipped, and look again afterwards.
	reading, skipped bool

	// writing is set during a write. There is one at a time, so that writes are stored in order. written are the callbacks of the
	// acknowledgements in it, waiting those of the next write. After deadline the acknowledgements fail; until the write ends overdue is
	// set, and further acknowledgements fail at once.
	writing, overdue bool
	deadline         time.Duration
	written, waiting []func(error)

	// deadLetters are to be written to the dead-letter queue; sending is set while a goroutine does that.
	deadLetters []DeadLetter
	sending     bool

	timer   *time.Timer
	timerAt time.Duration // never when the timer is not set

	// fetches wait for records, in the order of their arrival. waking is set while a goroutine wakes them, and wakeAgain when it has to
	// start over.
	fetches           []*Fetch
	waking, wakeAgain bool
	// seen is the end offset of the log that the waiting fetches have seen. watching is set while the log reports records behind it;
	// unwatch ends that.
	seen     int64
	watching bool
	unwatch  func()
}

// calls are functions to call after the lock was released.
type calls []func()

func (c *calls) add(f func()) {
	if f != nil {
		*c = append(*c, f)
	}
}

// addAll adds callbacks that take a result.
func (c *calls) addAll(callbacks []func(error), err error) {
	for _, f := range callbacks {
		c.add(func() { f(err) })
	}
}

func (c calls) run() {
	for _, f := range c {
		f()
	}
}

// load reads the stored state, unless that was done, is under way, or has to wait after a failure. The lock is held.
func (p *partition) load(then *calls) {
	if p.state != nil || p.loading || p.err != nil || p.m.now() < p.retryAt {
		return
	}
	p.loading, p.retryAt, p.loadBegan = true, 0, p.m.now()
	request := &wire.ReadShareGroupStateRequest{GroupID: p.group, Topics: []wire.ReadShareGroupStateRequestTopics{{TopicID: p.topic,
		Partitions: []wire.ReadShareGroupStateRequestPartitions{{Partition: p.partition, LeaderEpoch: p.log.Epoch(), TopicStamp: p.stamp}}}}}
	then.add(func() {
		p.m.o.Persister.Read(request, func(r *wire.ReadShareGroupStateResponse) {
			p.m.spawn(func() { p.loaded(r) }) // it may search the log for an offset
		})
	})
}

func (p *partition) loaded(r *wire.ReadShareGroupStateResponse) {
	var state *State
	var epoch int32
	err := error(kafka.UnknownServerError)
	if len(r.Results) == 1 && len(r.Results[0].Partitions) == 1 {
		stored := &r.Results[0].Partitions[0]
		epoch = stored.StateEpoch
		if err = persisterError(stored.ErrorCode, stored.ErrorMessage); err == nil {
			settings := p.m.settings(p.group)
			if stored.StartOffset >= 0 {
				state, err = Restore(stored.StartOffset, stored.StateBatches, &settings)
			} else {
				state, err = p.initialState(&settings, stored.StartTimestamp)
			}
		}
	}
	var then calls
	p.mu.Lock()
	p.loading = false
	switch {
	case p.err != nil:
	case err == nil:
		settings, now := p.m.settings(p.group), p.m.now()
		state.Resume(p.kept, &settings, now-p.log.LedFor(), now)
		p.state, p.stateEpoch, p.loadError, p.kept = state, epoch, nil, nil
		p.m.counters.loads.Add(1)
		p.m.counters.loadNanos.Add(int64(p.m.now() - p.loadBegan))
		p.sendDeadLetters()
		p.write(&then)
	case errors.Is(err, errStillCopying):
		p.retryAt = p.m.now() + retryPause
	case isFenced(err):
		p.fence(err, &then)
	default:
		p.retryAt = p.m.now() + retryPause
		if !kafka.CodeOf(err).Retriable() {
			p.loadError, p.failedAt = err, p.m.fetchCount.Load()
		}
		// Verdict: harmless.
		p.m.o.Log.Warn("reading the state of a share partition failed at the share coordinator; will retry. Check that "+
			"__share_group_state is available",
			logged.ShareStateUnreadable, "group", p.group, "topic", p.topicName(), "partition", p.partition, "err", err)
	}
	p.setTimer()
	p.mu.Unlock()
	then.run()
	p.wakeFetches()
	p.m.removeIdle(p) // the last session may have ended meanwhile
}

// persisterError maps an error of the share coordinator to one for members, as Kafka does.
func persisterError(code kafka.ErrorCode, message *string) error {
	text := code.String()
	if message != nil {
		text = *message
	}
	switch code {
	case kafka.None:
		return nil
	case kafka.NotCoordinator, kafka.CoordinatorNotAvailable, kafka.CoordinatorLoadInProgress, kafka.RequestTimedOut, kafka.NetworkException:
		return kafka.CoordinatorNotAvailable.Errorf("the share coordinator is not available: %s", text)
	case kafka.GroupIDNotFound, kafka.UnknownTopicOrPartition:
		return code.Errorf("%s", text)
	case kafka.FencedLeaderEpoch, kafka.FencedStateEpoch:
		return kafka.NotLeaderOrFollower.Errorf("%s", text)
	}
	return kafka.UnknownServerError.Errorf("the share coordinator failed: %s", text)
}

// isFenced reports whether an error means that the state in memory is void: another node leads the partition, or the group was reset or
// deleted.
func isFenced(err error) bool {
	switch kafka.CodeOf(err) {
	case kafka.NotLeaderOrFollower, kafka.FencedLeaderEpoch, kafka.FencedStateEpoch, kafka.GroupIDNotFound, kafka.UnknownTopicOrPartition, kafka.UnknownTopicID:
		return true
	}
	return false
}

// fence takes the object out of use. The lock is held.
func (p *partition) fence(err error, then *calls) {
	if p.err != nil {
		return
	}
	p.err = err
	if p.timer != nil {
		p.timer.Stop()
	}
	then.add(p.unwatch)
	then.addAll(p.written, err)
	then.addAll(p.waiting, err)
	p.written, p.waiting = nil, nil
	then.add(func() { p.m.remove(p) })
}

// fail fences the object, and answers the fetches that wait.
func (p *partition) fail(err error) {
	var then calls
	p.mu.Lock()
	p.fence(err, &then)
	p.mu.Unlock()
	then.run()
	p.wakeFetches()
}

// acknowledge applies acknowledgements. done is called once, possibly before acknowledge returns.
func (p *partition) acknowledge(member string, acks []Acknowledgement, done func(error)) {
	p.change(done, func(settings *Settings) (bool, error) { return p.state.Acknowledge(member, acks, settings, p.m.now()) })
}

// release releases the records that a member has acquired.
func (p *partition) release(member string, done func(error)) {
	p.change(done, func(settings *Settings) (bool, error) { return p.state.Release(member, settings), nil })
}

// change makes a change of the state that takes effect when it is written.
func (p *partition) change(done func(error), f func(*Settings) (writes bool, err error)) {
	settings := p.m.settings(p.group)
	var then calls
	var writes bool
	p.mu.Lock()
	err := p.err
	switch {
	case err != nil:
	case p.state == nil:
		err = kafka.InvalidRecordState.Errorf("no records of the partition are acquired")
	case p.overdue:
		err = kafka.CoordinatorNotAvailable.Errorf("the share coordinator does not respond")
	default:
		writes, err = f(&settings)
		p.accepted.exchange(p.state)
	}
	if writes && err == nil {
		p.waiting = append(p.waiting, done)
		p.write(&then)
		p.setTimer()
	} else {
		then.add(func() { done(err) })
	}
	p.mu.Unlock()
	then.run()
}

// write writes what changed, unless a write is under way: then the next one does. The lock is held.
func (p *partition) write(then *calls) {
	if p.writing || p.state == nil || p.err != nil {
		return
	}
	part := wire.WriteShareGroupStateRequestPartitions{Partition: p.partition, StateEpoch: p.stateEpoch, LeaderEpoch: p.log.Epoch(),
		TopicStamp: p.stamp}
	if !p.state.Write(&part) {
		return
	}
	p.writing, p.deadline = true, p.m.now()+writeTimeout
	p.written, p.waiting = p.waiting, nil
	request := &wire.WriteShareGroupStateRequest{GroupID: p.group, Topics: []wire.WriteShareGroupStateRequestTopics{{TopicID: p.topic, Partitions: []wire.WriteShareGroupStateRequestPartitions{part}}}}
	then.add(func() { p.m.o.Persister.Write(request, p.writeEnded) })
}

func (p *partition) writeEnded(r *wire.WriteShareGroupStateResponse) {
	err := error(kafka.UnknownServerError)
	if len(r.Results) == 1 && len(r.Results[0].Partitions) == 1 {
		result := &r.Results[0].Partitions[0]
		err = persisterError(result.ErrorCode, result.ErrorMessage)
	}
	var then calls
	p.mu.Lock()
	timedOut := p.overdue
	p.writing, p.overdue = false, false
	if p.err == nil {
		if !timedOut {
			settings := p.m.settings(p.group) // under the lock, so that settingsChanged sees what they delay
			p.state.Written(err == nil, &settings, p.m.now())
		}
		then.addAll(p.written, err)
		p.written = nil
		if err != nil || timedOut {
			p.retryAt = p.m.now() + retryPause
		}
		if isFenced(err) {
			p.fence(err, &then)
		}
		p.sendDeadLetters()
		p.write(&then)
		p.setTimer()
	}
	p.mu.Unlock()
	then.run()
	p.wakeFetches()
	p.m.removeIdle(p)
}

// setTimer sets the timer to the next time at which there is something to do. A timer that fires too early is set again. The lock is held.
func (p *partition) setTimer() {
	next := never
	if p.err != nil {
		return
	}
	if p.state != nil {
		next = p.state.Wake()
	} else if len(p.kept) > 0 {
		next = p.kept.last()
	}
	if p.retryAt > 0 && !p.writing && !p.loading {
		next = min(next, p.retryAt)
	}
	if p.writing && !p.overdue && len(p.written) > 0 {
		next = min(next, p.deadline)
	}
	if next >= p.timerAt {
		return
	}
	p.timerAt = next
	wait := max(0, next-p.m.now())
	if p.timer == nil {
		p.timer = time.AfterFunc(wait, func() { p.m.spawn(p.onTimer) })
	} else {
		p.timer.Reset(wait)
	}
}

// onTimer expires locks and delays, times out acknowledgements, and repeats what failed.
func (p *partition) onTimer() {
	var then calls
	p.mu.Lock()
	settings, now := p.m.settings(p.group), p.m.now()
	delay := now - p.timerAt
	p.timerAt = never
	if p.err != nil {
		p.mu.Unlock()
		return
	}
	if now >= p.kept.last() {
		p.kept = nil
	}
	if len(p.fetches) > 0 {
		p.load(&then)
	}
	if p.state != nil {
		if delay > timerSlack { // the members may have been paused as well
			p.state.Extend(delay)
		}
		if p.writing && !p.overdue && len(p.written) > 0 && now >= p.deadline {
			p.overdue = true
			p.state.Written(false, &settings, now)
			then.addAll(p.written, kafka.CoordinatorNotAvailable.Errorf("the share coordinator has not responded for %s", writeTimeout))
			p.written = nil
		}
		p.timedOut += p.state.Expire(&settings, now)
		if p.retryAt > 0 && now >= p.retryAt && !p.writing {
			p.retryAt = 0
			p.state.Overdue()
		}
		p.write(&then)
	} else if len(p.fetches) == 0 {
		p.retryAt = 0 // the next fetch reads the state
	}
	p.setTimer()
	p.mu.Unlock()
	then.run()
	p.wakeFetches()
	p.m.removeIdle(p)
}

// idle reports whether the object can be dropped, and the state be read again when it is needed. The lock is held.
func (p *partition) idle() bool {
	return !p.writing && !p.sending && !p.reading && !p.loading && len(p.fetches) == 0 && (p.state == nil || p.state.Idle())
}

// topicName is the name of the topic, for messages.
func (p *partition) topicName() string {
	if t := p.m.image.Load().TopicByID(p.topic); t != nil {
		return t.Name
	}
	return p.topic.String()
}

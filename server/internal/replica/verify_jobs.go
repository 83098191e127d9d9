package replica

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// A comparison of replicas (verify.go) can take much longer than a request may. So each query runs as a job in the background, and
// the sender repeats its request to poll for the result. A job that is no longer polled is cancelled. This file also has the state
// that jobs share.

// maxVerifyJobs bounds the jobs on a broker, including finished ones whose result has not been collected.
const maxVerifyJobs = 256

// verifier is the state that all comparisons of replicas on this node share. mu guards the maps.
type verifier struct {
	transport VerifyTransport
	memory    *budget.Budget // may be nil
	// keyTableSlot is a semaphore that allows one table of keys, for the digest of a compacted log, in memory at a time.
	keyTableSlot chan struct{}

	mu   sync.Mutex
	jobs map[uint64]*verifyJob
	// backgroundComparisons has a channel for each partition that this leader is comparing for a scrubber. It is closed when that
	// comparison ends.
	backgroundComparisons map[*Partition]chan struct{}
	// pauses has the time at which each pause of compaction expires.
	pauses map[cleanerPause]time.Duration
	// throttles has one rate limiter for each rate, which all jobs with that rate share.
	throttles map[int64]*sharedThrottle
}

// cleanerPause identifies one pause of a log's compaction. name is the random number that the comparison has chosen for it.
type cleanerPause struct {
	log  *logdir.Log
	name uint64
}

type sharedThrottle struct {
	quota.Throttle
	users int
}

func (v *verifier) init(transport VerifyTransport, memory *budget.Budget) {
	v.transport, v.memory, v.keyTableSlot = transport, memory, make(chan struct{}, 1)
	v.jobs, v.backgroundComparisons = map[uint64]*verifyJob{}, map[*Partition]chan struct{}{}
	v.pauses, v.throttles = map[cleanerPause]time.Duration{}, map[int64]*sharedThrottle{}
}

// verifyJob is the background work for one query of a comparison. The field read counts the bytes that it has read.
type verifyJob struct {
	// lease is a timer that cancels the job when no request has polled it for verifyproto.Lease.
	lease    *time.Timer
	read     atomic.Int64
	done     chan struct{}
	response verifyproto.Response // may be read when done is closed
}

// Verify starts the job that a verification request describes, unless it is already running. It waits for the result for up to
// verifyproto.PollWait, and otherwise reports the job's progress.
func (m *Manager) Verify(ctx context.Context, query verifyproto.Request) verifyproto.Response {
	job, err := m.jobOf(query)
	if err != nil {
		return verifyproto.Failed(err)
	}
	timer := time.NewTimer(verifyproto.PollWait)
	defer timer.Stop()
	select {
	case <-job.done:
		job.lease.Stop()
		m.verifier.forget(query.Job, job)
		return job.response
	case <-timer.C:
	case <-ctx.Done():
	}
	return verifyproto.Response{Running: true, Read: job.read.Load()}
}

func (m *Manager) jobOf(query verifyproto.Request) (*verifyJob, error) {
	v := &m.verifier
	v.mu.Lock()
	defer v.mu.Unlock()
	if job := v.jobs[query.Job]; job != nil {
		job.lease.Reset(verifyproto.Lease)
		return job, nil
	}
	if len(v.jobs) >= maxVerifyJobs {
		return nil, verifyproto.Refuse(kafka.ThrottlingQuotaExceeded, "node %d runs %d comparisons already", m.nodeID, maxVerifyJobs)
	}
	m.workMu.Lock()
	defer m.workMu.Unlock()
	if m.closed {
		return nil, verifyproto.Refuse(kafka.NotLeaderOrFollower, "node %d is stopping", m.nodeID)
	}
	ctx, cancel := context.WithCancel(m.ctx)
	job := &verifyJob{done: make(chan struct{})}
	job.lease = time.AfterFunc(verifyproto.Lease, func() {
		cancel()
		<-job.done // a job that hangs still counts towards maxVerifyJobs
		v.forget(query.Job, job)
	})
	v.jobs[query.Job] = job
	m.work.Go(func() {
		defer close(job.done)
		defer cancel()
		var err error
		switch job.response, err = m.runVerifyJob(ctx, query, &job.read); {
		case ctx.Err() != nil:
			job.response = verifyproto.Failed(verifyproto.Refuse(kafka.NotLeaderOrFollower, "node %d has abandoned the comparison of "+
				"replicas", m.nodeID))
		case err != nil:
			job.response = verifyproto.Failed(err)
		}
		job.response.Read = job.read.Load()
	})
	return job, nil
}

func (v *verifier) forget(id uint64, job *verifyJob) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.jobs[id] == job {
		delete(v.jobs, id)
	}
}

// beginBackgroundComparison waits until no other background comparison of the partition is running. The caller must call done when its
// own has ended.
func (v *verifier) beginBackgroundComparison(ctx context.Context, p *Partition) (done func(), err error) {
	for {
		v.mu.Lock()
		turn, taken := v.backgroundComparisons[p]
		if !taken {
			turn = make(chan struct{})
			v.backgroundComparisons[p] = turn
		}
		v.mu.Unlock()
		if !taken {
			return func() {
				v.mu.Lock()
				defer v.mu.Unlock()
				delete(v.backgroundComparisons, p)
				close(turn)
			}, nil
		}
		select {
		case <-turn:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// setPause begins, extends or ends a pause of a log's compaction, by setting the time at which it expires.
func (v *verifier) setPause(p cleanerPause, until time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.pauses[p] = until
}

// paused reports whether a comparison has paused the compaction of a log. It also removes the pauses that have expired.
func (v *verifier) paused(l *logdir.Log, now time.Duration) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.pauses, func(_ cleanerPause, until time.Duration) bool { return until <= now })
	for p := range v.pauses {
		if p.log == l {
			return true
		}
	}
	return false
}

// countingLimiter is a rate limiter that also counts the bytes of one job, as the job's progress.
type countingLimiter struct {
	limiter commitlog.Limiter
	read    *atomic.Int64
}

func (p countingLimiter) Wait(ctx context.Context, bytes int) error {
	p.read.Add(int64(bytes))
	return p.limiter.Wait(ctx, bytes)
}

// limiterFor returns a limiter for a rate in bytes per second, which is 0 for no limit. Jobs with the same rate share the limit. The
// caller must call done when the job ends.
func (v *verifier) limiterFor(rate int64, read *atomic.Int64) (_ countingLimiter, done func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	t := v.throttles[rate]
	if t == nil {
		t = &sharedThrottle{}
		if rate > 0 {
			t.SetRate(rate)
		}
		v.throttles[rate] = t
	}
	t.users++
	return countingLimiter{t, read}, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if t.users--; t.users == 0 {
			delete(v.throttles, rate)
		}
	}
}

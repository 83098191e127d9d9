// Package scrub reads the logs of a directory slowly in the background and verifies their checksums, to find corruption
// before a client does.
//
// It changes no batch. Once corruption is found, the log refuses reads of that part, and the operator decides what to do. A read
// error does not take the directory offline either, because the scrubber reads sectors that nothing else may need.
package scrub

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/quota"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Scrubber checks the logs of one directory.
type Scrubber struct {
	dir             *logdir.Dir
	onCorruption    func(*logdir.Log)
	throttle        quota.Throttle
	checked         atomic.Int64
	planComparisons func([]*logdir.Log) ReplicaComparisons
	// damages counts the checks that have found corruption, and readFailures those that have failed with a disk error.
	damages, readFailures atomic.Int64
	// reading counts the running checks that are not waiting for their rate limiter. batches counts the batches that all
	// checks have reached.
	reading, batches atomic.Int64
}

// ReplicaComparisons lets a pass of the scrubber avoid reading a log twice. A comparison checks that the replicas of a partition
// have the same records. It also verifies the local log, so the pass can skip that log.
type ReplicaComparisons interface {
	// Covers reports whether a comparison of replicas has checked a log since the last pass. It may run such a comparison first.
	Covers(*logdir.Log) bool
	// Counts returns how many partitions were compared completely for this pass, and how many were not.
	Counts() (compared, leftOut int)
}

const (
	// firstPass is the longest delay before the first pass.
	firstPass = 10 * time.Minute
	// maxUnreadableLogs is the number of logs with disk errors at which a pass gives up.
	maxUnreadableLogs = 16
)

// New returns the scrubber of a directory. The scrubber calls onCorruption for every log in which it finds corruption. It calls
// planComparisons at the start of each pass, and that function may change the order of the pass's logs.
func New(dir *logdir.Dir, onCorruption func(*logdir.Log), planComparisons func([]*logdir.Log) ReplicaComparisons) *Scrubber {
	return &Scrubber{dir: dir, onCorruption: onCorruption, planComparisons: planComparisons}
}

// Start runs passes with a pause between them, until the directory stops or fails. With a rate of 0 it does nothing.
func (s *Scrubber) Start(bytesPerSecond int64, pause time.Duration) {
	if bytesPerSecond == 0 {
		return
	}
	s.throttle.SetRate(bytesPerSecond)
	var tick func()
	tick = func() {
		if s.Pass(); s.dir.Active() {
			s.dir.After(pause, tick)
		}
	}
	s.dir.After(min(firstPass, pause), tick)
}

// CheckedBytes returns how many bytes all passes have read.
func (s *Scrubber) CheckedBytes() int64 { return s.checked.Load() }

// Wait implements commitlog.Limiter. It counts n bytes as checked, and waits as the scrubber's rate limit requires.
func (s *Scrubber) Wait(ctx context.Context, n int) error {
	s.checked.Add(int64(n))
	return s.throttle.Wait(ctx, n)
}

// Progress returns a counter that changes while checks advance. The second result is true if the counter should be changing, because
// a check is running and is not waiting for its rate limiter.
func (s *Scrubber) Progress() (position int64, due bool) {
	return s.batches.Load(), s.reading.Load() > 0
}

// progressLimiter wraps the rate limiter of a check, and maintains the counters that Scrubber.Progress reports.
type progressLimiter struct {
	scrubber *Scrubber
	limiter  commitlog.Limiter
}

func (w progressLimiter) Wait(ctx context.Context, n int) error {
	w.scrubber.batches.Add(1)
	w.scrubber.reading.Add(-1)
	defer w.scrubber.reading.Add(1)
	return w.limiter.Wait(ctx, n)
}

// Pass checks every log once.
func (s *Scrubber) Pass() {
	d, log := s.dir, s.dir.Logger()
	begun, before, logs := time.Now(), s.CheckedBytes(), 0
	damagedBefore, unreadBefore := s.damages.Load(), s.readFailures.Load()
	at := resume(d, before)
	all := slices.Clone(at.remaining)
	comparisons := s.planComparisons(all)
	for _, l := range all {
		if !d.Active() {
			return
		}
		if !l.FilesLost() && !l.Removed() {
			logs++
			at.begin(l, s.CheckedBytes())
			if !comparisons.Covers(l) {
				_ = s.Check(d.Context(), l, s, func(*record.Header) {}) // Check has handled the error
			}
		}
		if !d.Active() { // the check may have been interrupted
			return
		}
		at.advance(l, s.CheckedBytes())
		if s.readFailures.Load()-unreadBefore >= maxUnreadableLogs {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			log.Error("the scrubber has aborted its checksum scan, because it cannot read the disk; check the disk",
				logged.HasOwnFinding, "dir", d.Path)
			break
		}
	}
	compared, leftOut := comparisons.Counts()
	log.Info("the scrubber has finished its periodic checksum scan of a log directory", "dir", d.Path, "logs", logs,
		"damaged", s.damages.Load()-damagedBefore, "unread", s.readFailures.Load()-unreadBefore, "bytes", s.CheckedBytes()-before,
		"took", time.Since(begun).Round(time.Millisecond), "compared", compared, "not_compared", leftOut)
}

// Check scrubs one log, reports what it finds, and returns the error of commitlog.Log.ScrubEach.
func (s *Scrubber) Check(ctx context.Context, l *logdir.Log, limiter commitlog.Limiter, visit func(*record.Header)) error {
	d, log := s.dir, s.dir.Logger()
	rebuilds := l.Records().TxnIndexRebuilds()
	s.reading.Add(1)
	err := l.Records().ScrubEach(ctx, progressLimiter{s, limiter}, visit)
	s.reading.Add(-1)
	if l.Records().TxnIndexRebuilds() != rebuilds { // consumers may have read with a wrong transaction index
		d.CountDamage()
	}
	switch {
	case err == nil, errors.Is(err, context.Canceled), l.Removed():
	case vfs.IsOutOfFiles(err): // the next pass reads it
	case logdir.IsDiskFailure(err):
		s.readFailures.Add(1)
		d.CountDamage()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		log.Error("the scrubber cannot read a log to verify its checksums; check the disk", logged.HasOwnFinding,
			"partition", l.Name(), "dir", d.Path, "err", err)
	default:
		s.damages.Add(1)
		d.CountDamage()
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		log.Error("the scrubber found damage: fetches of the corrupt offsets fail with CORRUPT_MESSAGE, and the rest of the partition "+
			"is served. "+commitlog.DamageAdvice, logged.HasOwnFinding,
			"partition", l.Name(), "dir", d.Path, "err", err)
		s.onCorruption(l)
	}
	return err
}

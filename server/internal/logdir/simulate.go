package logdir

import (
	"time"

	"github.com/millrace-io/millrace/internal/system/planted"
)

// Simulation changes how a directory works, for the simulator and for crash tests. A zero field changes nothing.
type Simulation struct {
	// After replaces all timers and goroutines, except the goroutine of Queue. It must run f after the delay, and never
	// before After itself has returned.
	After func(delay time.Duration, f func())
	// Now replaces the clock that decides when a log may use the journal again or is due for a flush, and that gives the timestamp
	// that records when the directory was last in use (stamp.go).
	Now func() time.Time
	// Volume says how long fsyncs seem to take. With After and no Volume they take no time.
	Volume *Volume
	// JournalBytes is the size of each of the journal's two files. A small size makes the journal switch files often.
	JournalBytes int64
	// AlwaysUnderLoad makes logs buffer small appends however little is written.
	AlwaysUnderLoad bool
	// SkipSyncs injects a deliberate bug, to test that the simulator detects it: group commits report logs as flushed without any
	// fsync. It has an effect only if planted.Enabled is true.
	SkipSyncs bool
}

// Volume is the speed of a simulated disk. The cost model (sync_cost.go) and the pacing of journal drains and checkpoints use it
// instead of measured times.
type Volume struct {
	PerSync, PerByte time.Duration
	// Pause suspends the calling task, which Simulation.After has started, while others run.
	Pause func(time.Duration)
}

// syncTime returns how long the fsyncs took that started at begun. In a simulation it computes that time from load.
func (d *Dir) syncTime(begun time.Time, load roundLoad) time.Duration {
	switch v := d.tasks.volume; {
	case v != nil:
		return v.PerSync*time.Duration(1+load.directSyncs) + v.PerByte*time.Duration(load.journaledBytes+load.directBytes)
	case d.tasks.simAfter != nil:
		return 0
	}
	return time.Since(begun)
}

// uptime returns the time since the directory was opened.
func (d *Dir) uptime() time.Duration {
	if d.tasks.uptime != nil {
		return d.tasks.uptime()
	}
	return time.Since(d.createdAt)
}

// Simulate applies s. Call it before the first append, or before Load if s.After is set.
func (d *Dir) Simulate(s Simulation) {
	if s.After != nil {
		d.tasks.simAfter = s.After
	}
	if s.Now != nil {
		d.journal.now, d.lastUsed.now = s.Now, s.Now
		begun := s.Now()
		d.tasks.uptime = func() time.Duration { return s.Now().Sub(begun) }
	}
	if s.Volume != nil {
		d.tasks.volume = s.Volume
	}
	if s.JournalBytes > 0 {
		d.journal.usualHalfBytes, d.journal.maxHalfBytes = s.JournalBytes, s.JournalBytes
	}
	if s.AlwaysUnderLoad {
		d.sync.load.always = true
	}
	if planted.Enabled && s.SkipSyncs {
		d.sync.skipSyncs = true
	}
}

// AwaitJobs waits for all jobs of Queue, including those that they queue.
func (d *Dir) AwaitJobs() {
	for more := true; more; {
		more = false // a directory that is stopping drops the job
		d.Queue(func() {
			d.fileJobs.mu.Lock()
			defer d.fileJobs.mu.Unlock()
			more = len(d.fileJobs.jobs) > 0
		}).Wait()
	}
}

// runNow runs a full round of group commit on the caller's goroutine. It is for the simulator, in which no other
// goroutine would run one.
func (s *syncer) runNow() {
	for s.direct.state == directRunning {
		s.direct.run()
	}
	s.mu.Lock()
	if !s.running {
		s.running = true
		s.active++
	}
	s.simulatedRounds++ // cancels the round that scheduleSimulated has scheduled
	s.mu.Unlock()
	s.run()
}

// scheduleSimulated schedules the next round in the simulator, instead of starting a goroutine. The caller holds mu.
func (s *syncer) scheduleSimulated() {
	s.simulatedRounds++
	turn := s.simulatedRounds
	s.dir.tasks.simAfter(0, func() {
		s.mu.Lock()
		due := s.running && s.simulatedRounds == turn
		s.mu.Unlock()
		if due {
			s.run()
		}
	})
}

// simulatedSyncMax bounds the simulated duration of a direct sync, so that the simulator's deadlines need not depend on the volume.
const simulatedSyncMax = 20 * time.Millisecond

// scheduleSimulated schedules the direct sync in the simulator after its simulated duration, so that rounds, appends and
// crashes can come before it.
func (x *directSync) scheduleSimulated() {
	number := x.number
	x.dir.tasks.simAfter(min(x.dir.syncTime(time.Time{}, loadOf(x.items)), simulatedSyncMax), func() {
		if x.state == directRunning && x.number == number { // otherwise runNow has run it
			x.run()
		}
	})
}

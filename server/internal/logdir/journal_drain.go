package logdir

import (
	"fmt"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

const (
	// drainStep is how many logs a drain writes and syncs together. It is small because the rounds queue behind those writes.
	drainStep = 8
	// lateDrainStep is how many logs it writes together when it is behind its schedule.
	lateDrainStep = 64
	// drainPauseMax is the longest pause between two steps.
	drainPauseMax = 50 * time.Millisecond
)

// drain starts syncing the logs that depend on a half.
func (j *journal) drain(h *journalFile) bool {
	h.draining.Store(true)
	j.filled.Store(0)
	if !j.dir.Go(func() { j.runDrain(h) }) {
		h.draining.Store(false)
		return false // the directory is stopping, and Close syncs every log
	}
	return true
}

// runDrain syncs the logs that depend on a half, and frees it. If the disk has no space for their buffers, or no descriptor is left, it
// retries later.
func (j *journal) runDrain(h *journalFile) {
	d := j.dir
	err := d.syncJournaled(h.logs, j.pacer(h))
	switch {
	case err == nil:
		clear(h.logs)
		j.free(h)
	case commitlog.IsHeld(err), vfs.IsOutOfFiles(err):
		if commitlog.IsHeld(err) {
			d.space.markFull(err)
		}
		d.After(FullProbe, func() { j.runDrain(h) })
	default:
		d.Fail(fmt.Errorf("fsync the segments of the journaled records: %w", err))
	}
}

// stepFunc is called before each step of syncFiles, and returns how many logs the step takes.
type stepFunc func(done int) (step int)

// roundStep is the pace of syncs that a round waits for.
func (d *Dir) roundStep(int) int {
	d.stall.round.progress()
	return drainStep
}

// pacer returns the pace of a drain, whose schedule is to end before the next run has half the size of this one. Ahead of that it takes
// small steps with pauses, and behind it large ones, which share the commits of the file system.
func (j *journal) pacer(h *journalFile) stepFunc {
	begun, small := time.Now(), drainStep
	if j.dir.tasks.volume != nil { // a simulated directory has few logs, and must pause between them
		small = 1
	}
	return func(done int) int {
		step := lateDrainStep
		if 2*j.filled.Load() <= h.used*int64(done+small)/int64(len(h.logs)) {
			j.dir.pauseAfter(begun, drainPauseMax)
			step = small
		}
		begun = time.Now()
		return step
	}
}

// free lets the next run use a drained half. After a short run it first cuts off what earlier runs have left behind it. Without that:
// 1. a log of an earlier run is truncated, 2. the floor forgets this four runs later, 3. a crash tears a first round that covers all of
// the short run, and 4. the start replays the earlier run over the new records. No round covers a run of half the usual size.
//
// The same cut gives back the space of a grown half that the disk no longer affords.
func (j *journal) free(h *journalFile) {
	var err error
	if h.used < j.limit/2 || h.size > j.largest() {
		err = h.shorten(h.used)
	}
	switch {
	case err == nil:
		h.draining.Store(false)
	case isFull(err):
		j.dir.After(FullProbe, func() { j.free(h) })
	default:
		j.dir.Fail(fmt.Errorf("truncate the write-ahead journal: %w", err))
	}
}

// shorten truncates the file of a drained half, durably.
func (h *journalFile) shorten(size int64) error {
	if h.file == nil {
		return nil
	}
	h.size = size
	if err := h.file.Truncate(size); err != nil {
		return err
	}
	return h.file.Sync()
}

// syncJournaled makes the logs and their floors durable, so that they no longer depend on the journal.
func (d *Dir) syncJournaled(parts []*Log, pace stepFunc) error {
	floors := flushedOffsets(parts) // what is flushed now lies in the file or in the journal, and the sync that follows covers both
	errs := d.syncFiles(parts, pace)
	notices := d.host.Notices()
	defer notices.Deliver()
	for i, err := range errs {
		switch {
		case err == nil || parts[i].Removed():
		case d.affectsOneLog(err):
			parts[i].lose(err, notices) // its floor says what is missing
		default:
			return err
		}
	}
	return d.saveFloors(parts, floors)
}

// syncFiles syncs what only the journal has of the logs, a few at a time, and returns the error of each.
func (d *Dir) syncFiles(logs []*Log, pace stepFunc) []error {
	errs := make([]error, len(logs))
	for at := 0; at < len(logs); {
		some := logs[at:min(at+pace(at), len(logs))]
		for _, l := range some {
			l.log.WriteBack()
		}
		inParallel(len(some), d.tasks.atOnce(drainStep), func(i int) { errs[at+i] = some[i].log.SyncFiles() })
		at += len(some)
	}
	return errs
}

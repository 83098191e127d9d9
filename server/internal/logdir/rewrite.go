package logdir

import (
	"errors"
	"fmt"
	"math"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A journal replays by file position, and a floor says how far a log once reached. Both would be wrong about a log whose
// files were cut or replaced meanwhile: after a crash the journal would write old bytes over new ones, and the floor would
// call the cut damage. So a truncation and a swap of compacted segments begin with PrepareRewrite, which does this in order:
//
//  1. The log's own files are synced: it no longer depends on the journal.
//  2. One durable write to the floor's file ends the replica for every run of the journal so far, and gives it a floor that
//     is still true after the change. The journal gets that end too.
//  3. When the log is going to be shorter than its recovery point, that and the end of what is compacted are lowered in their
//     checkpoints.
//
// The first two steps run on the directory's syncer, the only writer of the journal. From then until release the log stays out of the
// journal, and neither its floor nor its recovery point rises above keep.

// errChanging says that the files of a log are being changed.
var errChanging = errors.New("the files of the log are being changed")

// syncerTask is work that waits for the syncer to run it between two rounds.
type syncerTask struct {
	do   func() error
	done chan error
}

var errClosing = fmt.Errorf("the log directory is closing: %w", kafka.KafkaStorageError)

// betweenRounds runs do on the syncer, while no flush is in progress and after the removed logs have ended. It returns the error of do,
// or errClosing.
func (d *Dir) betweenRounds(do func() error) error {
	s := syncerTask{do, make(chan error, 1)}
	if !d.sync.submit(s) {
		return errClosing
	}
	if d.tasks.simAfter != nil {
		d.sync.runNow()
	}
	return <-s.done
}

// awaitRound waits until the next full round begins. It returns false if the directory is closing.
func (d *Dir) awaitRound() bool { return d.betweenRounds(func() error { return nil }) == nil }

// rewriteLimit is the limit on a settled log.
type rewriteLimit struct {
	keep     int64         // no floor or recovery point may be higher; if negative, there may be none
	released bool          // the hold ends with the next round
	done     chan struct{} // closed by release
}

// KeepAll is the argument of PrepareRewrite when files are replaced and no record is cut.
const KeepAll = math.MaxInt64

// PrepareRewrite cancels what the journal and the durable floor have of the log, before its files are cut or replaced. keep is the target of a
// truncation, or KeepAll. It is negative for a log that restarts at another offset; the caller must then call SaveRestart before release.
// Call release when the change is done or abandoned.
//
// Settle waits if another change of the log's files is in progress. After an error the files must not be touched.
func (l *Log) PrepareRewrite(keep int64) (release func(), err error) {
	d := l.dir
	if !l.Online() {
		return nil, l.OfflineError()
	}
	if 0 < keep && keep < l.log.EndOffset() {
		if keep, err = l.log.EndAfterTruncation(keep); err != nil {
			return nil, err
		}
	}
	// A truncation takes whole batches, so the log may continue below its saved start.
	start := l.log.StartOffset()
	emptied := start > 0 && 0 <= keep && keep <= start
	if emptied {
		keep = -1
	}
	// This does most of the work outside the syncer, so that rounds are delayed little.
	if err := l.log.SyncFiles(); err != nil {
		return nil, d.handleRewriteError(l, err)
	}
	for err = errChanging; err == errChanging; {
		if h := d.floor.limitOf(l); h != nil {
			<-h.done
		}
		err = d.betweenRounds(func() error { return d.prepareRewriteNow(l, keep) })
	}
	if err == errClosing {
		return nil, fmt.Errorf("%s: %w", l.name, err)
	}
	if err != nil {
		return nil, d.handleRewriteError(l, err)
	}
	release = func() {
		if emptied && l.log.StartOffset() < start {
			l.SaveRestart()
		}
		d.assertChanged(l)
		d.floor.release(l)
	}
	if keep < l.log.RecoveryPoint() {
		err := d.saveRecoveryPointsNow()
		if err == nil { // the records that replace the truncated ones are not compacted
			err = d.changeCleaned(func(offsets map[kafka.TopicPartition]int64) {
				if offsets[l.name] > keep {
					offsets[l.name] = max(keep, 0)
				}
			})
		}
		if err != nil {
			release()
			return nil, d.handleRewriteError(l, err)
		}
	}
	return release, nil
}

// SaveRestart saves the start of a log that has restarted at another offset. After an error BeforeWrite tries again: a crash would bring
// the old start back, which hides the new records below it.
func (l *Log) SaveRestart() error {
	_, err := l.dir.SaveStarts()
	l.restartUnsaved.Store(err != nil)
	return err
}

// handleRewriteError wraps an error, and fails the directory if the disk caused it.
func (d *Dir) handleRewriteError(l *Log, err error) error {
	err = fmt.Errorf("flush the journaled records of %s to its segments: %w", l.name, err)
	if !isFull(err) && !commitlog.IsHeld(err) && !vfs.IsOutOfFiles(err) && !d.affectsOneLog(err) && !d.Offline() {
		d.Fail(err)
	}
	return err
}

// submit asks the syncer to do some work before its next round. It returns false if the syncer is closed.
func (s *syncer) submit(l syncerTask) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.tasks = append(s.tasks, l)
	s.floorDue = true
	s.start()
	return true
}

// runTasks does the work that waits for it. Only the goroutine that runs a round calls it.
func (s *syncer) runTasks(logs []syncerTask) {
	if len(logs) == 0 {
		return
	}
	s.dir.stall.round.start()
	defer s.dir.stall.round.stop()
	for _, x := range logs {
		x.done <- x.do()
		s.dir.stall.round.progress()
	}
}

func (d *Dir) prepareRewriteNow(l *Log, keep int64) error {
	if !l.Online() {
		return l.OfflineError()
	}
	if err := d.syncJournaled([]*Log{l}, d.roundStep); err != nil {
		return err
	}
	if !l.Online() { // it was found to have lost files
		return l.OfflineError()
	}
	if l.journaled == 0 {
		return d.floor.beginRewrite(l, keep, 0)
	}
	// The end cancels the bytes that the run would take from now on too, and even a failed write may store it.
	if err := d.journal.bar(l); err != nil {
		return err
	}
	return d.floor.beginRewrite(l, keep, d.journal.run)
}

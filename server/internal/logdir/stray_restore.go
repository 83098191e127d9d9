package logdir

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// StrayState is what the checkpoints had of a log that was set aside whole. With it, Recall makes that log the replica's again.
type StrayState struct {
	Start      int64           `json:"start"`
	End        int64           `json:"end"`
	High       int64           `json:"high"`
	FirstDirty int64           `json:"firstDirty"`
	Basis      CompactionBasis `json:"basis"`
}

// CloseAsStray closes a removed log durably, so that Rename leaves a whole one.
//
// The log is ended first. If its fsync failed before that, it would be closed and seem to have nothing to fsync. The journal would then
// drop records that the floor still claims.
func (l *Log) CloseAsStray(firstDirty int64) (StrayState, error) {
	if !l.ended.Load() {
		l.awaitEnd() // Rename handles a directory that has failed meanwhile
	}
	summary, err := l.log.Close(time.Now())
	s := StrayState{Start: summary.StartOffset, End: summary.EndOffset, High: l.highWatermark(), FirstDirty: firstDirty, Basis: l.Basis()}
	return s, err
}

// RestoreStray takes the place of Create: the log gets the files of a subdirectory that was shelved. It must run as a job of Queue, after the
// one that has removed the replica's last log.
func (l *Log) RestoreStray(subdirectory string, s StrayState, config commitlog.Config) error {
	d := l.dir
	// The caller would begin an empty log after an error, so RestoreStray waits for a descriptor and for space, in the floor too.
	for err := l.awaitEnd(); err != nil; err = l.awaitEnd() {
		if !d.Active() {
			return err
		}
		time.Sleep(FullProbe)
	}
	o := d.options(l.name, l.id)
	o.Dir, o.Config, o.Clean, o.Compacted = d.File(subdirectory), config, true, max(s.FirstDirty, s.Basis.Offset)
	o.StartOffset, o.RecoveryPoint = s.Start, s.End
	take := func() error {
		log, err := commitlog.Open(o, time.Now())
		if err != nil {
			return err
		}
		defer log.Close(time.Now()) // after an error; otherwise adopt has closed it
		return l.adopt(log, s, config, func() error { return d.fs.Rename(o.Dir, d.File(l.name.String())) })
	}
	err := d.RetryOnFDLimit(take)
	for isFull(err) && l.log == nil && d.Active() {
		time.Sleep(FullProbe)
		err = d.RetryOnFDLimit(take)
	}
	if err != nil {
		return err
	}
	// The log is the replica's now, so a lack of space or descriptors only delays the checkpoints.
	if err := d.saveRecoveryPointsNow(l); err != nil {
		d.handleSaveError(&d.recoveryPoints, err)
	}
	if err := d.saveHighWatermarksNow(l); err != nil {
		d.handleSaveError(&d.highWatermarks, err)
	}
	return nil
}

// awaitEnd waits until the floor and the journal have forgotten the replica's last log. A crash would replay its bytes into the next.
func (l *Log) awaitEnd() error {
	d := l.dir
	if !d.awaitRound() {
		return errStopping
	}
	if d.Offline() || d.floor.isEnding(l.key()) {
		return fmt.Errorf("the flushed-offset checkpoint of %s cannot be written: %w", d.Path, kafka.KafkaStorageError)
	}
	return nil
}

var errStopping = errors.New("the broker is stopping")

// adopt closes a commit log that lies under another name, and has rename give it the partition's. The caller saves its recovery
// point and its high watermark.
func (l *Log) adopt(log *commitlog.Log, s StrayState, config commitlog.Config, rename func() error) error {
	d := l.dir
	// The checkpoints forget any older log of this name, and learn how far this one is compacted.
	if err := d.RetryOnFDLimit(func() error { return d.freeNames([]*Log{l}) }); err != nil {
		return err
	}
	l.ChangeBasis(func(CompactionBasis) CompactionBasis { return s.Basis })
	err := d.saveBasesNow()
	if err == nil && s.FirstDirty > 0 {
		err = d.changeCleaned(func(offsets map[kafka.TopicPartition]int64) { offsets[l.name] = s.FirstDirty })
	}
	if err != nil {
		return err
	}
	summary, err := log.Close(time.Now())
	if err == nil && summary.StartOffset > 0 { // or a crash would bring deleted records back. Attach ends this
		d.logStarts.keep(l.name, l.id, summary.StartOffset)
		err = d.saveStartsNow()
	}
	if err == nil {
		err = d.WithReserve(rename)
	}
	if err != nil {
		d.logStarts.forget(l.name)
		return fmt.Errorf("rename the log of %s: %w", l.name, err)
	}
	o := d.options(l.name, l.id)
	o.Config, o.Clean = config, true
	l.log = commitlog.OpenCold(o, summary)
	l.savedHigh = min(max(s.High, summary.StartOffset), summary.EndOffset)
	return d.RetryOnFDLimit(func() error { return d.fs.SyncDir(d.Path) })
}

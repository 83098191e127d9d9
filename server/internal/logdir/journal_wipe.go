package logdir

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// wipePause is how often WipeJournal checks whether a drain has ended.
const wipePause = 20 * time.Millisecond

// WipeJournal returns when the journal's files have none of the bytes that were written before the call. Otherwise a record stays there
// until a later run overwrites it, which a quiet directory may never do. Appends continue meanwhile.
func (d *Dir) WipeJournal(ctx context.Context) error {
	var w wipeProgress
	for {
		if err := d.betweenRounds(func() error { return w.step(&d.journal) }); err != nil {
			return fmt.Errorf("empty the journal of %s: %w", d.Path, err)
		}
		if w.done() {
			return nil
		}
		select {
		case <-time.After(wipePause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// wipeProgress says which halves have been empty since a call of WipeJournal.
type wipeProgress [2]bool

func (w *wipeProgress) done() bool { return w[0] && w[1] }

// step empties the half that is not in use, once it is drained, and then switches to it. The older run goes first, because the newer one
// has the ends that cancel its entries.
func (w *wipeProgress) step(j *journal) error {
	other := 1 - j.current
	switch {
	case !j.dir.Active():
		return kafka.KafkaStorageError.Errorf("the log directory is offline or closing")
	case j.halves[other].draining.Load():
		return nil
	}
	if err := j.halves[other].shorten(0); err != nil {
		if !isFull(err) {
			j.dir.Fail(fmt.Errorf("empty the write-ahead journal: %w", err))
		}
		return err
	}
	w[other] = true
	w[j.current] = w[j.current] || j.halves[j.current].file == nil
	if !w.done() {
		j.switchHalf()
	}
	return nil
}

package logdir

import (
	"sync"
	"time"
)

// backgroundWriter starts the write-back of journaled bytes at a steady rate. Otherwise they would stay in the page cache until a drain or
// the kernel writes them all at once, and the journal's next fsync would queue behind them: 32 MiB take a quarter of a second on a cloud
// volume. It makes nothing durable.
type backgroundWriter struct {
	mu sync.Mutex
	// due are the logs with at least drainBytes in Log.unwritten, the oldest first.
	due []*Log
	// credit is how many bytes it may write. It grows with the journal, so the rate follows the load.
	credit int64
	state  writerState
}

type writerState uint8

const (
	writerIdle writerState = iota
	writerScheduled
)

const (
	backgroundWriterDelay = 10 * time.Millisecond
	// backgroundWriterSpeed is its greatest rate, as a multiple of the journal's.
	backgroundWriterSpeed = 2
)

// writeBackLater counts bytes that the journal has taken of a log.
func (l *Log) writeBackLater(bytes int64) {
	w := &l.dir.writer
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.unwritten < drainBytes && l.unwritten+bytes >= drainBytes {
		w.due = append(w.due, l)
	}
	l.unwritten += bytes
	if len(w.due) > 0 || w.credit < 0 {
		w.credit += backgroundWriterSpeed * bytes
	}
	if len(w.due) > 0 && w.credit > 0 && w.state == writerIdle {
		w.state = writerScheduled
		l.dir.After(backgroundWriterDelay, l.dir.writeBackDue)
	}
}

// leaveToDrain forgets the bytes of an earlier run, unless the log is due already.
func (l *Log) leaveToDrain() {
	w := &l.dir.writer
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.unwritten < drainBytes {
		l.unwritten = 0
	}
}

func (d *Dir) writeBackDue() {
	for l := d.writer.next(); l != nil && d.Active(); l = d.writer.next() {
		if !l.Removed() {
			l.log.WriteBack()
		}
	}
}

// next returns nil when no log is due, or the credit is used up.
func (w *backgroundWriter) next() *Log {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.due) == 0 || w.credit <= 0 {
		w.credit = min(w.credit, 0)
		w.state = writerIdle
		return nil
	}
	l := w.due[0]
	w.due[0] = nil
	w.due = w.due[1:]
	w.credit -= l.unwritten
	l.unwritten = 0
	return l
}

// pauseAfter spreads the fsyncs of a drain or a checkpoint, so that they take a tenth of the volume's time. It pauses at most for limit.
func (d *Dir) pauseAfter(begun time.Time, limit time.Duration) {
	pause := min(9*d.syncTime(begun, roundLoad{}), limit)
	if pause < time.Millisecond {
		return
	}
	if v := d.tasks.volume; v != nil {
		v.Pause(pause)
		return
	}
	select {
	case <-time.After(pause):
	case <-d.tasks.ctx.Done():
	}
}

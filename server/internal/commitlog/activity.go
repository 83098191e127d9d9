package commitlog

// Activity is what the holder of a log's lock does. Appends wait for it, and so do the readers of a cold log.
type Activity uint32

// The activities.
const (
	Idle Activity = iota
	Writing
	Waking
	Truncating
	Maintaining // any other change of the files or of the producers
)

// Activity returns what the log does now, and a position that changes with each write. It never waits, and wakes no log.
func (l *Log) Activity() (a Activity, position int64) {
	if l.mu.TryLock() {
		l.mu.Unlock()
		return Idle, 0
	}
	writes, writing := l.Writing()
	switch a = Activity(l.slowActivity.Load()); {
	case writing:
		a = Writing
	case a == Idle:
		a = Maintaining
	}
	return a, int64(writes)
}

// setActivity names a slow step for Activity. mu is held until end is called.
func (l *Log) setActivity(a Activity) (end func()) {
	before := l.slowActivity.Swap(uint32(a))
	return func() { l.slowActivity.Store(before) }
}

// FirstDamage returns the first part of the log whose reads are refused, or nil. It reads memory only.
func (l *Log) FirstDamage() *Damage {
	known, start := l.damages.Load(), l.start.Load()
	if known == nil {
		return nil
	}
	for i := range *known {
		if d := &(*known)[i]; !d.deletedBy(start) {
			return d
		}
	}
	return nil
}

// deletedBy reports whether no reader of a log with that start meets the damage.
func (d *Damage) deletedBy(start int64) bool { return start >= d.To || d.endUnknown && start > d.From }

// ClosedAt describes the closed segment that an offset belongs to: where it ends, and the bytes in newer segments. It returns false
// for the active segment and for a cold log. It reads memory only.
func (l *Log) ClosedAt(offset int64) (end, newerBytes int64, ok bool) {
	l.viewMu.Lock()
	h := l.hot
	if h == nil {
		l.viewMu.Unlock()
		return 0, 0, false
	}
	newer := h.segs[find(h.segs, offset)+1:]
	l.viewMu.Unlock()
	if len(newer) == 0 {
		return 0, 0, false
	}
	for _, s := range newer {
		newerBytes += s.Size()
	}
	return newer[0].Base, newerBytes, true
}

// HasOpenTxnBelow reports whether a transaction is open below an offset, as far as that is known without a look at the disk.
func (l *Log) HasOpenTxnBelow(offset int64) bool {
	first := l.firstOpenTxn.Load()
	return 0 <= first && first < offset
}

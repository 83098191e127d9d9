package capture

import (
	"slices"
	"time"
)

// maxNotes bounds the notes of a long standstill.
const maxNotes = 4096

// lag remembers since when the server's log has had each of its ends. A place in the log is a number that grows.
type lag struct {
	notes []note // their ends and times rise
}

type note struct {
	end  uint64
	time time.Time
}

// add notes the end of the log.
func (l *lag) add(end uint64, now time.Time) {
	if len(l.notes) > 0 {
		switch last := l.notes[len(l.notes)-1].end; {
		case end == last:
			return
		case end < last: // it is another log
			l.notes = nil
		}
	}
	if len(l.notes) == maxNotes { // a pair becomes its later end with its earlier time, so the lag is never too low
		for i := range maxNotes / 2 {
			l.notes[i] = note{l.notes[2*i+1].end, l.notes[2*i].time}
		}
		l.notes = l.notes[:maxNotes/2]
	}
	l.notes = append(l.notes, note{end, now})
}

// ahead returns the notes beyond a place.
func (l *lag) ahead(at uint64) []note {
	first, _ := slices.BinarySearchFunc(l.notes, at, func(n note, at uint64) int {
		if n.end <= at {
			return -1
		}
		return 1
	})
	return l.notes[first:]
}

// behind returns for how long the log has been known to go beyond a place.
func (l *lag) behind(at uint64, now time.Time) time.Duration {
	if ahead := l.ahead(at); len(ahead) > 0 {
		return now.Sub(ahead[0].time)
	}
	return 0
}

// forget drops the notes up to a place.
func (l *lag) forget(at uint64) { l.notes = l.ahead(at) }

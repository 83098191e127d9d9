package capture

import (
	"slices"
	"time"
)

// maxNotes bounds the samples that accumulate while the reader makes no progress.
const maxNotes = 4096

// lag records when each end position of the server's log was first seen, so that the lag can be given as a time. A position in the log is a
// number that grows.
type lag struct {
	samples []lagSample // their ends and times rise
}

type lagSample struct {
	end  uint64
	time time.Time
}

// add notes the end of the log.
func (l *lag) add(end uint64, now time.Time) {
	if len(l.samples) > 0 {
		switch last := l.samples[len(l.samples)-1].end; {
		case end == last:
			return
		case end < last: // it is another log
			l.samples = nil
		}
	}
	if len(l.samples) == maxNotes { // a pair becomes its later end with its earlier time, so the lag is never too low
		for i := range maxNotes / 2 {
			l.samples[i] = lagSample{l.samples[2*i+1].end, l.samples[2*i].time}
		}
		l.samples = l.samples[:maxNotes/2]
	}
	l.samples = append(l.samples, lagSample{end, now})
}

// ahead returns the samples beyond a position.
func (l *lag) ahead(at uint64) []lagSample {
	first, _ := slices.BinarySearchFunc(l.samples, at, func(n lagSample, at uint64) int {
		if n.end <= at {
			return -1
		}
		return 1
	})
	return l.samples[first:]
}

// behind returns for how long the log has been known to go beyond a position.
func (l *lag) behind(at uint64, now time.Time) time.Duration {
	if ahead := l.ahead(at); len(ahead) > 0 {
		return now.Sub(ahead[0].time)
	}
	return 0
}

// forget drops the samples up to a position.
func (l *lag) forget(at uint64) { l.samples = l.ahead(at) }

package state

import (
	"math"
	"slices"
	"time"
)

// Times has, for some rising offsets of a partition, the highest event time of all records before each. The last mark follows the reader.
type Times []Mark

// Mark is an offset, and the highest time in milliseconds before it.
type Mark [2]int64

const (
	// markEvery is the event time after which a mark is left behind. Marks begin at whole hours, as most windows do.
	markEvery = int64(time.Hour / time.Millisecond)
	// maxMarks bounds a checkpoint. Beyond it, the older half of the marks becomes half as dense.
	maxMarks = 48
)

// Add takes the next record of the partition.
func (t *Times) Add(offset, timeMs int64) {
	marks := *t
	if last := len(marks) - 1; last >= 0 && timeMs/markEvery <= marks[last][1]/markEvery {
		marks[last] = Mark{offset + 1, max(marks[last][1], timeMs)}
		return
	}
	if len(marks) == maxMarks {
		for i := range maxMarks / 4 {
			marks[i] = marks[2*i+1]
		}
		marks = slices.Delete(marks, maxMarks/4, maxMarks/2)
	}
	*t = append(marks, Mark{offset + 1, timeMs})
}

// Trim removes the marks that say nothing about a log with this start, or a later one.
func (t *Times) Trim(start int64) {
	for len(*t) > 1 && (*t)[0][0] < start {
		*t = (*t)[1:]
	}
}

// Before returns a time that no record before an offset exceeds, or the largest number if that is unknown.
func (t Times) Before(offset int64) int64 {
	for _, m := range t {
		if m[0] >= offset {
			return m[1]
		}
	}
	return math.MaxInt64
}

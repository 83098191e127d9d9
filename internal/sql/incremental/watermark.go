package incremental

import (
	"math"
	"slices"
	"time"
)

const (
	// progressRecords is the number of records whose median time is a partition's progress. So a few wrong times close nothing.
	progressRecords = 100
	// quietTime is how long a partition that is read to its end holds the watermark back.
	quietTime = time.Minute
)

// Partition is a partition of a stream that the engine gets the records of.
type Partition struct {
	Input  int
	Number int32
	AtEnd  bool // all its records have been pushed
}

// progress follows the event times of one source with a lateness, by partition.
type progress map[int32]*partitionProgress

type partitionProgress struct {
	times      [progressRecords]int64 // a ring, in microseconds
	count      int
	countSeen  int   // at the last step
	quietSince int64 // the time of the first step that has seen count, in milliseconds; 0 before any step
}

func (p progress) of(partition int32) *partitionProgress {
	one := p[partition]
	if one == nil {
		one = new(partitionProgress)
		p[partition] = one
	}
	return one
}

func (p *partitionProgress) add(us int64) {
	p.times[p.count%progressRecords] = us
	p.count++
}

// median returns never until there are two records, because the first may be the one with a wrong time.
func (p *partitionProgress) median() int64 {
	if p.count < 2 {
		return never
	}
	copied := p.times
	times := copied[:min(p.count, progressRecords)]
	slices.Sort(times)
	return times[(len(times)-1)/2]
}

// isQuiet is called once in each step.
func (p *partitionProgress) isQuiet(nowMs int64, atEnd bool) bool {
	if p.count != p.countSeen || p.quietSince == 0 || !atEnd {
		p.countSeen, p.quietSince = p.count, nowMs
	}
	return nowMs-p.quietSince >= quietTime.Milliseconds()
}

// advanceWatermark moves the watermark to the least progress of the partitions that are not quiet, minus their lateness.
func (g *graph) advanceWatermark(partitions []Partition) {
	least := int64(math.MaxInt64)
	for _, s := range g.streams {
		if s.Lateness == nil {
			continue
		}
		isRead := false
		for _, partition := range partitions {
			if partition.Input != s.input {
				continue
			}
			isRead = true
			switch p := s.progress.of(partition.Number); {
			case p.isQuiet(g.nowMs, partition.AtEnd):
			case p.median() == never:
				least = never
			default:
				least = min(least, min(p.median(), 1000*g.nowMs)-s.Lateness.Duration.Microseconds())
			}
		}
		if !isRead {
			least = never
		}
	}
	if least == math.MaxInt64 || least == never {
		least = g.watermark
	}
	if g.watermark = max(g.watermark, least); g.watermark == never {
		return
	}
	for _, c := range g.choices {
		if c.isStored && c.closes() {
			c.chosen.advance(g.watermark)
		}
	}
}

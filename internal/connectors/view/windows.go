package view

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/sql/query"
)

// window is what a complete refresh has learned of a stream with a bound on rowtime: no record before the offsets From lies within
// the bounds. Those records may be deleted without harm, unless a changed query widens the bounds.
type window struct {
	Topic     string          `json:"topic"`
	SinceMs   int64           `json:"since_ms"`
	MinOffset int64           `json:"min_offset"`
	From      map[int32]int64 `json:"from"` // by partition
}

func windowsOf(sources []query.Source) (all []window) {
	for _, s := range sources {
		if !s.Latest && !s.Since.IsZero() {
			all = append(all, window{s.Topic, s.Since.UnixMilli(), s.MinOffset, s.From})
		}
	}
	return all
}

// hasRead reports whether a refresh, which may be nil, has read a topic.
func (r *Refresh) hasRead(topic string) bool { return r != nil && r.Sources[topic].ID != "" }

// spares reports whether a refresh has seen that all deleted records of a stream lie before its bounds.
func (r *Refresh) spares(s query.Source) bool {
	return !slices.ContainsFunc(s.Truncated, func(partition int32) bool {
		return !slices.ContainsFunc(r.windows, func(w window) bool {
			return w.Topic == s.Topic && w.SinceMs <= s.Since.UnixMilli() && w.MinOffset <= s.MinOffset && w.From[partition] >= s.From[partition]
		})
	})
}

// hasLost reports whether records were deleted that a refresh has seen within the bounds of a stream, and that may still lie within them.
// A late record at the start of the log hides that from the query.
func (r *Refresh) hasLost(s query.Source) bool {
	return !s.Since.IsZero() && !r.At.Before(s.Since) && slices.ContainsFunc(r.windows, func(w window) bool {
		// A bound that is narrowed by more than the time that has passed may leave those records out.
		isSameBound := w.Topic == s.Topic && s.Since.Sub(time.UnixMilli(w.SinceMs)) <= time.Since(r.At)+time.Second
		for partition, from := range w.From {
			if isSameBound && s.Start[partition] > max(from, s.MinOffset) {
				return true
			}
		}
		return false
	})
}

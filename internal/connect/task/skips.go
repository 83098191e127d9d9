package task

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Skips counts the records that a task has given up, by reason.
type Skips struct {
	mu     sync.Mutex
	counts map[string]int64
	// requested has the reason of each record that a user has asked to skip, by its position. A task that restarts before its next
	// commit skips such a record again, and a count would include it twice.
	requested map[string]string
	forgot    map[string]bool // the reasons of which a restart has dropped records
}

func (s *Skips) add(records int64, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts == nil {
		s.counts = map[string]int64{}
	}
	s.counts[why] += records
}

func (s *Skips) addRequested(position, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requested == nil {
		s.requested = map[string]string{}
	}
	s.requested[position] = why
}

// Restart forgets the records. After a failure it keeps those that a user has asked to skip, because each request restarts the task.
func (s *Skips) Restart(afterFailure bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dropped := s.counts
	if !afterFailure {
		dropped = s.totals()
		s.requested = nil
	}
	s.counts = nil
	if s.forgot == nil {
		s.forgot = map[string]bool{}
	}
	for why := range dropped {
		s.forgot[why] = true
	}
}

func (s *Skips) totals() map[string]int64 {
	totals := map[string]int64{}
	maps.Copy(totals, s.counts)
	for _, why := range s.requested {
		totals[why]++
	}
	return totals
}

// Lines returns a line for each reason.
func (s *Skips) Lines() (lines []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	totals := s.totals()
	for _, why := range slices.Sorted(maps.Keys(totals)) {
		line := fmt.Sprintf("skipped %d records", totals[why])
		if totals[why] == 1 {
			line = "skipped 1 record"
		}
		if s.forgot[why] {
			line += " since its restart"
		}
		lines = append(lines, line+", "+why)
	}
	return lines
}

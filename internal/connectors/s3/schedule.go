package s3

import (
	"context"
	"errors"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// nextRotation returns the first multiple of interval after now, counted from midnight. Each day starts the count again.
func nextRotation(now time.Time, interval time.Duration) time.Time {
	year, month, day := now.Date()
	midnight, tomorrow := time.Date(year, month, day, 0, 0, 0, 0, now.Location()), time.Date(year, month, day+1, 0, 0, 0, 0, now.Location())
	if next := midnight.Add(now.Sub(midnight).Truncate(interval) + interval); next.Before(tomorrow) || !tomorrow.After(now) {
		return next
	}
	return tomorrow
}

// rotateOnSchedule stores the open files of all partitions at each rotate.schedule.interval.ms, until the task ends.
func (s *sink) rotateOnSchedule(ctx context.Context, interval time.Duration) error {
	for retry.Sleep(ctx, time.Until(nextRotation(time.Now().In(s.partitioner.zone), interval))) == nil {
		s.endAll()
		for backoff := retry.Between(100*time.Millisecond, 10*time.Second); ; {
			err := s.storeEnded(ctx)
			if s.t.Retrying(err); err == nil || ctx.Err() != nil {
				break
			}
			if !errors.Is(err, connect.ErrRetriable) {
				return err
			}
			s.t.Event("retrying a scheduled rotation", "error", err)
			backoff.Wait(ctx)
		}
	}
	return nil
}

func (s *sink) endAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.parts {
		if p.batch != nil {
			p.batch.ended = true
		}
	}
}

func (s *sink) storeEnded(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.parts {
		next := p.next
		if err := s.upload(ctx, p); err != nil {
			return err
		}
		p.unconfirmed = p.unconfirmed || p.next < next
	}
	return nil
}

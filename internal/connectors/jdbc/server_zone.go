package jdbc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// Without db.timezone, the source reads a timestamp without a zone as UTC, which is what most frameworks write. On a server with a local
// zone the values may be local times all the same. Those repeat an hour each year, and rows of its second pass would appear behind the stored
// position. So the source holds that hour back, and refuses only a column whose default shows that it has local times.

// repeatedHour is the period around the next or the latest moment at which the server's clocks go back.
type repeatedHour struct {
	checked time.Time // by the database's clock
	start   time.Time // the first local time that repeats, as if it were UTC; zero: none is near
	end     time.Time // the moment at which its second pass is over
}

// holdBack returns the time up to which the source may read at the moment t. offsetAt gives the offset of the server's zone from UTC.
func (h *repeatedHour) holdBack(t time.Time, offsetAt func(time.Time) (time.Duration, error)) (time.Time, error) {
	if t.Sub(h.checked).Abs() > time.Hour {
		found, err := findRepeatedHour(t, offsetAt)
		if err != nil {
			return t, err
		}
		*h = found
	}
	if t.Before(h.end) && t.After(h.start) {
		return h.start, nil
	}
	return t, nil
}

// findRepeatedHour asks the server, which alone knows its zone. It looks far enough ahead for the zones that are 12 hours behind UTC.
func findRepeatedHour(t time.Time, offsetAt func(time.Time) (time.Duration, error)) (repeatedHour, error) {
	early, late := t.Unix()-3*3600, t.Unix()+15*3600
	before, errBefore := offsetAt(time.Unix(early, 0))
	after, errAfter := offsetAt(time.Unix(late, 0))
	if err := errors.Join(errBefore, errAfter); err != nil || after >= before {
		return repeatedHour{checked: t}, err
	}
	for late-early > 1 {
		middle := (early + late) / 2
		switch offset, err := offsetAt(time.Unix(middle, 0)); {
		case err != nil:
			return repeatedHour{}, err
		case offset == before:
			early = middle
		default:
			late = middle
		}
	}
	change := time.Unix(late, 0).UTC()
	return repeatedHour{checked: t, start: change.Add(after), end: change.Add(before - after)}, nil
}

var (
	readsClock = regexp.MustCompile(`(?i)\bnow\b|(current|clock|statement|transaction)_timestamp|\blocaltime|\bsysdate\b`)
	namesUTC   = regexp.MustCompile(`(?i)\b(utc|gmt|zulu|universal)\b|'z'|'[+-]00?(:00)?'`)
)

// writesLocalTime takes the SQL of a column's default.
func writesLocalTime(expression string) bool {
	return readsClock.MatchString(expression) && !namesUTC.MatchString(expression)
}

var errLocalDefault = errors.New("its default writes local time, which the source would read as UTC")

// localDefault is the error for a timestamp column with such a default, if the server does not use UTC and db.timezone is not set.
func localDefault(column, serverZone string) error {
	return errorf(fatal, "the column %q has no time zone, and the server's zone %s, so %w. Set db.timezone to the zone of the values. If this "+
		"connector has already read rows, set db.timezone=UTC, as which it has stored its position; with another zone it would skip rows, "+
		"unless you reset its offsets", column, serverZone, errLocalDefault)
}

// detachedSource is the host of a source that only describes its tables.
type detachedSource struct{ connect.SourceHost }

func (detachedSource) Event(string, ...any) {}

func (detachedSource) Partition(f connect.Fields) *connect.Partition {
	return connect.NewPartition(f, nil)
}

// probeZone refuses a new or changed connector whose task would fail with localDefault. A database that is unavailable, or a table that
// does not exist yet, refuses nothing.
func probeZone(ctx context.Context, c connect.Config) []connect.KeyError {
	if !usesTime(c) || timezone.IsSet(c) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	tasks, err := plan(ctx, c, 1)
	if err != nil || len(tasks) == 0 {
		return nil
	}
	s, err := newSource(ctx, tasks[0], connect.NewSourceContext(slog.New(slog.DiscardHandler), c.Name(), 0, detachedSource{}))
	if err != nil || s.db.dial(ctx) != nil {
		return nil
	}
	defer s.Close()
	for _, t := range s.tables {
		if _, err := s.orderedLayout(t); errors.Is(err, errLocalDefault) {
			return []connect.KeyError{{Key: timezone.Info().Name, Err: fmt.Errorf("in %s, %w", t, err)}}
		}
	}
	return nil
}

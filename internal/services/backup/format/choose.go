package format

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrNoPoint is returned when a backup has no point of the wanted kind and time.
var ErrNoPoint = errors.New("the backup has no such point")

// Choice is the result of Choose.
type Choice struct {
	Point      *Point
	Newer      []Header // the last loose and the last partial point within the time, if they are newer than Point
	Unreadable []error  // damaged points that may be newer and within the time; the user must see them
}

// Choose returns the last readable point at or before a time that is of a kind or better. The zero time means the newest.
// With ErrNoPoint, the choice still names the points of other kinds.
func (b *Backup) Choose(ctx context.Context, at time.Time, accept Kind) (c Choice, err error) {
	var last Header
	if last, c.Unreadable, err = b.Last(ctx, at); err != nil {
		return c, err
	}
	for kind := accept + 1; kind <= Partial; kind++ {
		if n := last.Last(kind); n > last.Last(kind-1) {
			if h, err := b.Header(ctx, n); err == nil {
				c.Newer = append(c.Newer, h)
			}
		}
	}
	for number := last.Last(accept); number > 0; {
		c.Point, err = b.Unexpired(ctx, number)
		switch {
		case errors.Is(err, ErrNoPoint):
			return b.thinnedBefore(ctx, c, number, accept, err)
		case !Unavailable(err):
			return c, err
		}
		c.Unreadable = append(c.Unreadable, err)
		i, _ := b.Search(number)
		before, skipped, err := b.lastReadable(ctx, b.Points[:i])
		if err != nil {
			return c, err
		}
		number, c.Unreadable = before.Last(accept), append(c.Unreadable, skipped...)
	}
	err = fmt.Errorf("%w: none is %s", ErrNoPoint, [...]string{"exact", "exact or loose", "written"}[accept])
	if !at.IsZero() {
		err = fmt.Errorf("%w at or before %s", err, Stamp(at))
	}
	return c, errors.Join(err, errors.Join(c.Unreadable...))
}

// thinnedBefore completes a choice with the last thinned point before one that has expired. Without one it returns expired.
func (b *Backup) thinnedBefore(ctx context.Context, c Choice, number int64, accept Kind, expired error) (Choice, error) {
	kept, err := b.Kept(ctx)
	if err != nil {
		return c, err
	}
	i, _ := slices.BinarySearch(kept.Thinned, number)
	for _, earlier := range slices.Backward(kept.Thinned[:i]) {
		switch p, err := b.Point(ctx, earlier); {
		case Unavailable(err):
			c.Unreadable = append(c.Unreadable, err)
		case err != nil || p.Kind <= accept:
			c.Point = p
			return c, err
		}
	}
	return c, errors.Join(expired, errors.Join(c.Unreadable...))
}

// First returns the first readable header from a number on, or the zero header.
func (b *Backup) First(ctx context.Context, from int64) (Header, error) {
	i, _ := b.Search(from)
	var skipped []error
	for _, l := range b.Points[i:] {
		h, err := b.Header(ctx, l.Number)
		if !Unavailable(err) {
			return h, err
		}
		skipped = append(skipped, err)
		if err := TooManyUnreadable(skipped); err != nil {
			return Header{}, err
		}
	}
	return Header{}, nil
}

// Unexpired reads the point that a user's request means. If expiry has deleted objects of it, the error is ErrNoPoint, and not a loss.
func (b *Backup) Unexpired(ctx context.Context, number int64) (*Point, error) {
	p, err := b.Point(ctx, number)
	if Unavailable(err) && StateOf(err) != Unreadable || err == nil && b.Lacks(p.Header) > 0 {
		if kept, err := b.Kept(ctx); err == nil && !kept.Has(number) {
			return nil, fmt.Errorf("%w: point %d, the last that fits, has expired", ErrNoPoint, number)
		}
	}
	return p, err
}

// Stamp formats a time for messages, as --at takes it.
func Stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// AtFlag returns the flag that chooses the last point at or before a time, to the millisecond.
func AtFlag(t time.Time) string { return "--at " + Exactly(t) }

// Exactly formats a time to the millisecond, as points have it.
func Exactly(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// Last returns the last readable header at or before a time, or the zero header, and the errors of the damaged points that follow it.
func (b *Backup) Last(ctx context.Context, at time.Time) (last Header, unreadable []error, err error) {
	for low, high := 0, len(b.Points); low < high; {
		middle := (low + high) / 2
		if at.IsZero() {
			middle = high - 1
		}
		h, skipped, err := b.lastReadable(ctx, b.Points[low:middle+1])
		switch {
		case err != nil:
			return Header{}, nil, err
		case h.Number == 0:
			low, unreadable = middle+1, append(unreadable, skipped...)
		case at.IsZero() || !h.Time.After(at):
			low, last, unreadable = middle+1, h, skipped
		default:
			high = middle - len(skipped)
		}
	}
	return last, unreadable, nil
}

func (b *Backup) lastReadable(ctx context.Context, of []Listed) (h Header, skipped []error, err error) {
	for i := len(of) - 1; i >= 0; i-- {
		if h, err = b.Header(ctx, of[i].Number); !Unavailable(err) {
			return h, skipped, err
		}
		skipped = append(skipped, err)
		if err := TooManyUnreadable(skipped); err != nil {
			return Header{}, nil, err
		}
	}
	return Header{}, skipped, nil
}

// Lacks returns how many of the earlier points that a point needs are not in the store.
func (b *Backup) Lacks(h Header) int64 {
	needs := max(h.Needs, 1)
	from, _ := b.Search(needs)
	to, _ := b.Search(h.Number)
	return h.Number - needs - int64(to-from)
}

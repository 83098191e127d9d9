package parallel

import (
	"context"
	"sync"
)

// Ahead calls request for up to width items at once, and passes the results to use in the order of the items.
// It stops at the first error that use returns. It holds at most width results, and use runs on the caller's goroutine.
func Ahead[T, R any](ctx context.Context, items []T, width int,
	request func(context.Context, T) (R, error), use func(T, R, error) error) error {
	type slot struct {
		done   sync.WaitGroup
		result R
		err    error
	}
	slots := make([]slot, width)
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for i := range slots {
			slots[i].done.Wait()
		}
	}()
	started := 0
	for i, item := range items {
		for ; started < min(i+width, len(items)); started++ {
			s, next := &slots[started%width], items[started]
			s.done.Go(func() { s.result, s.err = request(ctx, next) })
		}
		s := &slots[i%width]
		s.done.Wait()
		if err := use(item, s.result, s.err); err != nil {
			return err
		}
	}
	return nil
}

// Package parallel runs a job for each item of a list on a bounded number of goroutines.
//
// A loop that sends one request for each item pays a round trip for each. Put the items into one request where the protocol allows it,
// and use this package otherwise. Steps that must keep their order, such as the records of a partition, belong in the job of one item.
//
// Items start in the order of the list, and every function returns only after all jobs that it started have returned.
package parallel

import (
	"context"
	"sync"
	"sync/atomic"
)

// Requests is the width (the number of concurrent jobs) for jobs that send small requests. Jobs that hold much memory need a smaller one.
const Requests = 32

// Do calls job with each number below n, up to width at once. With a width of 1, it starts no goroutine.
func Do(n, width int, job func(i int)) {
	var next atomic.Int64
	work := func() {
		for {
			i := int(next.Add(1)) - 1
			if i >= n {
				return
			}
			job(i)
		}
	}
	var workers sync.WaitGroup
	for range min(n, width) - 1 {
		workers.Go(work)
	}
	work()
	workers.Wait()
}

// Map calls job for up to width items at once, and returns the results in the order of the items. After the first error, or when
// ctx ends, it cancels the running jobs, starts no others, and returns that error.
func Map[T, R any](ctx context.Context, items []T, width int, job func(context.Context, T) (R, error)) ([]R, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var failed sync.Once
	var first error
	results := make([]R, len(items))
	Do(len(items), width, func(i int) {
		err := ctx.Err()
		if err == nil {
			results[i], err = job(ctx, items[i])
		}
		if err != nil {
			failed.Do(func() { first = err })
			cancel()
		}
	})
	if first != nil {
		return nil, first
	}
	return results, nil
}

// Each is Map for jobs without a result.
func Each[T any](ctx context.Context, items []T, width int, job func(context.Context, T) error) error {
	_, err := Map(ctx, items, width, func(ctx context.Context, item T) (struct{}, error) { return struct{}{}, job(ctx, item) })
	return err
}

package parallel

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDoFillsItsWidthAndNoMore(t *testing.T) {
	for _, c := range []struct{ n, width, seconds int }{{0, 4, 0}, {3, 4, 1}, {8, 4, 2}, {9, 4, 3}, {3, 1, 3}} {
		synctest.Test(t, func(t *testing.T) {
			start, calls := time.Now(), make([]int, c.n)
			Do(c.n, c.width, func(i int) {
				time.Sleep(time.Second)
				calls[i]++
			})
			if took := time.Since(start); took != time.Duration(c.seconds)*time.Second || !slices.Equal(calls, slices.Repeat([]int{1}, c.n)) {
				t.Errorf("%+v: took %s, with the calls %v", c, took, calls)
			}
		})
	}
}

func TestMapKeepsTheOrderOfTheItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, err := Map(t.Context(), []int{5, 1, 3, 2}, 3, func(_ context.Context, n int) (int, error) {
			time.Sleep(time.Duration(n))
			return -n, nil
		})
		if err != nil || !slices.Equal(got, []int{-5, -1, -3, -2}) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}

func TestEachStopsAtTheFirstError(t *testing.T) {
	broken := errors.New("broken")
	var started atomic.Int32
	err := Each(t.Context(), []int{0, 1, 2, 3}, 2, func(ctx context.Context, n int) error {
		started.Add(1)
		if n == 1 {
			return broken
		}
		<-ctx.Done()
		return ctx.Err()
	})
	if err != broken || started.Load() > 2 {
		t.Errorf("got %v after %d jobs", err, started.Load())
	}
}

func TestEachFailsIfItsContextLeavesItemsUndone(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := Each(ctx, []int{0, 1}, 1, func(context.Context, int) error {
		cancel()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestAheadKeepsTheOrderAndCancelsAfterAnError(t *testing.T) {
	broken := errors.New("broken")
	var got []int
	err := Ahead(t.Context(), []int{1, 2, 3, 4, 5, 6}, 3, func(ctx context.Context, n int) (int, error) {
		if n > 4 {
			<-ctx.Done()
		}
		return 10 * n, map[int]error{4: broken}[n]
	}, func(_, result int, err error) error { got = append(got, result); return err })
	if err != broken || !slices.Equal(got, []int{10, 20, 30, 40}) {
		t.Error(got, err)
	}
}

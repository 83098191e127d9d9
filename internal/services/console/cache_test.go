package console

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// However many browsers ask, the cluster is asked once, and again when the answer is old or something has changed.
func TestManyAskOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			c     cached[int64]
			asked atomic.Int64
		)
		by := newBackground()
		defer by.close()
		get := func(ctx context.Context) (int64, error) {
			return c.get(ctx, by, func(context.Context) (int64, error) {
				time.Sleep(time.Second)
				return asked.Add(1), nil
			})
		}
		expect := func(want int64) {
			t.Helper()
			var browsers sync.WaitGroup
			for range 100 {
				browsers.Go(func() {
					if got, err := get(t.Context()); got != want || err != nil {
						t.Errorf("the answer is %d, %v; want %d", got, err, want)
					}
				})
			}
			browsers.Wait()
		}
		expect(1)
		time.Sleep(9 * time.Second) // it took a second, and is good for ten
		expect(1)
		time.Sleep(2 * time.Second)
		expect(2)
		c.forget()
		expect(3)

		// A browser that goes away neither waits nor spoils the answer of the others.
		c.forget()
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := get(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the browser that left got %v", err)
		}
		expect(4)
	})
}

// Where the cluster takes long, browsers wait for the first answer only, and get none that is very old.
func TestSlowAnswersAreAskedForInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cached[int]
		asked := 0
		by := newBackground()
		defer by.close()
		expect := func(want int, after time.Duration) {
			t.Helper()
			began := time.Now()
			got, err := c.get(t.Context(), by, func(context.Context) (int, error) {
				time.Sleep(3 * time.Second)
				asked++
				return asked, nil
			})
			if took := time.Since(began); got != want || err != nil || took != after {
				t.Errorf("the answer is %d, %v after %v; want %d after %v", got, err, took, want, after)
			}
		}
		expect(1, 3*time.Second)
		time.Sleep(31 * time.Second) // it is good for thirty
		expect(1, 0)
		time.Sleep(4 * time.Second)
		expect(2, 0)
		time.Sleep(61 * time.Second)
		expect(3, 3*time.Second)
		c.forget()
		expect(4, 3*time.Second)
	})
}

package tiering

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheNumberOfCopiersChangesWhileCopiesWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(nil, Settings{Copiers: 2}, nil)
		defer s.Close()
		var copying atomic.Int64
		for range 200 {
			s.do(&s.copies, func() {
				copying.Add(1)
				time.Sleep(time.Second)
				copying.Add(-1)
			})
		}
		for _, copiers := range []int{2, 40, 3} {
			s.SetCopiers(copiers)
			time.Sleep(1100 * time.Millisecond)
			if got := copying.Load(); got != int64(copiers) {
				t.Errorf("%d copies run with %d copiers", got, copiers)
			}
		}
	})
}

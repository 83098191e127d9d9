package watch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

func TestAStopEndsTheCheckThatRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := 0
		check, end := endable(func(ctx context.Context, _ *finding.Round) error {
			<-ctx.Done()
			time.Sleep(time.Millisecond)
			ended++
			return nil
		})
		go check(t.Context(), nil)
		synctest.Wait()
		if err := end(t.Context()); err != nil || ended != 1 {
			t.Fatalf("%d looks have ended: %v", ended, err)
		}
		if err := check(t.Context(), nil); err == nil || ended != 1 {
			t.Error("a look has run after the end")
		}
	})
}

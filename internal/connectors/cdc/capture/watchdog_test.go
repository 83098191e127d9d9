package capture

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestASnapshotStandsStillOnlyWithoutRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v Watchdog
		told := make(chan error, 10)
		defer v.Watch(t.Context(), func(err error) { told <- err })()
		v.Awaits("rows of a")
		for range 3 {
			time.Sleep(9 * time.Minute)
			v.Step()
		}
		if len(told) > 0 {
			t.Fatalf("a slow snapshot is told as %v", <-told)
		}
		time.Sleep(11 * time.Minute)
		if len(told) != 1 || (<-told).Error() != "waiting for rows of a" {
			t.Fatal("a snapshot without rows is not told")
		}
		v.Step()
		time.Sleep(2 * time.Second)
		if len(told) != 1 || <-told != nil {
			t.Fatal("the next row does not end the wait")
		}
	})
}

package yield

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkGivesWayAndKeepsHalfOfItsTime(t *testing.T) {
	const step, steps = 10 * time.Microsecond, 3000
	for others, want := range map[time.Duration]int{0: 300, stretch / 2: 300, 3 * time.Millisecond: 10} {
		synctest.Test(t, func(t *testing.T) {
			var g Giver
			yields := 0
			for range steps {
				g.giveWay(func() {
					yields++
					time.Sleep(others)
				})
				time.Sleep(step)
			}
			if yields != want {
				t.Errorf("it gave way %d times in %v of work to others that run for %v; want %d", yields, steps*step, others, want)
			}
		})
	}
}

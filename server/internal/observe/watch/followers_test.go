package watch

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/server/internal/replica"
)

func TestWhichFollowerIsSlow(t *testing.T) {
	for _, row := range []struct {
		name                                   string
		samples, delayMs, otherMs, roundTripMs int64
		slow                                   bool
	}{
		{"a slow disk", 20, 550, 2, 1, true},
		{"later, but fast enough", 20, 30, 1, 1, false},
		{"another region", 20, 300, 2, 150, false},
		{"a slow disk in another region", 20, 900, 2, 150, true},
		{"overload everywhere", 20, 900, 400, 1, false},
		{"one stall", 1, 2500, 2, 1, false},
	} {
		sum := func(ms int64) replica.ReplicationDelays {
			return replica.ReplicationDelays{Samples: row.samples, Total: time.Duration(ms*row.samples) * time.Millisecond}
		}
		late := outliers(nil, map[int32]replica.ReplicationDelays{2: sum(row.delayMs), 3: sum(row.otherMs)})
		if slow := !distanceExplains(late[2], time.Duration(row.roundTripMs)*time.Millisecond); slow != row.slow || late[3] > 0 {
			t.Errorf("%s: slow is %v, and late are %v", row.name, slow, late)
		}
	}
}

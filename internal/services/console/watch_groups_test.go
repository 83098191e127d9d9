package console

import (
	"cmp"
	"context"
	"math"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// SampleGroup takes one sample of a group as fetchGroups does, and returns its condition.
func SampleGroup(ctx context.Context, c *Console, g *groups.Group, lags []groups.Lag, now time.Time) *groups.Finding {
	b := backlog{g, lags}
	c.fetchAssessments(ctx, b)
	c.watch.sawGroups([]backlog{b}, now)
	c.readTails(ctx, b)
	return c.watch.pace(b).Finding
}

func TestTheDelayOfAGroupWithoutMembers(t *testing.T) {
	for _, firstEnd := range []int64{0, 300} {
		var w watch
		tp := kafka.TopicPartition{Topic: "t"}
		g := &groups.Group{Name: "g", Offsets: map[kafka.TopicPartition]groups.Offset{tp: {At: new(int64)}}}
		end := firstEnd
		for ago := 10 * time.Minute; ago >= 0; ago -= 5 * time.Second {
			w.sawGroups([]backlog{{g, g.Lags(offsets.Map{tp: 0}, offsets.Map{tp: end})}}, time.Now().Add(-ago))
			end = 300
		}
		if delay := w.recent(groupDelay, "g"); (delay == nil) != (firstEnd > 0) || delay != nil && *delay < 500 {
			t.Errorf("with %d records at the first sample, the delay is %v", firstEnd, *cmp.Or(delay, new(math.NaN())))
		}
	}
}

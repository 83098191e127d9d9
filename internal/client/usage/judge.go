package usage

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/wire"
)

// Judged is the last use of a topic, with the verdict about a time that ends now.
type Judged struct {
	*Topic
	Verdict Verdict
}

// Judge says how topics have been used in the last span of time.
//
// The times of a topic are those of its brokers. So the span ends at the earliest clock among them and the caller: a clock that is
// wrong may hide an unused topic, but it does not make a used one look unused.
func Judge(ctx context.Context, client *kgo.Client, span time.Duration, topics ...kadm.TopicDetail) (map[string]Judged, error) {
	now := time.Now()
	all, err := askHolders(ctx, client, topics, wire.DescribeClusterRequest{Clients: true})
	if err != nil {
		return nil, err
	}
	return all.judge(topics, span, now), nil
}

func (all answers) judge(topics []kadm.TopicDetail, span time.Duration, now time.Time) map[string]Judged {
	clocks := map[int32]time.Time{}
	for broker, d := range all {
		if all.failure(broker, censusPart) == nil {
			clocks[broker] = clockOf(d.Response.Census)
		}
	}
	used := all.topics(topics)
	judged := make(map[string]Judged, len(topics))
	for _, t := range topics {
		end := now
		for _, broker := range holdersOf(t) {
			if clock, answered := clocks[broker]; answered && clock.Before(end) {
				end = clock
			}
		}
		judged[t.Topic] = Judged{used[t.Topic], used[t.Topic].since(end.Add(-span))}
	}
	return judged
}

// clockOf returns a time that the clock of a broker has reached: that of the last request, which is the question itself if the census
// has room for the caller.
func clockOf(census *wire.DescribeClusterResponseCensus) time.Time {
	clock := at(census.SinceMs)
	for i := range census.Clients {
		clock = later(clock, census.Clients[i].LastMs)
	}
	return clock
}

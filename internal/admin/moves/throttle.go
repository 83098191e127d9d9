package moves

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/configs"
)

// The settings of throttles: rates on brokers, and lists of replicas on topics.
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	directoryRate    = "replica.alter.log.dirs.io.max.bytes.per.second"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"
)

// Throttle limits the bytes a second that a plan copies from and to each of the brokers. They must be up, because a broker's settings can be
// changed only through that broker.
func Throttle(ctx context.Context, to kmsg.Requestor, plan Plan, brokers []int32, rate int64) error {
	leaders, followers := make(map[string][]string), make(map[string][]string)
	for _, s := range plan {
		for _, id := range s.From {
			leaders[s.Topic] = append(leaders[s.Topic], fmt.Sprintf("%d:%d", s.Partition, id))
		}
		for _, id := range s.adding() {
			followers[s.Topic] = append(followers[s.Topic], fmt.Sprintf("%d:%d", s.Partition, id))
		}
	}
	list := func(pairs []string) *string { return new(strings.Join(slices.Sorted(slices.Values(pairs)), ",")) }
	changes := make(map[string][]configs.Change)
	for topic := range leaders {
		changes[topic] = []configs.Change{configs.To(leaderReplicas, list(leaders[topic])), configs.To(followerReplicas, list(followers[topic]))}
	}
	// The rates come first: without the lists they throttle nothing, should this fail half way.
	if err := setRates(ctx, to, brokers, new(fmt.Sprint(rate)), leaderRate, followerRate); err != nil {
		return err
	}
	return alter(ctx, to, configs.Topic, changes)
}

// ThrottleDirectories limits the bytes a second that brokers copy between their log directories.
func ThrottleDirectories(ctx context.Context, to kmsg.Requestor, brokers []int32, rate int64) error {
	return setRates(ctx, to, brokers, new(fmt.Sprint(rate)), directoryRate)
}

// Unthrottle removes the throttles of brokers that are up, and of topics.
func Unthrottle(ctx context.Context, to kmsg.Requestor, brokers []int32, topics []string) error {
	if err := setRates(ctx, to, brokers, nil, directoryRate, leaderRate, followerRate); err != nil {
		return err
	}
	changes := make(map[string][]configs.Change)
	for _, topic := range topics {
		changes[topic] = configs.Changes(nil, []string{leaderReplicas, followerReplicas})
	}
	return alter(ctx, to, configs.Topic, changes)
}

func setRates(ctx context.Context, to kmsg.Requestor, brokers []int32, rate *string, keys ...string) error {
	var each []configs.Change
	for _, key := range keys {
		each = append(each, configs.To(key, rate))
	}
	changes := make(map[string][]configs.Change)
	for _, id := range brokers {
		changes[fmt.Sprint(id)] = each
	}
	return alter(ctx, to, configs.Broker, changes)
}

func alter(ctx context.Context, to kmsg.Requestor, kind kmsg.ConfigResourceType, changes map[string][]configs.Change) error {
	refused, err := configs.Editor{To: to, Kind: kind}.AlterEach(ctx, changes)
	if len(refused) > 0 {
		return refused[slices.Min(slices.Collect(maps.Keys(refused)))]
	}
	return err
}

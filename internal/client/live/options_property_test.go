package live

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// memberOptions has values at the ends of their ranges, and those that kgo accepts only together with another option.
func memberOptions() map[string]kgo.Opt {
	rebalance := func(context.Context, *kgo.Client, map[string][]int32) {}
	committed := func(*kgo.Client, *kmsg.OffsetCommitRequest, *kmsg.OffsetCommitResponse, error) {}
	return map[string]kgo.Opt{
		"large fetch":       kgo.FetchMaxBytes(1 << 30),
		"large partition":   kgo.FetchMaxPartitionBytes(200 << 20),
		"large read":        kgo.BrokerMaxReadBytes(1 << 30),
		"short wait":        kgo.FetchMaxWait(10 * time.Millisecond),
		"least bytes":       kgo.FetchMinBytes(1 << 20),
		"one fetch":         kgo.MaxConcurrentFetches(1),
		"rack":              kgo.Rack("a"),
		"committed":         kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		"no sessions":       kgo.DisableFetchSessions(),
		"pattern":           kgo.ConsumeRegex(),
		"exclusion":         kgo.ConsumeExcludeTopics("u.*"),
		"start at the end":  kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()),
		"reset to a time":   kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(1)),
		"long session":      kgo.SessionTimeout(time.Hour),
		"rare heartbeat":    kgo.HeartbeatInterval(time.Minute),
		"static":            kgo.InstanceID("i"),
		"server's balancer": kgo.ServerSideBalancer(),
		"blocking":          kgo.BlockRebalanceOnPoll(),
		"assigned":          kgo.OnPartitionsAssigned(rebalance),
		"revoked":           kgo.OnPartitionsRevoked(rebalance),
		"lost":              kgo.OnPartitionsLost(rebalance),
		"commit callback":   kgo.AutoCommitCallback(committed),
		"commit interval":   kgo.AutoCommitInterval(time.Second),
	}
}

// Invariant: what kgo accepts for one client that joins and fetches is admitted, and gives a fetcher with the same settings.
func TestOptionsThatSuitOneClientSuitTwo(t *testing.T) {
	dice, table := rand.New(rand.NewPCG(testrun.Seed(t), 0)), memberOptions()
	nowhere := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
	for accepted := 0; accepted < 100; {
		var names []string
		options := []kgo.Opt{nowhere, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit()}
		for _, name := range slices.Sorted(maps.Keys(table)) {
			if dice.IntN(2) == 0 {
				names, options = append(names, name), append(options, table[name])
			}
		}
		if kgo.ValidateOpts(options...) != nil {
			continue
		}
		accepted++
		if _, err := Admit(options); err != nil {
			t.Fatalf("%q are not admitted: %v", names, err)
		}
		if got, want := fetchSettings(t, append(ForFetching(options), fetcherOptions()...)), fetchSettings(t, options); got != want {
			t.Fatalf("with %q the fetcher has %s, want %s", names, got, want)
		}
	}
}

func fetchSettings(t *testing.T, options []kgo.Opt) string {
	t.Helper()
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return fmt.Sprintln(client.OptValue(kgo.FetchMaxBytes), client.OptValue(kgo.FetchMaxPartitionBytes), client.OptValue(kgo.FetchMaxWait),
		client.OptValue(kgo.FetchMinBytes), client.OptValue(kgo.MaxConcurrentFetches), client.OptValue(kgo.Rack),
		client.OptValue(kgo.FetchIsolationLevel), client.OptValue(kgo.DisableFetchSessions), client.OptValue(kgo.AutoCommitInterval))
}

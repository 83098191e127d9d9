package server

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tier/s3"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// cacheShare divides memory.budget.bytes to give the default size of the cache for reads from object storage. The cache is in addition to
// the budget.
const cacheShare = 4

// TierCacheBytes returns the memory that the node may use in addition to MemoryBudget for what it reads from object storage.
func (c *Config) TierCacheBytes() int64 {
	settings, _ := tier.ParseSettings(func(key string) string { return c.values.set[key] }) // NewConfig returns the error
	if !settings.Enabled || !c.Broker {
		return 0
	}
	return min(cmp.Or(settings.CacheBytes, c.MemoryBudget/cacheShare), 1<<50) // so that sums do not overflow
}

// startTier starts tiered storage, and returns nil if that is disabled. The object store need not be reachable.
func (s *instance) startTier(n *node) (*tier.Tier, broker.ObjectStorage, error) {
	settings, err := tier.ParseSettings(func(key string) string { return s.cfg.values.set[key] })
	if err != nil || !settings.Enabled {
		return nil, nil, err
	}
	store, err := s.openStore(settings)
	if err != nil {
		return nil, nil, err
	}
	location := s.newTierLocation(n, settings)
	shared := &sharedLocation{tierLocation: location, node: n}
	t := tier.New(tier.Options{
		Store: tier.Metered(store), Prefix: settings.Prefix, ClusterID: s.clusterID, CacheBytes: s.cfg.TierCacheBytes(), Limits: settings.Limits,
		Log:    s.log,
		Stored: location.note, StartGuessed: n.findings.NoteGuessedStart, LocationDiffers: shared.differs,
	})
	shared.tier = t
	n.limitTier(t) // dynamic settings apply from the start
	s.onClose("object storage", func(context.Context) error { return t.Close() })
	if err := location.check(t, n.loader.Image()); err != nil {
		return nil, nil, err
	}
	s.tend(n, t, location)
	n.findings.Board.Add(finding.Source{Name: "the location of object storage", Check: shared.report})
	return t, shared, nil
}

func (s *instance) openStore(settings tier.Settings) (tier.Store, error) {
	if settings.S3 != nil {
		return s3.New(*settings.S3)
	}
	disk := cmp.Or(s.around.store, vfs.OS)
	if settings.MakeDirectory {
		if err := disk.MkdirAll(settings.Directory, 0o755); err != nil {
			return nil, fmt.Errorf("the directory for tiered segments: %w", err)
		}
	}
	return tier.NewDirectory(disk, settings.Directory), nil
}

const (
	// tendEvery is the time between two checks of the limits, and of whether this node is the one that sweeps object storage.
	tendEvery = 10 * time.Minute
	// sweepEvery is the number of those checks between two sweeps. Each sweep lists all objects of the cluster.
	sweepEvery = 6
)

// tend keeps the limits as they are set, and deletes what object storage has of deleted topics.
func (s *instance) tend(n *node, t *tier.Tier, location *tierLocation) {
	ctx, stop := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		ticker := time.NewTicker(tendEvery)
		defer ticker.Stop()
		for sweep := 0; ; {
			select {
			case <-ctx.Done():
				return
			case now := <-ticker.C:
				n.limitTier(t)
				location.sync(ctx, t, n.loader.Image())
				sweep = n.sweepTier(ctx, t, now, sweep)
			}
		}
	})
	s.onClose("the sweep of object storage", func(ctx context.Context) error {
		stop()
		done.Wait()
		location.sync(ctx, t, n.loader.Image())
		return nil
	})
}

// sweepTier sweeps when the last sweep is sweepEvery looks ago, if this node is the one that does. It takes and returns in how many looks
// the next sweep is due.
func (n *node) sweepTier(ctx context.Context, t *tier.Tier, now time.Time, due int) int {
	if !n.sweeps(ctx) {
		t.Forget()
		return 0
	}
	if due > 0 {
		return due - 1
	}
	if _, err := t.Sweep(ctx, now, func(id kafka.TopicID) bool { return n.loader.Image().TopicByID(id) != nil }); err != nil {
		// Verdict: harmless.
		n.log.Warn("could not look for deleted topics in object storage; trying again in an hour", logged.TieredTopicsNotListed, "error", err)
	}
	return sweepEvery - 1
}

// limitTier has the limits hold that are set now.
func (n *node) limitTier(t *tier.Tier) {
	layers := n.layers(n.loader.Image())
	limits, err := tier.ParseLimits(func(key string) string {
		value, _ := n.brokerKeys.Effective(key, layers...)
		return value
	})
	if err == nil { // else they came from another release
		t.Limit(limits)
	}
}

// sweeps reports whether this node is the one that sweeps: the first of those that serve. The controller must answer, since a node
// without it would take topics for deleted that are new.
func (n *node) sweeps(ctx context.Context) bool {
	if n.broker.State() != broker.Running || firstServing(n.loader.Image()) != n.nodeID {
		return false
	}
	_, err := n.broker.Forward(ctx, controller.Caller{}, &wire.ListPartitionReassignmentsRequest{Topics: []wire.ListPartitionReassignmentsRequestTopics{}}, 0)
	return err == nil
}

func firstServing(image *metadata.Image) int32 {
	for b := range image.Brokers() { // by id
		if !b.Fenced {
			return b.ID
		}
	}
	return kafka.NoNode
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
)

// This file creates a remote topic and chooses its replication factor. MirrorMaker 2's default of two replicas stops writes at each restart
// of a broker where min.insync.replicas is 2. So if replication.factor is not set, the topic gets one replica more than its
// min.insync.replicas, if the cluster has the brokers for that.

// createCopy creates a remote topic, unless it exists.
func createCopy(ctx context.Context, admin *kadm.Client, log *slog.Logger, c connect.Config, topic string, partitions int, configs map[string]*string) error {
	minISR := minInSync(ctx, admin, topic, configs)
	create := func(replicas int16) error {
		created, err := admin.CreateTopic(ctx, int32(partitions), replicas, configs, topic)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("creating the topic %s, with replication.factor=%d: %w", topic, replicas, withReason(err, created.ErrMessage))
		}
		if err == nil {
			log.Info("created a topic in the target cluster", "topic", topic, "partitions", partitions, "replication.factor", replicas)
		}
		if err == nil && minISR > 1 && replicas <= minISR {
			// Verdict: harmless.
			log.Warn("a new topic has no spare replica above min.insync.replicas, so writes to it wait while one of its brokers is "+
				"down; raise its replication factor", "topic", topic, "replication.factor", replicas, "min.insync.replicas", minISR)
		}
		return nil
	}
	replicas := keyReplicas.Get(c)
	if !keyReplicas.IsSet(c) && minISR >= replicas {
		if err := create(minISR + 1); !errors.Is(err, kerr.InvalidReplicationFactor) {
			return err
		}
	}
	return create(replicas)
}

// minInSync returns the min.insync.replicas that a new topic would have, or 1 if the cluster does not say. It uses a dry run of
// CreateTopics, because describing the brokers' configuration would need a permission on the cluster.
func minInSync(ctx context.Context, admin *kadm.Client, topic string, configs map[string]*string) int16 {
	dry, _ := admin.ValidateCreateTopics(ctx, 1, 1, configs, topic)
	setting := dry[topic].Configs["min.insync.replicas"]
	n, err := strconv.ParseInt(setting.MaybeValue(), 10, 15)
	if err != nil {
		return 1
	}
	return int16(n)
}

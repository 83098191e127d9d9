package canary

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// maxOutstanding is shared by the windows of all partitions, each of which gets at least minWindow.
	maxOutstanding = 1 << 18
	minWindow      = 64
	cleanupTimeout = 30 * time.Second
)

// logs returns the number of partitions in all topics. The ledger numbers them topic by topic.
func (t *Test) logs() int32 { return int32(len(t.topics)) * t.config.Partitions }

func (t *Test) logOf(topic string, partition int32) int32 {
	return int32(slices.Index(t.topics, topic))*t.config.Partitions + partition
}

func (t *Test) partitionOf(log int32) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: t.topics[log/t.config.Partitions], Partition: log % t.config.Partitions}
}

func (t *Test) createTopics(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.config.Timeout)
	defer cancel()
	if t.config.Partitions == 0 {
		cluster, err := kadm.NewClient(t.admin).BrokerMetadata(ctx)
		if err != nil {
			return fmt.Errorf("cannot list the brokers: %w", kafkaerr.Explain(err))
		}
		t.config.Partitions = 2 * int32(len(cluster.Brokers))
	}
	var replicas int16
	for _, name := range t.topics {
		spec := topics.Spec{Name: name, Partitions: t.config.Partitions, Replicas: t.config.Replicas}
		spec.Set(t.config.topicConfigs())
		results, err := withinQuota(ctx, func() ([]topics.Result, error) { return topics.Create(ctx, t.admin, false, spec) })
		if errors.Is(err, kerr.TopicAlreadyExists) { // the name is random, so the client has retried after a lost response
			err = nil
		}
		if mayHaveSucceeded(err) {
			t.created = append(t.created, name)
		}
		if err != nil {
			return fmt.Errorf("cannot create the topic %s: %w", name, t.withACL(err))
		}
		replicas = results[0].Replicas
	}
	shape := amount.Of(int64(t.config.Partitions), "partition")
	if replicas > 0 { // brokers tell it only to users with DescribeConfigs
		shape += " of " + amount.Of(int64(replicas), "replica")
	}
	t.config.Notify(fmt.Sprintf("Created %s, with %s.", strings.Join(t.created, " and "), shape))

	c := check.Config{Run: t.id, Window: max(maxOutstanding/int(t.logs()), minWindow), MaxAge: t.config.maxAge(), Report: t.stats.violate}
	for log := range t.logs() {
		p := t.partitionOf(log)
		c.Logs = append(c.Logs, fmt.Sprintf("%s-%d", p.Topic, p.Partition))
	}
	t.locked(func(time.Time) { t.ledger = check.NewLedger(c) })
	return nil
}

// withinQuota repeats a request about one topic while controller_mutation_rate refuses it. It returns the error of that topic.
func withinQuota(ctx context.Context, request func() ([]topics.Result, error)) ([]topics.Result, error) {
	for {
		results, err := request()
		err = topics.One(results, err)
		if !errors.Is(err, kerr.ThrottlingQuotaExceeded) || retry.Sleep(ctx, retryInterval) != nil {
			return results, err
		}
	}
}

// mayHaveSucceeded is false only if the cluster has refused a request. One that has timed out can still take effect.
func mayHaveSucceeded(err error) bool {
	code, fromBroker := errors.AsType[*kerr.Error](err)
	return !fromBroker || code.Retriable
}

// cleanUp deletes the group and the topics that this test has created, unless they are evidence. It returns the remaining topics.
func (t *Test) cleanUp(ctx context.Context, outcome Outcome) []string {
	kept := []string{}
	if t.config.Keep || outcome == WrongData {
		return append(kept, t.created...)
	}
	ctx, cancel := context.WithTimeout(ctx, min(t.config.Timeout, cleanupTimeout))
	defer cancel()
	for _, name := range t.created {
		_, err := withinQuota(ctx, func() ([]topics.Result, error) { return topics.Delete(ctx, t.admin, name) })
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			t.config.Notify(fmt.Sprintf("Cannot delete the topic %s: %v", name, t.withACL(err)))
			kept = append(kept, name)
		}
	}
	if len(t.created) == len(t.topics) {
		if err := groups.Delete(ctx, t.admin, t.name)[t.name]; err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			t.config.Notify(fmt.Sprintf("Cannot delete the group %s: %v", t.name, t.withACL(err)))
		}
	}
	return kept
}

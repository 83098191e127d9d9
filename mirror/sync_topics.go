package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/rules/contract"
)

// This file creates the remote topics and partitions that the target lacks. A record keeps its partition number, so a remote topic needs at
// least as many partitions as its source. A topic that the target refuses is reported and retried, and does not hold up the others.

// topicSpec is a topic that the target must have.
type topicSpec struct {
	sourceTopic string // the source topic whose configuration it gets
	partitions  int
}

// topicCreation is the result of makeTopics.
type topicCreation struct {
	created bool              // a topic was missing
	grown   bool              // partitions were added to a topic
	refused map[string]error  // why a topic or some of its partitions are missing, by its name in the target
	before  kadm.TopicDetails // the target's topics before any were created
}

// lacks reports whether the target has refused a partition of one of these topics.
func (p topicCreation) lacks(remotes []string, partition int32) bool {
	return slices.ContainsFunc(remotes, func(remote string) bool {
		return p.refused[remote] != nil && int(partition) >= len(p.before[remote].Partitions)
	})
}

// refusedTopic is logged for a topic that a flow leaves out until its next attempt.
const refusedTopic = "a topic cannot be copied and will be retried; the other topics continue"

// errRestoring postpones the creation of a remote topic while its source is being restored from a backup. The remote topic would keep the
// unlimited retention that applies during a restore.
var errRestoring = errors.New("the source topic is being restored, and is copied when the restore has finished")

// makeTopics creates the topics and partitions that the target lacks, since a record keeps its partition number. A topic that the target
// refuses does not hold up the others. If all are refused, makeTopics returns an error.
func (s *session) makeTopics(ctx context.Context, topics kadm.TopicDetails) (topicCreation, error) {
	var done topicCreation
	target, err := s.target.list(ctx)
	if err != nil {
		return done, err
	}
	there := target.topics
	done.before = there
	all := map[string]topicSpec{}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		for _, remote := range s.remotes(name) {
			w, ok := all[remote]
			if !ok {
				w.sourceTopic = name
			}
			w.partitions = max(w.partitions, len(topics[name].Partitions))
			all[remote] = w
		}
	}
	missing := map[string]topicSpec{}
	var smaller []string
	for _, remote := range slices.Sorted(maps.Keys(all)) {
		if !there.Has(remote) {
			missing[remote] = all[remote]
		} else if len(there[remote].Partitions) < all[remote].partitions {
			smaller = append(smaller, remote)
		}
	}
	if smaller, err = s.growableTopics(ctx, smaller, there); err != nil { // Runner.Compare reports the topics that may not grow
		return done, err
	}
	done.refused = eachTopic(smaller, func(remote string) error {
		r, err := s.target.admin.UpdatePartitions(ctx, all[remote].partitions, remote)
		if err = cmp.Or(err, withReason(r.Error(), r[remote].ErrMessage)); err != nil {
			return fmt.Errorf("adding partitions to the topic %s of %s: %w", remote, s.Target, err)
		}
		// Verdict: harmless.
		s.log.Warn("added partitions to a topic in the target cluster to match the source", "in", s.Target, "topic", remote,
			"old", len(there[remote].Partitions), "new", all[remote].partitions)
		return nil
	})
	done.grown = len(done.refused) < len(smaller)
	done.created = len(missing) > 0
	if err := s.createCopies(ctx, target, missing, done.refused); err != nil {
		return done, err
	}
	for _, remote := range slices.Sorted(maps.Keys(done.refused)) {
		err := done.refused[remote]
		if errors.Is(err, errRestoring) {
			continue
		}
		if !isRefusal(err) || len(done.refused) == len(all) {
			return done, err
		}
	}
	return done, nil
}

// createCopies creates the missing remote topics, and adds the error of each that fails to failed.
func (s *session) createCopies(ctx context.Context, target *clusterMetadata, missing map[string]topicSpec, failed map[string]error) error {
	copiesKey, err := s.copiedKeys()
	if err != nil || len(missing) == 0 {
		return err
	}
	var like []string
	for _, w := range missing {
		like = append(like, w.sourceTopic)
	}
	slices.Sort(like)
	originals, readErr := describeConfigs(ctx, s.source.client, slices.Compact(like))
	known := knownSettings(ctx, target)
	maps.Copy(failed, eachTopic(slices.Sorted(maps.Keys(missing)), func(remote string) error {
		w := missing[remote]
		original, exists := originals[w.sourceTopic]
		if !exists {
			return cmp.Or(readErr, fmt.Errorf("reading the settings of the topic %s: %w", w.sourceTopic, kerr.UnknownTopicOrPartition))
		}
		if original.restoring() {
			return errRestoring
		}
		configs := map[string]*string{}
		for key, value := range original.initial(s.copiesDefaults(), known) {
			if value.Set && copiesKey(key) && (known == nil || known[key].Name != "") {
				configs[key] = &value.Text
			}
		}
		err := createCopy(ctx, s.target.admin, s.log, s.config, remote, w.partitions, configs)
		if requiresContract(err) && original.addReportingContract(configs) {
			err = createCopy(ctx, s.target.admin, s.log, s.config, remote, w.partitions, configs)
		}
		if err != nil {
			return fmt.Errorf("in %s: %w", s.Target, err)
		}
		return nil
	}))
	return nil
}

// requiresContract reports whether a topic policy has refused a topic for its contract.mode.
func requiresContract(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) && strings.Contains(err.Error(), contract.ModeKey)
}

// addReportingContract gives the settings of a copy the topic's contract, if it has one. The mode is report, since the topic may have
// records that are older than its contract.
func (t topicConfigs) addReportingContract(configs map[string]*string) bool {
	if contract.ModeOf(map[string]string{contract.ModeKey: t.text(contract.ModeKey)}) == contract.None {
		return false
	}
	configs[contract.ModeKey] = new(string(contract.Report))
	if subject := t.text(contract.SubjectKey); subject != "" {
		configs[contract.SubjectKey] = &subject
	}
	return true
}

// knownSettings returns the configuration of an arbitrary topic, or nil. Its keys are those that the cluster knows, which matters because
// Millrace has some that Apache Kafka refuses.
func knownSettings(ctx context.Context, metadata *clusterMetadata) topicConfigs {
	names := metadata.topics.Names()
	described, _ := describeConfigs(ctx, metadata.client, append(names[:min(len(names), 8)], "__consumer_offsets")) // some may be refused
	for _, configs := range described {
		return configs
	}
	return nil
}

// prepareTarget creates the missing remote topics. It synchronizes configurations and ACLs before and after that, so that their values are
// recorded and the mirror can later tell in which cluster they have changed.
func (s *session) prepareTarget(ctx context.Context, metadata *clusterMetadata, writer string) (topicCreation, error) {
	synchronize := func() {
		ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(s.config))
		defer cancel()
		_ = s.syncSettings(ctx, writer) // records are copied in any case; the periodic jobs and Compare report what fails
	}
	synchronize()
	done, err := s.makeTopics(ctx, metadata.topics)
	if err == nil && done.created {
		synchronize()
	}
	return done, err
}

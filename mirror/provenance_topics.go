package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// Before provenance mode (active-active replication) copies into a region, that region needs the topics and partitions of all its sources.
// This file creates them. It also pauses a topic whose records the target refuses, because all topics share one transaction, and one
// failure would otherwise stop them all.

// prepare creates the topics and partitions of the reachable sources in the target, and returns the target's metadata. first is the session
// of any flow into the target, because all flows select the same topics.
func (c *provenanceCopier) prepare(ctx context.Context, first *session, reachable []*sourceFlow) (*clusterMetadata, error) {
	target, err := first.matchingTopics(ctx, first.target)
	if err != nil {
		return nil, err
	}
	aliases := map[string]string{target.clusterID: c.target}
	for _, source := range reachable {
		if other, taken := aliases[source.clusterID]; taken {
			return nil, fmt.Errorf("%s and %s have the same cluster id %s: they are one cluster, or one is a clone of the other, "+
				"and their records cannot be told apart", other, source.alias, source.clusterID)
		}
		aliases[source.clusterID] = source.alias
	}
	for _, source := range reachable {
		if slices.ContainsFunc(source.topics.Names(), func(name string) bool { return !target.topics.Has(name) }) {
			c.settingsSynced = false
		}
		done, err := c.prepareTarget(ctx, source)
		if err != nil {
			return nil, err
		}
		for topic, err := range done.refused {
			source.omitsTopics = true
			// Verdict: stops: The copy is withheld or paused, and the status says so.
			c.log.Error(refusedTopic, "topic", topic, "error", err)
		}
	}
	if target, err = first.matchingTopics(ctx, first.target); err != nil {
		return nil, err
	}
	c.settingsSynced = len(reachable) == len(c.flows)
	return target, nil
}

// prepareTarget creates one source's topics in the target. It also replicates their configurations and ACLs, unless that is already done or
// the source's state topic is unreadable.
func (c *provenanceCopier) prepareTarget(ctx context.Context, source *sourceFlow) (topicCreation, error) {
	if c.settingsSynced || source.stateReadErr != nil {
		return source.flow.makeTopics(ctx, source.topics)
	}
	return source.flow.prepareTarget(ctx, source.clusterMetadata, source.flow.String()+" copier")
}

// topicError is a failure to read or write the records of one topic.
type topicError struct {
	error
	topic string
}

func (e topicError) Unwrap() error { return e.error }

var errPipeline = errors.New("the handlers or transforms have failed")

// refusedTopics counts how often the target has refused the records of each topic. Such a topic is paused, so that it does not keep
// aborting the transactions that all topics of a region share.
type refusedTopics map[string]int

// note counts an error of the copier if the target has refused one topic's records, or the pipeline has failed on them. It returns that
// topic if the topic is now paused, and otherwise "".
func (r refusedTopics) note(err error) string {
	failure, ok := errors.AsType[topicError](err)
	if !ok || failure.topic == stateTopic || failure.topic == offsetmap.ProvenanceTopic {
		return ""
	}
	codes := []error{kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.PolicyViolation,
		kerr.TopicAuthorizationFailed, errPipeline}
	if !slices.ContainsFunc(codes, func(code error) bool { return errors.Is(failure, code) }) {
		return ""
	}
	r[failure.topic]++
	if !r.paused(failure.topic) {
		return ""
	}
	return failure.topic
}

// paused reports whether a topic was refused at least twice. The first refusal may come from a size limit that has changed since the
// producer was opened.
func (r refusedTopics) paused(topic string) bool { return r[topic] > 1 }

// resume gives each paused topic one more attempt.
func (r refusedTopics) resume() {
	for topic := range r {
		r[topic] = 1
	}
}

// omittedTopicsRetryTimer returns a channel that fires when the refused topics are due for another attempt, or nil if no topic is left out.
func omittedTopicsRetryTimer(reachable []*sourceFlow) <-chan time.Time {
	for _, source := range reachable {
		if source.omitsTopics {
			return time.After(time.Duration(min(keyRefreshEvery.Get(source.flow.config), retrySeconds)) * time.Second)
		}
	}
	return nil
}

// warnOfCompacted logs a warning for each compacted topic to which provenance.homes assigns no region.
func (c *provenanceCopier) warnOfCompacted(plan *copyPlan) {
	for topic := range plan.target.topics {
		if plan.topicConfigs[topic].compacted() && copyrules.RoleOf(topic) == copyrules.Data && c.layout.home(topic) == "" {
			// Verdict: harmless.
			c.warn(topic, "a compacted topic that is written in several regions may end up with different values for a key; "+
				"assign the topic to one region with provenance.homes", "topic", topic)
		}
	}
}

// warn logs a warning once for each key.
func (c *provenanceCopier) warn(key, what string, args ...any) {
	if _, warned := c.warned.LoadOrStore(key, true); !warned {
		c.log.Warn(what, args...)
	}
}

// outsideHome reports whether provenance.homes assigns a topic to another region than this one. Records that were produced to the topic in
// this region are then not copied, and a warning says so.
func (c *provenanceCopier) outsideHome(region, topic string) bool {
	home := c.layout.home(topic)
	if home == "" || home == region {
		return false
	}
	// Verdict: stops: The copy is withheld or paused, and the status says so.
	c.warn(region+" "+topic, "records are not copied to the target cluster, because they were produced outside their topic's home "+
		"region, which provenance.homes sets. Produce to the home region, or change provenance.homes",
		"topic", topic, "written in", region, "home", home)
	return true
}

package mirror

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// Two Connect clusters must never share their internal topics, or each would run the other's connectors. This file recognizes those topics,
// and excludes them from a flow if the target has a Connect cluster of its own. They can have any name, so a name only makes a topic a
// candidate, and the key of its first record decides.

// serviceTopicCache caches what a session has read from the topics of Connect clusters and schema registries.
type serviceTopicCache struct {
	workersLock channelLock              // held by excludeTopics; guards workers
	mu          sync.Mutex               // guards firstKeys
	firstKeys   map[[3]string][]byte     // the key of each topic's first record, by cluster alias, topic name and topic id
	registries  map[string]*registries   // the schemas of both clusters, by topic
	workers     map[string]*[2]workerLog // what was read of a Connect topic in the source and in the target
}

func newServiceTopicCache() *serviceTopicCache {
	return &serviceTopicCache{workersLock: make(channelLock, 1),
		firstKeys: map[[3]string][]byte{}, registries: map[string]*registries{}, workers: map[string]*[2]workerLog{}}
}

// maxCachedDeletedTopics limits the cache entries of deleted topics. A cache is emptied when it has more than two entries per existing
// topic plus this number.
const maxCachedDeletedTopics = 100

// firstKeys returns the key of the first record of each topic that can be read. A key is nil only if its topic is empty.
func (s *session) firstKeys(ctx context.Context, metadata *clusterMetadata, topics []string) map[string][]byte {
	s.serviceTopics.mu.Lock()
	if len(s.serviceTopics.firstKeys) > 2*len(metadata.topics)+maxCachedDeletedTopics {
		clear(s.serviceTopics.firstKeys)
	}
	s.serviceTopics.mu.Unlock()
	keys := map[string][]byte{}
	parallel.Do(len(topics), parallel.Requests, func(i int) {
		id := [3]string{metadata.alias, topics[i], offsetmap.IDText(metadata.topics[topics[i]].ID)}
		s.serviceTopics.mu.Lock()
		key := s.serviceTopics.firstKeys[id]
		s.serviceTopics.mu.Unlock()
		if key == nil {
			var err error
			if key, err = metadata.firstKey(ctx, topics[i]); err != nil {
				return
			}
		}
		s.serviceTopics.mu.Lock()
		defer s.serviceTopics.mu.Unlock()
		keys[topics[i]], s.serviceTopics.firstKeys[id] = key, key
	})
	return keys
}

func (m *clusterMetadata) firstKey(ctx context.Context, topic string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	log := scan.Tail{Client: m.sampler, Topic: topic}
	ranges, err := log.Ranges(ctx)
	for _, r := range ranges {
		first, err := m.sample(ctx, topic, r, scan.Committed)
		if err != nil {
			return nil, err
		}
		if first != nil {
			return append([]byte{}, first.Key...), nil
		}
	}
	return nil, err
}

// connectClusters finds the internal topics of the source's Connect clusters, as far as they keep their names in the target. It groups them
// by their stem, which is the part of the name that the topics of one Connect cluster share.
func (s *session) connectClusters(ctx context.Context, metadata *clusterMetadata) map[string][]string {
	var candidates []string
	for name := range metadata.topics {
		if len(copyrules.ConnectStores(name)) > 0 && s.remote(name) == name {
			candidates = append(candidates, name)
		}
	}
	configs, _ := describeConfigs(ctx, metadata.client, candidates) // without an answer, the key decides
	candidates = slices.DeleteFunc(candidates, func(name string) bool { return configs[name] != nil && !configs[name].compacted() })
	keys := s.firstKeys(ctx, metadata, candidates)
	proven, named := map[string]bool{}, map[string]bool{} // stems that a key proves, and stems that only a name suggests
	for _, name := range candidates {
		for _, store := range copyrules.ConnectStores(name) {
			stem := store.Stem(name)
			proven[stem] = proven[stem] || store.HasKey(keys[name])
			named[stem] = named[stem] || (keys[name] == nil && copyrules.RoleOf(name) == copyrules.Connect)
		}
	}
	clusters := map[string][]string{}
	for _, name := range candidates {
		for _, store := range copyrules.ConnectStores(name) {
			stem, empty := store.Stem(name), keys[name] == nil
			sibling := proven[stem] && (empty || copyrules.RoleOf(name) == copyrules.Connect)
			if store.HasKey(keys[name]) || sibling || (named[stem] && empty) {
				clusters[stem] = append(clusters[stem], name)
			}
		}
	}
	return clusters
}

// workerLog has the last record of each key in an internal topic of Connect.
type workerLog struct {
	tail *tail
	last map[string]workerRecord
}

// workerRecord is what connectConflict needs to know about a record in an internal topic of Connect.
type workerRecord struct {
	timeMs int64
	copy   bool // it has a provenance header
}

func (w *workerLog) read(ctx context.Context, cluster *clusterClients, topic string) error {
	if w.tail == nil {
		w.tail, w.last = cluster.tail(topic), map[string]workerRecord{}
		w.tail.forget = func() { clear(w.last) }
	}
	return w.tail.read(ctx, func(r *kgo.Record) {
		w.last[string(r.Key)] = workerRecord{r.Timestamp.UnixMilli(), provenanceHeader(r) != nil}
	})
}

// connectConflict checks whether the target's topics of these names belong to a separate Connect cluster, and if so returns the reason not
// to copy them. It returns "" for a cold standby, which has no such topics, or only an earlier state of the source's.
func (s *session) connectConflict(ctx context.Context, topics []string) (reason string, _ error) {
	var exists, related, foreign, written bool
	var records int
	for _, topic := range topics {
		if s.serviceTopics.workers[topic] == nil {
			s.serviceTopics.workers[topic] = new([2]workerLog)
		}
		source, target := &s.serviceTopics.workers[topic][0], &s.serviceTopics.workers[topic][1]
		err := target.read(ctx, s.target, topic) // first, so that the source has the originals of all the target's copies
		if isMissingTopic(err) {
			continue
		}
		if err == nil {
			err = source.read(ctx, s.source, topic)
		}
		if err != nil && !isRefusal(err) { // without Read, only running workers show a Connect cluster
			return "", fmt.Errorf("comparing the topic %s in %s and %s: %w", topic, s.Source, s.Target, err)
		}
		exists = true
		records += len(target.last)
		for key, here := range target.last {
			there, shared := source.last[key]
			related = related || here.copy || there.copy || shared && there.timeMs == here.timeMs
			foreign = foreign || !here.copy && (!shared || there.timeMs < here.timeMs) && !isTransient(key)
			written = written || !here.copy && (s.provenance || there.timeMs < here.timeMs)
		}
	}
	if !exists || related && !written && !foreign {
		return "", nil
	}
	here, err := s.target.runsConnect(ctx)
	if err != nil {
		return "", err
	}
	there, err := s.source.runsConnect(ctx)
	switch {
	case related && here && there:
		reason = connectRunsTwice
	case foreign || records > 0 && !related:
		reason = s.Target + " has the state of another Connect cluster under this name"
	case here:
		reason = "Connect workers run in " + s.Target
	}
	return reason, err
}

const connectRunsTwice = "Connect workers run in both regions on copies of one state, so connectors may run twice"

// runsConnect reports whether a cluster has running Connect workers, apart from those of mirrors.
func (c *clusterClients) runsConnect(ctx context.Context) (bool, error) {
	groups, err := c.admin.ListGroups(ctx)
	return slices.ContainsFunc(groups.Sorted(), func(g kadm.ListedGroup) bool {
		return g.ProtocolType == "connect" && hasMembers(g) && !strings.HasSuffix(g.Group, "-mm2")
	}), err
}

// isTransient reports whether Connect workers write a key merely by starting and stopping.
func isTransient(key string) bool { return key == "session-key" || strings.HasPrefix(key, "status-") }

package mirror

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// Kafka does not say who has written a group offset, a configuration or an ACL. To tell an operator's change from its own, the mirror
// records each value that it has seen in compacted internal topics, the sync state topics. This file makes a key-value store of them.
// Several flows write to it, so each entry has a revision and is replaced by compare-and-set.

// stateKey identifies an entry of the store.
type stateKey struct {
	Kind      string `json:"kind"`    // the kind of value, such as a group offset or a topic's ACLs
	Cluster   string `json:"cluster"` // the cluster that has the value
	Topic     string `json:"topic"`
	Partition int32  `json:"partition,omitempty"`
	Group     string `json:"group,omitempty"`
}

// stateRecordKey is the key of a record in a sync state topic.
type stateRecordKey struct {
	stateKey
	Writer string `json:"writer"` // the flow or command that has written the record
}

// revision is the value of a record in a sync state topic.
type revision struct {
	Revision int64           `json:"revision"`
	Entry    json.RawMessage `json:"entry"`
	record   recordLocation  // zero if the revision is kept only in memory
}

// recordLocation says where a revision was read.
type recordLocation struct {
	topic     *syncStateTopic
	partition int32
	offset    int64
}

func (r revision) equal(other revision) bool {
	return r.Revision == other.Revision && bytes.Equal(r.Entry, other.Entry)
}

// errEntryContended says that another writer has changed an entry or an offset first, so the sync pass has to start again.
var errEntryContended = errors.New("another flow is synchronizing the same items")

// retryOnContention repeats a sync pass a few times while it returns errEntryContended.
func retryOnContention(ctx context.Context, syncPass func() error) error {
	const attempts = 5
	backoff := retry.Between(100*time.Millisecond, time.Second)
	for attempt := 1; ; attempt++ {
		err := syncPass()
		if !errors.Is(err, errEntryContended) || attempt == attempts || ctx.Err() != nil {
			return err
		}
		backoff.Wait(ctx)
	}
}

// syncStateTopic is a sync state topic in one cluster, with the entries that were read from it.
type syncStateTopic struct {
	*clusterClients
	id       string // the cluster id
	brokers  int
	log      *tail
	entries  map[stateKey]revision
	written  map[stateKey]map[string]time.Time // when each writer has stored its last record
	exists   bool
	refused  error // set if the cluster refuses the mirror's use of the topic
	producer *live.Writer
}

func newSyncStateTopic(cluster *clusterClients, topic string) *syncStateTopic {
	stateLog := &syncStateTopic{clusterClients: cluster, log: cluster.tail(topic), entries: map[stateKey]revision{},
		written: map[stateKey]map[string]time.Time{}}
	stateLog.log.forget = func() {
		clear(stateLog.entries)
		clear(stateLog.written)
	}
	return stateLog
}

func (t *syncStateTopic) add(r *kgo.Record) {
	var key stateRecordKey
	value := revision{record: recordLocation{t, r.Partition, r.Offset}}
	if json.Unmarshal(r.Key, &key) != nil {
		return
	}
	if r.Value == nil { // prune removes the records of all writers together
		delete(t.entries, key.stateKey)
		delete(t.written, key.stateKey)
		return
	}
	if t.written[key.stateKey] == nil {
		t.written[key.stateKey] = map[string]time.Time{}
	}
	t.written[key.stateKey][key.Writer] = r.Timestamp
	if json.Unmarshal(r.Value, &value) == nil && value.Revision > t.entries[key.stateKey].Revision {
		t.entries[key.stateKey] = value
	}
}

func (t *syncStateTopic) read(ctx context.Context) error {
	err := t.log.read(ctx, t.add)
	t.exists = err == nil
	if isMissingTopic(err) {
		return nil
	}
	return t.failed(err)
}

// linked reports whether a cluster link replicates the topic from another cluster. A write to such a topic would wait until the link is
// promoted.
func (t *syncStateTopic) linked(ctx context.Context) bool {
	configs, _ := describeConfigs(ctx, t.client, []string{t.log.topic}) // the mirror does not need this permission otherwise
	return configs[t.log.topic].text(kafka.TopicLink) != ""
}

// failed adds the topic's name to an error. If the cluster has refused access, it stores the error in t.refused instead, and returns nil.
func (t *syncStateTopic) failed(err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("the topic %s of %s: %w", t.log.topic, t.alias, err)
	if isRefusal(err) && !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.refused = err
		return nil
	}
	return err
}

func (t *syncStateTopic) append(ctx context.Context, records []*kgo.Record) (err error) {
	if t.producer == nil {
		if t.producer, err = t.writer(); err != nil {
			return err
		}
	}
	if err := produceAll(ctx, t.producer, records); err != nil {
		return t.failed(err)
	}
	return t.read(ctx)
}

// syncStateStore is a flow's view of the entries of both its clusters. If the source has no writable sync state topic, the source's entries
// are kept in the target's topic. If the target refuses access too, they are kept in memory.
type syncStateStore struct {
	session        *session
	name           string // the writer's name in the record keys; readOnly for a dry run
	replicas       int16
	source, target *syncStateTopic
	readEntries    map[stateKey]revision // what entryOf has returned since load, which compareAndSet compares with
	unsaved        map[stateKey]revision // the entries that are kept only in memory
	warned         bool
	kept           differences // the differences of the last configuration sync, so that each is logged once
}

// readOnly is the writer name of a sync state store that stores nothing, which is used for dry runs.
const readOnly = ""

func (s *session) openSyncState(topic, writer string, replicas *connect.Key[int16]) *syncStateStore {
	store := &syncStateStore{session: s, name: writer, replicas: replicas.Get(s.config), source: newSyncStateTopic(s.source, topic),
		target:      newSyncStateTopic(s.target, topic),
		readEntries: map[stateKey]revision{}, unsaved: map[stateKey]revision{}}
	if s.provenance {
		store.replicas = s.stateReplicas()
	}
	return store
}

func (s *syncStateStore) Close() {
	for _, stateLog := range []*syncStateTopic{s.source, s.target} {
		if stateLog.producer != nil {
			stateLog.producer.Close()
		}
	}
}

// load reads the new records of the given sync state topics, and creates the topics that are missing where it may.
func (s *syncStateStore) load(ctx context.Context, topics ...*syncStateTopic) error {
	clear(s.readEntries)
	err := parallel.Each(ctx, topics, len(topics), func(ctx context.Context, stateLog *syncStateTopic) error {
		brokers, err := stateLog.admin.BrokerMetadata(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", stateLog.alias, err)
		}
		stateLog.id, stateLog.brokers, stateLog.refused = cmp.Or(brokers.Cluster, stateLog.alias), len(brokers.Brokers), nil
		if err := stateLog.read(ctx); err != nil || stateLog != s.source {
			return err
		}
		if stateLog.exists {
			stateLog.exists = !stateLog.linked(ctx)
		} else if s.session.writesToSource() && s.mayCreate(stateLog) {
			stateLog.exists = s.create(ctx, stateLog) == nil // otherwise its entries are kept in the target
		}
		return nil
	})
	if err != nil {
		return err
	}
	if s.source.id == s.target.id { // a flow within one cluster, or between clones
		s.source.id += "/" + s.source.alias
		s.target.id += "/" + s.target.alias
	}
	if !s.mayCreate(s.target) {
		return nil
	}
	return s.target.failed(s.create(ctx, s.target))
}

// writesToSource reports whether the flow writes its offset syncs to the source. It then keeps the source's entries there too, so that a
// restore of the source also restores them. Without that: 1. the source is restored from a disk snapshot, 2. its old ACLs and offsets
// differ from the entries in the target, 3. the flow takes them for changes, and overwrites the newer ones.
func (f Flow) writesToSource() bool {
	return !f.provenance && !f.isLinkFailback() && keyEmitOffsetSyncs.Get(f.config) && keySyncsLocation.Get(f.config) == "source"
}

func (s *syncStateStore) mayCreate(stateLog *syncStateTopic) bool {
	return !stateLog.exists && stateLog.refused == nil && s.name != readOnly
}

func (s *syncStateStore) create(ctx context.Context, stateLog *syncStateTopic) error {
	_, err := createStateTopic(ctx, stateLog.admin, stateLog.log.topic, s.replicas)
	if errors.Is(err, kerr.InvalidReplicationFactor) && stateLog.brokers > 0 { // the flow's other topics may have been created by hand
		// Verdict: harmless.
		s.session.log.Warn("an internal topic of the mirror gets fewer replicas than configured, because the cluster has too few "+
			"brokers; raise its replication factor when there are more", "topic", stateLog.log.topic, "replicas", stateLog.brokers)
		_, err = createStateTopic(ctx, stateLog.admin, stateLog.log.topic, int16(stateLog.brokers))
	}
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

func (s *syncStateStore) latest(key stateKey) revision {
	own, other := s.target, s.source
	if key.Cluster == s.source.id {
		own, other = other, own
	}
	return slices.MaxFunc([]revision{own.entries[key], other.entries[key], s.unsaved[key]},
		func(a, b revision) int { return cmp.Compare(a.Revision, b.Revision) })
}

// entryOf returns a key's entry, or the zero value. A sync pass must get all its entries before its first compareAndSet, which reads newer ones.
func entryOf[E any](store *syncStateStore, key stateKey) (entry E) {
	store.readEntries[key] = store.latest(key)
	_ = json.Unmarshal(store.readEntries[key].Entry, &entry) // a missing entry is one that was never observed
	return entry
}

// compareAndSet stores entries that describe the cluster to which the topic about belongs. It returns the keys that another flow has
// changed since entryOf read them.
func compareAndSet[E any](ctx context.Context, store *syncStateStore, about *syncStateTopic, entries map[stateKey]E) (lost map[stateKey]bool,
	err error) {
	changed := map[stateKey]revision{}
	for key, entry := range entries {
		text, err := json.Marshal(entry)
		if err != nil {
			return nil, err
		}
		if was := store.readEntries[key]; !bytes.Equal(text, was.Entry) {
			changed[key] = revision{Revision: was.Revision + 1, Entry: text}
		}
	}
	if err := store.save(ctx, about, changed); err != nil {
		return nil, err
	}
	lost = map[stateKey]bool{}
	for key, wanted := range changed {
		if now := store.latest(key); now.equal(wanted) {
			store.readEntries[key] = now
		} else {
			lost[key] = true
		}
	}
	return lost, nil
}

// save writes entries to a cluster's sync state topic. If that is refused, it uses the target's topic, and then memory.
func (s *syncStateStore) save(ctx context.Context, stateLog *syncStateTopic, changed map[stateKey]revision) error {
	if len(changed) == 0 || s.name == readOnly {
		maps.Copy(s.unsaved, changed)
		return nil
	}
	if stateLog.refused == nil && (stateLog.exists || stateLog == s.target) {
		var records []*kgo.Record
		for entryKey, entry := range changed {
			key, _ := json.Marshal(stateRecordKey{entryKey, s.name})
			value, _ := json.Marshal(entry)
			records = append(records, &kgo.Record{Topic: stateLog.log.topic, Key: key, Value: value})
		}
		if err := stateLog.append(ctx, records); err != nil || stateLog.refused == nil {
			return err
		}
	}
	if stateLog == s.source {
		return s.save(ctx, s.target, changed)
	}
	if !s.warned {
		s.warned = true
		// Verdict: harmless.
		s.session.log.Warn("the mirror cannot write to the internal topic in which it tracks topic configs and ACLs. Configs and ACLs "+
			"that change while the mirror is stopped may not be replicated. Allow the mirror's user to create and write that topic",
			"topic", stateLog.log.topic, "error", stateLog.refused)
	}
	maps.Copy(s.unsaved, changed)
	return nil
}

// prune deletes the obsolete keys that this store's writer has written, unless any writer has written them after since.
func (s *syncStateStore) prune(ctx context.Context, since time.Time, obsolete func(stateKey) bool) (err error) {
	maps.DeleteFunc(s.unsaved, func(entryKey stateKey, _ revision) bool { return obsolete(entryKey) })
	for _, stateLog := range []*syncStateTopic{s.source, s.target} {
		var tombstones []*kgo.Record
		for entryKey, writers := range stateLog.written {
			if _, own := writers[s.name]; !own || !obsolete(entryKey) || slices.ContainsFunc(slices.Collect(maps.Values(writers)), since.Before) {
				continue
			}
			for writer := range writers {
				key, _ := json.Marshal(stateRecordKey{entryKey, writer})
				tombstones = append(tombstones, &kgo.Record{Topic: stateLog.log.topic, Key: key})
			}
		}
		if len(tombstones) > 0 && stateLog.refused == nil {
			err = errors.Join(err, stateLog.append(ctx, tombstones))
		}
	}
	return err
}

// claim reserves an entry for as long as a sync pass may take.
func (s *syncStateStore) claim() reconcile.Claim {
	return reconcile.Claim{By: s.name, UntilMs: time.Now().Add(keyAdminTimeout.Get(s.session.config)).UnixMilli()}
}

// topicsOf returns the chosen topics for which the source has an entry of a kind. The result may have duplicates.
func (s *syncStateStore) topicsOf(kind string, chosen func(topic string) bool) (topics []string) {
	for _, entries := range []map[stateKey]revision{s.source.entries, s.target.entries, s.unsaved} {
		for key := range entries {
			if key.Kind == kind && key.Cluster == s.source.id && chosen(key.Topic) {
				topics = append(topics, key.Topic)
			}
		}
	}
	return topics
}

// promoter is the name under which Promote writes to the sync state stores.
const promoter = "promote"

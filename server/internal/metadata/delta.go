package metadata

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Delta builds the next image by replaying records over a base image, and tracks what they touched. A Delta is not safe for
// concurrent use, but any number of deltas may be built on one image at the same time.
//
// After Apply, a Delta replays no more records. It then describes what changed between its base and its image.
type Delta struct {
	base   *Image
	next   Image       // shares each tree with base until the first write to that tree
	copied copiedParts // the parts of next that are no longer shared with base

	applied *Image
	merged  bool // true if merge has created this delta, and may reuse it

	// The keys that records have touched. The values are read from base and next, because a touched value need not have changed.
	topics  map[kafka.TopicID]*Topic // the delta's own copy, which it may change; nil when the topic was removed
	touched touchedKeys
}

// copiedParts says which parts of Delta.next have been copied from the base image, and so may be written to.
type copiedParts struct {
	topics, brokers, controllers, configs, features, quotas, acls, scram, tokens bool
}

type touchedKeys struct {
	removed     map[kafka.TopicID]struct{}
	configs     map[ConfigResource]struct{}
	brokers     map[int32]struct{}
	controllers map[int32]struct{}
	features    map[string]struct{}
	quotas      map[string]struct{}
	acls        map[kafka.UUID]struct{}
	scram       map[scramKey]struct{}
	tokens      map[string]struct{}
}

type scramKey struct {
	user      string
	mechanism int8
}

// NewDelta returns a delta without changes. It costs O(1).
func NewDelta(base *Image) *Delta { return &Delta{base: base, next: *base} }

// Base is the image that the delta began with.
func (d *Delta) Base() *Image { return d.base }

// Image returns the image that Apply has built, or nil before Apply.
func (d *Delta) Image() *Image { return d.applied }

// Apply ends the delta and returns its image: offset, epoch and append time are those of the last record replayed.
// It costs O(1).
func (d *Delta) Apply(offset int64, epoch int32, timestampMs int64) *Image {
	image := d.next
	image.offset, image.epoch, image.timestampMs = offset, epoch, timestampMs
	d.applied = &image
	d.copied = copiedParts{} // the trees belong to the image now
	return d.applied
}

// Empty reports whether the replayed records have touched no part of the metadata.
func (d *Delta) Empty() bool {
	s := &d.touched
	return len(d.topics)+len(s.configs)+len(s.brokers)+len(s.controllers)+len(s.features)+len(s.quotas)+len(s.acls)+
		len(s.scram)+len(s.tokens) == 0 &&
		d.next.nextProducerID == d.base.nextProducerID && d.next.zkMigrationState == d.base.zkMigrationState
}

// ReplayError says that a record is inconsistent with the image over which it is replayed, or is of an unknown type.
type ReplayError struct {
	Record  string // name of the record type
	Problem string
}

// Error names the record and the problem.
func (e *ReplayError) Error() string { return "replay of " + e.Record + ": " + e.Problem }

func replayErrorf(m wire.Message, format string, args ...any) error {
	return &ReplayError{m.Info().Name, fmt.Sprintf(format, args...)}
}

// Replay applies one record to the delta. Its slices, maps and pointers may be kept, so the record must not be changed afterwards. Records
// that begin and end metadata transactions (KIP-868) have no effect here: the Loader handles them. The error is a *ReplayError, and
// leaves the delta unchanged.
func (d *Delta) Replay(m wire.Message) error {
	if d.applied != nil {
		panic("metadata: replay over a delta that was applied")
	}
	switch m := m.(type) {
	case *wire.TopicRecord:
		return d.replayTopic(m)
	case *wire.PartitionRecord:
		return d.replayPartition(m)
	case *wire.PartitionChangeRecord:
		return d.replayPartitionChange(m)
	case *wire.RemoveTopicRecord:
		return d.replayRemoveTopic(m)
	case *wire.ClearElrRecord:
		return d.replayClearELR(m)
	case *wire.RegisterBrokerRecord:
		return d.replayRegisterBroker(m)
	case *wire.BrokerRegistrationChangeRecord:
		return d.replayBrokerChange(m)
	case *wire.FenceBrokerRecord:
		return d.changeBroker(m, m.ID, m.Epoch, func(b *Broker) { b.Fenced = true })
	case *wire.UnfenceBrokerRecord:
		return d.changeBroker(m, m.ID, m.Epoch, func(b *Broker) { b.Fenced = false })
	case *wire.UnregisterBrokerRecord:
		return d.replayUnregisterBroker(m)
	case *wire.RegisterControllerRecord:
		return d.replayRegisterController(m)
	case *wire.UnregisterControllerRecord:
		return d.replayUnregisterController(m)
	case *wire.ConfigRecord:
		return d.replayConfig(m)
	case *wire.FeatureLevelRecord:
		return d.replayFeature(m)
	case *wire.ClientQuotaRecord:
		return d.replayQuota(m)
	case *wire.AccessControlEntryRecord:
		return d.replayACL(m)
	case *wire.RemoveAccessControlEntryRecord:
		return d.replayRemoveACL(m)
	case *wire.UserScramCredentialRecord:
		return d.replayScram(m)
	case *wire.RemoveUserScramCredentialRecord:
		return d.replayRemoveScram(m)
	case *wire.DelegationTokenRecord:
		return d.replayToken(m)
	case *wire.RemoveDelegationTokenRecord:
		return d.replayRemoveToken(m)
	case *wire.ProducerIdsRecord:
		d.next.nextProducerID = m.NextProducerID
		return nil
	case *wire.ZkMigrationStateRecord:
		d.next.zkMigrationState = m.ZkMigrationState
		return nil
	case *wire.NoOpRecord, *wire.BeginTransactionRecord, *wire.EndTransactionRecord, *wire.AbortTransactionRecord:
		return nil
	}
	return replayErrorf(m, "record type %d is not one of the metadata log", m.Info().Type)
}

// ChangedTopics returns the old and the new state of each topic that changed, ordered by name. The old state is nil for a created
// topic, and the new state is nil for a removed one. A partition that did not change is the same pointer in both.
//
// A topic that was recreated under its name appears twice: first as removed, then as created. That also holds if a link has recreated
// the topic with the same id, except in a delta made by Between.
func (d *Delta) ChangedTopics() iter.Seq2[*Topic, *Topic] {
	type topicChange struct{ old, new *Topic }
	var changes []topicChange
	for id := range d.topics {
		c := topicChange{d.base.TopicByID(id), d.result().TopicByID(id)}
		if _, removed := d.touched.removed[id]; removed && c.old != nil && c.new != nil {
			changes = append(changes, topicChange{old: c.old}, topicChange{new: c.new})
		} else if c.old != c.new {
			changes = append(changes, c)
		}
	}
	either := func(c topicChange) *Topic { return cmp.Or(c.new, c.old) }
	slices.SortFunc(changes, func(a, b topicChange) int {
		x, y := either(a), either(b)
		order := strings.Compare(x.Name, y.Name)
		if order == 0 { // the removal first
			order = cmp.Compare(oneIfExists(a.new), oneIfExists(b.new))
		}
		return cmp.Or(order, bytes.Compare(x.ID[:], y.ID[:]))
	})
	return func(yield func(*Topic, *Topic) bool) {
		for _, c := range changes {
			if !yield(c.old, c.new) {
				return
			}
		}
	}
}

func oneIfExists(t *Topic) int {
	if t == nil {
		return 0
	}
	return 1
}

// ChangedConfigs returns the resources whose configs were touched, by type and name.
func (d *Delta) ChangedConfigs() iter.Seq[ConfigResource] {
	return slices.Values(slices.SortedFunc(maps.Keys(d.touched.configs), ConfigResource.compare))
}

// ChangedBrokers returns the old and the new registration of each broker that changed, by id. The old one is nil for a new broker, the
// new one for a removed broker.
func (d *Delta) ChangedBrokers() iter.Seq2[*Broker, *Broker] {
	return func(yield func(*Broker, *Broker) bool) {
		for _, id := range slices.Sorted(maps.Keys(d.touched.brokers)) {
			before, after := d.base.Broker(id), d.result().Broker(id)
			if before != after && !yield(before, after) {
				return
			}
		}
	}
}

// FeaturesChanged reports whether any feature level was touched.
func (d *Delta) FeaturesChanged() bool { return len(d.touched.features) > 0 }

// QuotasChanged reports whether any client quota was touched.
func (d *Delta) QuotasChanged() bool { return len(d.touched.quotas) > 0 }

// ACLsChanged reports whether any access control entry was touched.
func (d *Delta) ACLsChanged() bool { return len(d.touched.acls) > 0 }

// ScramChanged reports whether any SCRAM credential was touched.
func (d *Delta) ScramChanged() bool { return len(d.touched.scram) > 0 }

// TokensChanged reports whether any delegation token was touched.
func (d *Delta) TokensChanged() bool { return len(d.touched.tokens) > 0 }

func (d *Delta) result() *Image {
	if d.applied != nil {
		return d.applied
	}
	return &d.next
}

// Between returns an applied delta from one image to another that need not descend from it, such as one read from a
// snapshot. It costs O(n).
func Between(before, after *Image) *Delta {
	d := &Delta{base: before, next: *after, applied: after}
	s := &d.touched
	for _, image := range []*Image{before, after} {
		for t := range image.Topics() {
			setEntry(&d.topics, t.ID, nil)
		}
		for e := range image.configs.Ascend {
			markTouched(&s.configs, e.key)
		}
		for b := range image.Brokers() {
			markTouched(&s.brokers, b.ID)
		}
		for c := range image.Controllers() {
			markTouched(&s.controllers, c.ID)
		}
		for f := range image.features {
			markTouched(&s.features, f)
		}
		for q := range image.Quotas() {
			markTouched(&s.quotas, q.key)
		}
		for a := range image.ACLs() {
			markTouched(&s.acls, a.ID)
		}
		for c := range image.ScramCredentials() {
			markTouched(&s.scram, scramKey{c.User, c.Mechanism})
		}
		for t := range image.DelegationTokens() {
			markTouched(&s.tokens, t.ID)
		}
	}
	return d
}

// merge returns an applied delta that combines d with later, whose base must be the image of d. It may reuse d, so that the cost of
// merging many deltas is proportional to the number of keys that they touched.
func (d *Delta) merge(later *Delta) *Delta {
	if later.base != d.applied || later.applied == nil {
		panic("metadata: deltas that do not follow each other")
	}
	both := d
	if !d.merged {
		both = &Delta{base: d.base, merged: true}
		both.touchAll(d)
	}
	both.touchAll(later)
	both.next, both.applied = *later.applied, later.applied
	return both
}

// touchAll marks all keys as touched that another delta has touched.
func (d *Delta) touchAll(other *Delta) {
	for id := range other.topics {
		setEntry(&d.topics, id, nil)
	}
	union(&d.touched.removed, other.touched.removed)
	union(&d.touched.configs, other.touched.configs)
	union(&d.touched.brokers, other.touched.brokers)
	union(&d.touched.controllers, other.touched.controllers)
	union(&d.touched.features, other.touched.features)
	union(&d.touched.quotas, other.touched.quotas)
	union(&d.touched.acls, other.touched.acls)
	union(&d.touched.scram, other.touched.scram)
	union(&d.touched.tokens, other.touched.tokens)
}

// setEntry sets a key in a map, which it creates on first use. Most deltas touch only one kind of metadata, so most maps stay nil.
func setEntry[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}

func markTouched[K comparable](m *map[K]struct{}, key K) { setEntry(m, key, struct{}{}) }

func union[K comparable](into *map[K]struct{}, from map[K]struct{}) {
	for key := range from {
		markTouched(into, key)
	}
}

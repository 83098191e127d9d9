package metadata

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/ordered"
)

// Image is the state of the cluster after one record of the metadata log. It is immutable, and so is all that can be
// reached from it: slices and maps that its methods return must not be changed.
type Image struct {
	offset      int64
	epoch       int32
	timestampMs int64

	topics     ordered.Tree[*Topic] // by name
	topicsByID ordered.Tree[*Topic] // the same topics, by id
	partitions int

	brokers     ordered.Tree[*Broker]
	controllers ordered.Tree[*Controller]
	configs     ordered.Tree[entry[ConfigResource, map[string]string]] // no empty maps
	features    map[string]int16                                       // no zero levels
	quotas      ordered.Tree[*Quota]                                   // no quota without values
	acls        ordered.Tree[*ACL]
	aclsByName  ordered.Tree[*ACL] // the same entries, by resource name and id
	scram       ordered.Tree[*ScramCredential]
	tokens      ordered.Tree[*DelegationToken]

	nextProducerID   int64
	zkMigrationState int8

	history changeHistory // set by the Loader

	// interner deduplicates the small slices that many partitions have in common. All images that descend from one call of Empty
	// share it.
	interner *interner
}

// Empty returns the image before the first record. Its offset is -1.
func Empty() *Image {
	return &Image{
		offset: -1, epoch: -1, timestampMs: -1,
		topics:      ordered.New(func(a, b *Topic) bool { return a.Name < b.Name }),
		topicsByID:  ordered.New(func(a, b *Topic) bool { return bytes.Compare(a.ID[:], b.ID[:]) < 0 }),
		brokers:     ordered.New(func(a, b *Broker) bool { return a.ID < b.ID }),
		controllers: ordered.New(func(a, b *Controller) bool { return a.ID < b.ID }),
		configs:     newIndex[ConfigResource, map[string]string](ConfigResource.compare),
		features:    map[string]int16{},
		quotas:      ordered.New(func(a, b *Quota) bool { return a.key < b.key }),
		acls:        ordered.New(func(a, b *ACL) bool { return bytes.Compare(a.ID[:], b.ID[:]) < 0 }),
		aclsByName:  ordered.New(func(a, b *ACL) bool { return a.compareByName(b) < 0 }),
		scram:       ordered.New(func(a, b *ScramCredential) bool { return a.compare(b) < 0 }),
		tokens:      ordered.New(func(a, b *DelegationToken) bool { return a.ID < b.ID }),
		interner:    newInterner(),
	}
}

// Offset is the offset of the last record that the image contains, -1 for none.
func (i *Image) Offset() int64 { return i.offset }

// Epoch is the leader epoch of the last record that the image contains, -1 for none.
func (i *Image) Epoch() int32 { return i.epoch }

// TimestampMs is the append time of the last batch that the image contains, -1 for none.
func (i *Image) TimestampMs() int64 { return i.timestampMs }

// Topic returns the topic of that name, or nil.
func (i *Image) Topic(name string) *Topic {
	key := topicKeys.Get().(*Topic)
	key.Name = name
	t, _ := i.topics.Get(key)
	key.Name = ""
	topicKeys.Put(key)
	return t
}

// topicKeys pools the Topic values that serve as search keys. Every request looks up topics by name, and should not
// allocate for that.
var topicKeys = sync.Pool{New: func() any { return new(Topic) }}

// TopicByID returns the topic with that id, or nil.
func (i *Image) TopicByID(id kafka.TopicID) *Topic {
	t, _ := i.topicsByID.Get(&Topic{ID: id})
	return t
}

// Topics returns all topics, by name.
func (i *Image) Topics() iter.Seq[*Topic] { return i.topics.Ascend }

// TopicsFrom returns the topics whose names are not below name, by name.
func (i *Image) TopicsFrom(name string) iter.Seq[*Topic] {
	return ascendFrom(i.topics, &Topic{Name: name})
}

// NumTopics is the number of topics.
func (i *Image) NumTopics() int { return i.topics.Len() }

// NumPartitions is the number of partitions of all topics.
func (i *Image) NumPartitions() int { return i.partitions }

// Partition returns a partition by topic id, or nil.
func (i *Image) Partition(id kafka.TopicID, partition int32) *Partition {
	return i.TopicByID(id).Partition(partition)
}

// Broker returns a registered broker, fenced or not, or nil.
func (i *Image) Broker(id int32) *Broker {
	b, _ := i.brokers.Get(&Broker{ID: id})
	return b
}

// Brokers returns all registered brokers, by id.
func (i *Image) Brokers() iter.Seq[*Broker] { return i.brokers.Ascend }

// NumBrokers is the number of registered brokers.
func (i *Image) NumBrokers() int { return i.brokers.Len() }

// Controller returns a registered controller, or nil.
func (i *Image) Controller(id int32) *Controller {
	c, _ := i.controllers.Get(&Controller{ID: id})
	return c
}

// Controllers returns all registered controllers, by id.
func (i *Image) Controllers() iter.Seq[*Controller] { return i.controllers.Ascend }

// Config returns the configs set on one resource, nil when there are none. The cluster-wide default of brokers is the
// broker resource with the empty name. The map must not be changed.
func (i *Image) Config(t kafka.ResourceType, name string) map[string]string {
	m, _ := lookup(i.configs, ConfigResource{t, name})
	return m
}

// ConfigResources returns the names of the resources of one type that have configs, in order.
func (i *Image) ConfigResources(t kafka.ResourceType) iter.Seq[string] {
	return func(yield func(string) bool) {
		for e := range ascendFrom(i.configs, entry[ConfigResource, map[string]string]{key: ConfigResource{Type: t}}) {
			if e.key.Type != t || !yield(e.key.Name) {
				return
			}
		}
	}
}

// Feature returns the finalized level of a feature, 0 when it has none.
func (i *Image) Feature(name string) int16 { return i.features[name] }

// Features returns a copy of the finalized levels that are not 0.
func (i *Image) Features() map[string]int16 { return maps.Clone(i.features) }

// MetadataVersion is the finalized metadata.version, 0 before it is known.
func (i *Image) MetadataVersion() int16 { return i.features[MetadataVersionFeature] }

// NextProducerID is the first producer id that is not part of an allocated block yet.
func (i *Image) NextProducerID() int64 { return i.nextProducerID }

// Quotas returns the client quotas (KIP-546), by entity.
func (i *Image) Quotas() iter.Seq[*Quota] { return i.quotas.Ascend }

// Quota returns the quotas of exactly this entity, nil when there are none.
func (i *Image) Quota(entity []QuotaEntity) *Quota {
	q, _ := i.quotas.Get(&Quota{key: QuotaKey(entity)})
	return q
}

// ACLs returns all access control entries, by id.
func (i *Image) ACLs() iter.Seq[*ACL] { return i.acls.Ascend }

// ACLsNamed returns the access control entries that have exactly this resource name, by id.
func (i *Image) ACLsNamed(resourceName string) iter.Seq[*ACL] {
	return func(yield func(*ACL) bool) {
		for a := range ascendFrom(i.aclsByName, &ACL{ResourceName: resourceName}) {
			if a.ResourceName != resourceName || !yield(a) {
				return
			}
		}
	}
}

// ACL returns an access control entry, or nil.
func (i *Image) ACL(id kafka.UUID) *ACL {
	a, _ := i.acls.Get(&ACL{ID: id})
	return a
}

// ScramCredential returns the credential of a user for a mechanism, or nil.
func (i *Image) ScramCredential(user string, mechanism int8) *ScramCredential {
	c, _ := i.scram.Get(&ScramCredential{User: user, Mechanism: mechanism})
	return c
}

// ScramCredentials returns all SCRAM credentials, by user and mechanism.
func (i *Image) ScramCredentials() iter.Seq[*ScramCredential] { return i.scram.Ascend }

// DelegationToken returns a token by its id, or nil.
func (i *Image) DelegationToken(id string) *DelegationToken {
	t, _ := i.tokens.Get(&DelegationToken{ID: id})
	return t
}

// DelegationTokens returns all delegation tokens, by id.
func (i *Image) DelegationTokens() iter.Seq[*DelegationToken] { return i.tokens.Ascend }

// Topic is one incarnation of a topic, which lasts from its creation to its deletion.
type Topic struct {
	Name       string
	ID         kafka.TopicID
	Partitions []*Partition // the index is the partition; none is nil
	// CreatedMs is when a link created this topic as a copy of a topic in another cluster, in milliseconds since 1970. It is 0 for
	// other topics, and if the time is unknown (topic_incarnation.go).
	CreatedMs int64

	// outOfOrder holds the partitions whose record came before that of a lower partition, because Kafka writes the partitions of a
	// snapshot in hash order. They move to Partitions when all lower ones have arrived, and are invisible until then.
	outOfOrder map[int32]*Partition
}

// NumPartitions is how many partitions a topic has, none if it is nil.
func (t *Topic) NumPartitions() int {
	if t == nil {
		return 0
	}
	return len(t.Partitions)
}

// Partition returns a partition; nil if it does not exist or the topic is nil.
func (t *Topic) Partition(partition int32) *Partition {
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[partition]
}

// Partition is the state of one partition. It takes 96 bytes, because it shares its slices with all partitions that have equal ones.
type Partition struct {
	Replicas    []int32             // assigned brokers, the preferred leader first
	ISR         []int32             // in-sync replicas
	Directories []kafka.DirectoryID // log directory of each replica, as long as Replicas (KIP-858)

	*ReassignmentAndELR // never nil; empty for most partitions

	Leader         int32 // -1: none
	LeaderEpoch    int32
	PartitionEpoch int32     // grows with every change; the compare-and-set of AlterPartition
	RecoveryState  int8      // 0 recovered, 1 recovering from an unclean election (KIP-704)
	Link           LinkState // LinkNone unless a cluster link replicates the partition from another cluster

	copy *LinkCopy // nil if the partition was never linked to another cluster
}

// ReassignmentAndELR is the part of a partition's state that is empty unless a reassignment is in progress or replicas have failed.
// It is a separate struct because it is empty for nearly every partition, so that all those partitions can share one value.
type ReassignmentAndELR struct {
	Removing     []int32 // replicas that leave when the reassignment completes (KIP-455)
	Adding       []int32 // replicas that join when the reassignment completes (KIP-455)
	ELR          []int32 // eligible leader replicas (KIP-966)
	LastKnownELR []int32 // last known leader, when the ISR and ELR are empty (KIP-966)
}

func (u *ReassignmentAndELR) empty() bool {
	return len(u.Removing) == 0 && len(u.Adding) == 0 && len(u.ELR) == 0 && len(u.LastKnownELR) == 0
}

// Directory returns the log directory of a replica; false when the broker holds none.
func (p *Partition) Directory(broker int32) (kafka.DirectoryID, bool) {
	i := slices.Index(p.Replicas, broker)
	if i < 0 || i >= len(p.Directories) {
		return kafka.DirectoryID{}, false
	}
	return p.Directories[i], true
}

// HasReplica reports whether a broker is assigned a replica.
func (p *Partition) HasReplica(broker int32) bool { return slices.Contains(p.Replicas, broker) }

// Endpoint is where a node listens.
type Endpoint struct {
	Name     string // listener name, such as PLAINTEXT
	Host     string
	Port     uint16
	Protocol int16 // 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL
}

// FeatureRange is the range of levels of a feature that a node supports.
type FeatureRange struct{ Min, Max int16 }

// Broker is a registered broker.
type Broker struct {
	ID                   int32
	Epoch                int64 // broker epoch: the offset of its registration
	Incarnation          kafka.UUID
	Endpoints            []Endpoint
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool
	LogDirs              []kafka.DirectoryID // online directories (KIP-858)
	CordonedDirs         []kafka.DirectoryID // directories that take no new replicas (KIP-1066); nil if not reported
	Features             map[string]FeatureRange
	// Stamps say until when each of the broker's log directories is known to have been in use, which reveals a restore from an older
	// copy (DirectoryStamp). A snapshot that an earlier release wrote has none.
	Stamps []DirectoryStamp
	// Distrusted is true from a crash with unclean.shutdown.trust.enable=false until none of the broker's replicas is eligible on the
	// strength of its earlier log. Without it, a new controller would elect a restored replica unchecked (controller/distrusted.go).
	Distrusted bool
	// Crashed is the same mark for any unclean shutdown, after which any second replica suffices as a witness. Release 0.10.0 ignores it,
	// and omits it from its snapshots, so only the active controller may act on it.
	Crashed bool

	migratingZk bool // kept so that a snapshot loses nothing
}

// Endpoint returns the endpoint of a listener, false when the broker has none of that name.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) {
	for _, e := range b.Endpoints {
		if e.Name == listener {
			return e, true
		}
	}
	return Endpoint{}, false
}

// Controller is a registered controller (KIP-919).
type Controller struct {
	ID          int32
	Incarnation kafka.UUID
	Endpoints   []Endpoint
	Features    map[string]FeatureRange

	zkReady bool
}

// ConfigResource names what a configuration belongs to.
type ConfigResource struct {
	Type kafka.ResourceType
	Name string
}

func (r ConfigResource) compare(other ConfigResource) int {
	return cmp.Or(cmp.Compare(r.Type, other.Type), strings.Compare(r.Name, other.Name))
}

// QuotaEntity is one part of the name of a quota's entity, such as user=alice; a nil name is the default.
type QuotaEntity struct {
	Type string // user, client-id, ip
	Name *string
}

// Quota holds the quotas of one entity.
type Quota struct {
	Entity []QuotaEntity // by type
	Values map[string]float64

	key string
}

// ACL is one access control entry.
type ACL struct {
	ID           kafka.UUID
	ResourceType int8
	ResourceName string
	PatternType  int8
	Principal    string
	Host         string
	Operation    int8
	Permission   int8
	// Inactive is true if the ACL needs activation, and its ID does not record that (acl_activation.go).
	Inactive bool
}

func (a *ACL) compareByName(other *ACL) int {
	return cmp.Or(strings.Compare(a.ResourceName, other.ResourceName), bytes.Compare(a.ID[:], other.ID[:]))
}

// ScramCredential is what the cluster keeps of a password (KIP-554, KIP-900).
type ScramCredential struct {
	User       string
	Mechanism  int8 // 1 SCRAM-SHA-256, 2 SCRAM-SHA-512
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int32
	// UserOffset rises when a user is removed and created again, and stays when its password changes. It is an offset of the metadata log
	// from before the user's creation, or 0 for a user from a snapshot. Without it, an idle connection would outlast its user's removal.
	UserOffset int64
}

func (c *ScramCredential) compare(other *ScramCredential) int {
	return cmp.Or(strings.Compare(c.User, other.User), cmp.Compare(c.Mechanism, other.Mechanism))
}

// DelegationToken is a token with which a client authenticates as its owner (KIP-48, KIP-900). Its secret is derived from the id.
type DelegationToken struct {
	ID                  string
	Owner               string // principals as type:name
	Requester           string
	Renewers            []string
	IssueTimestamp      int64
	MaxTimestamp        int64
	ExpirationTimestamp int64
}

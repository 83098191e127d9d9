package group

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Topic is where groups are stored.
const Topic = "__consumer_offsets"

// Options has the dependencies and settings of a Coordinator.
type Options struct {
	NodeID int32
	Config Config
	// Open returns the log of a partition of Topic that this node leads in an epoch.
	Open func(partition, epoch int32) (coordinator.Log, error)
	// Replaced reports that other brokers have taken over, although the image does not show it. It may be nil.
	Replaced func() bool
	// Admit verifies that a producer's transaction is open and contains a partition of Topic, or adds the partition to it when implicit is
	// true (KIP-890). If it is nil, transactions are not verified.
	Admit func(transactionalID string, by coordinator.Producer, partition int32, implicit bool, done func(error))
	// ShareState and EndOffsets are for share groups, which are refused without them.
	ShareState ShareState
	EndOffsets EndOffsets
	// ForgetConfigured deletes the notes of a share group's first configuration from the metadata, and calls done once. It may be nil.
	ForgetConfigured func(group string, done func(error))
	Log              *slog.Logger
	// NewID returns the unique part of a member id. If it is nil, a random UUID is used.
	NewID func() string
	// Now is the clock; nil is time.Now. Go runs a load; nil is a goroutine.
	Now func() time.Time
	Go  func(load func())
}

// Coordinator coordinates the groups whose partitions of Topic this node leads. It is safe for concurrent use. Each request is answered by
// a call of done, on any goroutine and outside of all locks. The error that done gets applies to the whole request.
type Coordinator struct {
	o       Options
	runtime coordinator.Handle
	image   atomic.Pointer[metadata.Image]
	// newTopics is the offset of the newest image that added topics.
	newTopics atomic.Int64
	figures   counters
}

// runtimeOf returns the runtime with its type. [coordinator.Handle] explains why this is no field or method.
func runtimeOf(c *Coordinator) *coordinator.Runtime[*Shard] {
	return c.runtime.(*coordinator.Runtime[*Shard])
}

// New makes a coordinator that leads nothing yet.
func New(o Options) *Coordinator {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.NewID == nil {
		o.NewID = randomID
	}
	c := &Coordinator{o: o, figures: newFigures()}
	c.image.Store(metadata.Empty())
	c.runtime = coordinator.New(coordinator.Options[*Shard]{
		Records: wire.GroupRecords, Open: o.Open, New: func(s coordinator.Shard) *Shard { return newShard(c, s) },
		WriteTimeout: o.Config.OffsetsCommitTimeout, Linger: o.Config.AppendLinger, KeptBytes: c.keptBytes,
		Codec: o.Config.OffsetsCodec, Loaders: o.Config.Loaders, BufferBytes: o.Config.LoadBufferBytes, Log: o.Log, Now: o.Now, Go: o.Go,
	})
	return c
}

// Start begins to watch over sessions, until Close.
func (c *Coordinator) Start() { c.runtime.Start() }

// End ends all shards for good. Waiting requests get NOT_COORDINATOR.
func (c *Coordinator) End() { c.runtime.End() }

// Close is End, and stops what Start began.
func (c *Coordinator) Close() { c.runtime.Close() }

// Tick does what is due at now and returns when it wants to be called again. It is for callers that do not use Start.
func (c *Coordinator) Tick(now time.Time) time.Time { return c.runtime.Tick(now) }

// Publish takes a new image. It loads the partitions of Topic that this node now leads, unloads the others, and deletes the offsets of
// deleted topics (forget.go). The replicas already have the image.
func (c *Coordinator) Publish(image *metadata.Image, delta *metadata.Delta) {
	c.image.Store(image)
	ended := false
	for before, after := range delta.ChangedTopics() {
		if before == nil {
			c.newTopics.Store(image.Offset())
		}
		if name := nameOf(before, after); name == Topic {
			c.runtime.Follow(c.o.NodeID, before, after)
		}
		ended = ended || metadata.EndsIncarnation(before, after)
	}
	if ended {
		runtimeOf(c).All((*Shard).forgetSoon)
	}
}

func nameOf(before, after *metadata.Topic) string {
	if after != nil {
		return after.Name
	}
	return before.Name
}

// randomID is a UUID as Java writes it.
func randomID() string {
	id := kafka.NewUUID()
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// incarnation returns the id and the stamp of a topic, both zero if the topic does not exist.
func (c *Coordinator) incarnation(name string) (id kafka.TopicID, stamp int64) {
	if t := c.image.Load().Topic(name); t != nil {
		return t.ID, t.IncarnationStamp()
	}
	return id, 0
}

// topicID is the id of a topic, zero if the topic does not exist.
func (c *Coordinator) topicID(name string) kafka.TopicID {
	id, _ := c.incarnation(name)
	return id
}

// PartitionOf is the partition of Topic that a group belongs to, given the number of partitions.
func PartitionOf(group string, partitions int) int32 {
	return coordinator.PartitionOf(group, partitions)
}

// partitionOf is the partition of a group as the image has it.
func (c *Coordinator) partitionOf(group string) (int32, error) {
	t := c.image.Load().Topic(Topic)
	if t == nil || len(t.Partitions) == 0 {
		return 0, kafka.NotCoordinator.Errorf("%s does not exist yet", Topic)
	}
	if c.o.Replaced != nil && c.o.Replaced() {
		return 0, kafka.NotCoordinator.Errorf("broker %d is fenced", c.o.NodeID)
	}
	return PartitionOf(group, len(t.Partitions)), nil
}

// run decides a request in the partition of a group. then is called when what was decided is committed.
func run(c *Coordinator, group string, decide func(s *Shard, now time.Time) (res coordinator.Result, then func(error)),
	refuse func(error)) {
	partition, err := c.partitionOf(group)
	if err != nil {
		refuse(kafka.CodeOf(err)) // Kafka's responses have no message here
		return
	}
	runtimeOf(c).Do(partition, func(s *Shard, now time.Time) coordinator.Result {
		res, then := decide(s, now)
		if then != nil {
			res.Then = append(res.Then, then)
		}
		return res
	}, refuse)
}

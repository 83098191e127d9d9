package share

import (
	"iter"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Topic is where the state of share groups is stored.
const Topic = kafka.ShareGroupStateTopic

// Options has the dependencies and settings of a Coordinator.
type Options struct {
	NodeID int32
	Config Config
	// Open returns the log of a partition of Topic that this node leads in an epoch.
	Open func(partition, epoch int32) (coordinator.Log, error)
	// Trim deletes what is stored in such a partition before an offset.
	Trim func(partition, epoch int32, before int64, done func(error))
	Log  *slog.Logger
	// Now is the clock; nil is time.Now. Go runs a load; nil is a goroutine.
	Now func() time.Time
	Go  func(load func())
}

// Coordinator keeps the state of the share partitions whose partitions of Topic this node leads. Requests may come from anywhere at
// any time (Serve).
type Coordinator struct {
	o       Options
	runtime coordinator.Handle
	image   atomic.Pointer[metadata.Image]
	figures counters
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
	c := &Coordinator{o: o}
	c.image.Store(metadata.Empty())
	c.runtime = coordinator.New(coordinator.Options[*Shard]{
		Records: wire.ShareRecords, Open: o.Open, New: func(s coordinator.Shard) *Shard { return newShard(c, s) },
		WriteTimeout: o.Config.WriteTimeout, Linger: o.Config.AppendLinger, KeptBytes: c.keptBytes,
		Codec: o.Config.Codec, Loaders: loaders, BufferBytes: o.Config.LoadBufferBytes, Log: o.Log, Now: o.Now, Go: o.Go,
	})
	return c
}

// loaders is how many partitions are loaded at a time.
const loaders = 2

// Start begins to watch the timers, until Close.
func (c *Coordinator) Start() { c.runtime.Start() }

// End ends all shards, for good, and answers every request that waits with NOT_COORDINATOR.
func (c *Coordinator) End() { c.runtime.End() }

// Close is End, and stops what Start began.
func (c *Coordinator) Close() { c.runtime.Close() }

// Tick does what is due at now and returns when it wants to be called again. It is for callers that do not call Start.
func (c *Coordinator) Tick(now time.Time) time.Time { return c.runtime.Tick(now) }

// Publish takes a new image. It loads the partitions of Topic that this node now leads, unloads the others, and deletes the states of
// deleted topics. The replicas already have the image.
func (c *Coordinator) Publish(image *metadata.Image, delta *metadata.Delta) {
	c.image.Store(image)
	ended := false
	for before, after := range delta.ChangedTopics() {
		if before != nil && before.Name == Topic || after != nil && after.Name == Topic {
			c.runtime.Follow(c.o.NodeID, before, after)
		}
		ended = ended || metadata.EndsIncarnation(before, after)
	}
	if ended {
		runtimeOf(c).All(func(s *Shard, now time.Time) { s.timers.Set(coordinator.Timer{Kind: timerTopics}, now) })
	}
}

// dynamic are the settings of this broker that may change while it runs: those of all brokers, and its own, which prevail.
func (c *Coordinator) dynamic(image *metadata.Image) iter.Seq[map[string]string] {
	return func(yield func(map[string]string) bool) {
		_ = yield(image.Config(kafka.ResourceBroker, "")) && yield(image.Config(kafka.ResourceBroker, strconv.Itoa(int(c.o.NodeID))))
	}
}

// keptBytes is share.coordinator.cached.buffer.max.bytes as it is now.
func (c *Coordinator) keptBytes() int {
	kept := c.o.Config.KeptBytes
	for values := range c.dynamic(c.image.Load()) {
		if value, set := values[keptBytesKey]; set {
			if n, err := config.ParseInt64(value); err == nil {
				kept = int(n)
			}
		}
	}
	return kept
}

// Serve serves one request about some share partitions of a group. done is called once, from any goroutine and outside of all locks,
// with an answer for each of them in their order.
func Serve[Q, A any](c *Coordinator, kind *Kind[Q, A], group string, parts []Part[Q], done func([]Part[A])) {
	responses := make([]Part[A], len(parts))
	t := c.image.Load().Topic(Topic)
	if t == nil || len(t.Partitions) == 0 {
		for i, p := range parts {
			responses[i] = Part[A]{p.Topic, kind.Refuse(kind.Partition(&p.Of), kafka.NotCoordinator.Errorf("%s does not exist yet", Topic))}
		}
		done(responses)
		return
	}
	jobs := divided(kind, group, parts, len(t.Partitions))
	var waits atomic.Int64
	waits.Store(int64(len(jobs)) + 1) // one for the asking itself
	arrived := func() {
		if waits.Add(-1) == 0 {
			done(responses)
		}
	}
	for _, j := range jobs {
		refuse := func(err error) {
			for _, i := range j.indexes {
				responses[i] = Part[A]{parts[i].Topic, kind.Refuse(kind.Partition(&parts[i].Of), err)}
			}
			arrived()
		}
		runtimeOf(c).Do(j.partition, func(s *Shard, now time.Time) coordinator.Result {
			res := coordinator.Result{Split: true}
			for _, i := range j.indexes {
				q := &parts[i].Of
				response, records, err := kind.decide(s, Key{group, parts[i].Topic, kind.Partition(q)}, q, now)
				if err != nil {
					response = kind.Refuse(kind.Partition(q), err)
				}
				responses[i] = Part[A]{parts[i].Topic, response}
				res.Records = append(res.Records, records...)
			}
			if len(res.Records) > 0 {
				s.watch(now)
			}
			res.Then = []func(error){func(err error) {
				if err != nil {
					refuse(err)
					return
				}
				arrived()
			}}
			return res
		}, refuse)
	}
	arrived()
}

// job is what a request asks of one partition of Topic, by the indexes in the request.
type job struct {
	partition int32
	indexes   []int
}

// divided splits a request by the partitions of Topic. A second entry for the same share partition becomes a separate job, since it
// must see the result of the first.
func divided[Q, A any](kind *Kind[Q, A], group string, parts []Part[Q], partitions int) []job {
	if len(parts) == 1 { // as nearly all are
		return []job{{Key{group, parts[0].Topic, kind.Partition(&parts[0].Of)}.In(partitions), []int{0}}}
	}
	var jobs []job
	at, seen := make(map[int32]int), make(map[Key]bool, len(parts))
	for i := range parts {
		k := Key{group, parts[i].Topic, kind.Partition(&parts[i].Of)}
		in := k.In(partitions)
		index, known := at[in]
		if !known || seen[k] {
			index = len(jobs)
			at[in] = index
			jobs = append(jobs, job{partition: in})
		}
		seen[k] = true
		jobs[index].indexes = append(jobs[index].indexes, i)
	}
	return jobs
}

// Unserved is coordinator.Runtime.Unserved.
func (c *Coordinator) Unserved() []coordinator.Unserved { return c.runtime.Unserved() }

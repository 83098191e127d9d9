package sharepartition

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// memoryPersister is a share coordinator in memory.
type memoryPersister struct {
	mu     sync.Mutex
	states map[string]*storedState
	// code is the error for all requests. With block set, responses wait in blocked.
	code     kafka.ErrorCode
	block    bool
	blocked  []func()
	writes   int
	underWay map[string]bool // partitions with a write under way
	errors   []string
}

type storedState struct {
	start, complete int64
	epoch           int32
	records         map[int64]storedRecord
}

func (m *memoryPersister) respond(f func()) {
	if m.block {
		m.blocked = append(m.blocked, f)
		return
	}
	go f()
}

// unblock sends the blocked responses.
func (m *memoryPersister) unblock() {
	m.mu.Lock()
	blocked := m.blocked
	m.blocked, m.block = nil, false
	m.mu.Unlock()
	for _, f := range blocked {
		f()
	}
}

func (m *memoryPersister) state(group string, topic kafka.TopicID, partition int32) *storedState {
	name := fmt.Sprint(group, topic, partition)
	if m.states == nil {
		m.states, m.underWay = map[string]*storedState{}, map[string]bool{}
	}
	if m.states[name] == nil {
		m.states[name] = &storedState{start: -1, epoch: 5, records: map[int64]storedRecord{}}
	}
	return m.states[name]
}

func (m *memoryPersister) Read(r *wire.ReadShareGroupStateRequest, done func(*wire.ReadShareGroupStateResponse)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := &r.Topics[0]
	at := t.Partitions[0].Partition
	s := m.state(r.GroupID, t.TopicID, at)
	response := wire.ReadShareGroupStateResponsePartitions{Partition: at, ErrorCode: m.code, StateEpoch: s.epoch, StartOffset: s.start}
	for o := range int64(10000) {
		if r, found := s.records[o]; found && o >= s.start {
			response.StateBatches = append(response.StateBatches, wire.ReadShareGroupStateResponseStateBatches{FirstOffset: o, LastOffset: o, DeliveryState: int8(r.status), DeliveryCount: r.count})
		}
	}
	m.respond(func() {
		done(&wire.ReadShareGroupStateResponse{Results: []wire.ReadShareGroupStateResponseResults{{TopicID: t.TopicID, Partitions: []wire.ReadShareGroupStateResponsePartitions{response}}}})
	})
}

func (m *memoryPersister) Write(r *wire.WriteShareGroupStateRequest, done func(*wire.WriteShareGroupStateResponse)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := &r.Topics[0]
	p := &t.Partitions[0]
	name := fmt.Sprint(r.GroupID, t.TopicID, p.Partition)
	s := m.state(r.GroupID, t.TopicID, p.Partition)
	if m.underWay[name] {
		m.errors = append(m.errors, "two writes at a time")
	}
	if p.StateEpoch != s.epoch {
		m.errors = append(m.errors, fmt.Sprintf("a write in state epoch %d", p.StateEpoch))
	}
	m.underWay[name] = true
	m.writes++
	if m.code == kafka.None {
		s.start, s.complete = max(s.start, p.StartOffset), int64(p.DeliveryCompleteCount)
		for _, b := range p.StateBatches {
			for o := b.FirstOffset; o <= b.LastOffset; o++ {
				s.records[o] = storedRecord{status(b.DeliveryState), b.DeliveryCount}
			}
		}
	}
	response := wire.WriteShareGroupStateResponsePartitions{Partition: p.Partition, ErrorCode: m.code}
	m.respond(func() {
		m.mu.Lock()
		delete(m.underWay, name)
		m.mu.Unlock()
		done(&wire.WriteShareGroupStateResponse{Results: []wire.WriteShareGroupStateResponseResults{{TopicID: t.TopicID, Partitions: []wire.WriteShareGroupStateResponsePartitions{response}}}})
	})
}

func (m *memoryPersister) set(f func(*memoryPersister)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f(m)
}

var topicT = kafka.TopicID{15: 0x71, 6: 0x40}

func partitionT(p int32) kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: topicT, Partition: p}
}

// node is a broker with topic t, its share partitions, and a share coordinator.
type node struct {
	t         *testing.T
	image     *metadata.Image
	offset    int64
	replicas  *replica.Manager
	shares    *Manager
	persister *memoryPersister
}

type noCluster struct{}

func (noCluster) AlterPartition(context.Context, *wire.AlterPartitionRequest) (*wire.AlterPartitionResponse, error) {
	return nil, kafka.NetworkException
}
func (noCluster) AssignDirectory(kafka.TopicIDPartition, kafka.DirectoryID) {}
func (noCluster) DirFailed(replica.Dir, int, error)                         {}
func (noCluster) SyncStalled(replica.Dir, time.Duration)                    {}
func (noCluster) SyncResumed(replica.Dir, time.Duration)                    {}

// newNode returns a node with the settings "key", "value", … of group g.
func newNode(t *testing.T, partitions int, settings ...string) *node {
	t.Helper()
	fs := vfs.NewMem()
	if err := fs.MkdirAll("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	broker := replica.DefaultBrokerConfig()
	broker.ReserveBytes, broker.ScrubBytesPerSecond = 0, 0
	n := &node{t: t, image: metadata.Empty(), persister: &memoryPersister{}}
	n.replicas = replica.New(replica.Options{
		NodeID: 1, FS: fs, Dirs: []replica.Dir{{Path: "/data", ID: kafka.DirectoryID{15: 9}}}, Cluster: noCluster{}, Broker: broker, Log: slog.New(slog.DiscardHandler),
		TopicConfig: func(*metadata.Image, string) (commitlog.Config, replica.TopicConfig) {
			get := func(key string) string {
				if key == "cleanup.policy" {
					return "delete"
				}
				return ""
			}
			log, err := commitlog.ParseConfig(get)
			if err != nil {
				t.Error(err)
			}
			own, err := replica.ParseTopicConfig(get)
			if err != nil {
				t.Error(err)
			}
			return log, own
		},
	})
	if err := n.replicas.Load(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	n.start()
	n.apply(&wire.FeatureLevelRecord{Name: metadata.ShareVersionFeature, FeatureLevel: 1}, &wire.TopicRecord{Name: "t", TopicID: topicT})
	for p := range partitions {
		n.lead(int32(p), 0, 1)
	}
	n.set(settings...)
	return n
}

func (n *node) start() {
	config, err := ParseConfig(func(string) string { return "" })
	if err != nil {
		n.t.Fatal(err)
	}
	n.shares = NewManager(Options{NodeID: 1, Config: config, Replicas: n.replicas, Persister: n.persister})
}

func (n *node) set(settings ...string) {
	for i := 0; i < len(settings); i += 2 {
		n.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceGroup), ResourceName: "g", Name: settings[i], Value: &settings[i+1]})
	}
}

func (n *node) lead(partition, epoch, leader int32) {
	r := wire.NewPartitionRecord()
	r.PartitionID, r.TopicID, r.Replicas, r.Isr, r.Leader, r.LeaderEpoch, r.PartitionEpoch = partition, topicT, []int32{leader}, []int32{leader}, leader, epoch, epoch
	r.Directories = []kafka.DirectoryID{kafka.UnassignedDirectory}
	n.apply(r)
}

func (n *node) apply(records ...wire.Message) {
	n.t.Helper()
	d := metadata.NewDelta(n.image)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			n.t.Fatal(err)
		}
		n.offset++
	}
	n.image = d.Apply(n.offset, 1, 0)
	n.replicas.Apply(n.image, d)
	n.shares.Publish(n.image, d)
}

func (n *node) close() {
	n.t.Helper()
	n.shares.Close()
	if err := n.replicas.Close(context.Background()); err != nil {
		n.t.Error(err)
	}
	for _, err := range n.persister.errors {
		n.t.Error(err)
	}
}

// append appends a batch with a number of records.
func (n *node) append(partition int32, records int) {
	n.appendWith(partition, records, record.NewBuilderOptions())
}

func (n *node) appendWith(partition int32, records int, o record.BuilderOptions) {
	n.t.Helper()
	b := record.NewBuilder(o)
	for i := range records {
		b.Append(record.Record{Value: []byte(strings.Repeat("x", 1+i%50)), Timestamp: time.Now().UnixMilli()})
	}
	done := make(chan error, 1)
	r := &replica.AppendRequest{Acks: -1, Timeout: time.Minute, Version: 12, Done: func(r *replica.AppendRequest) { done <- r.Entries[0].Err }}
	r.Entries = []replica.AppendEntry{{Topic: "t", Partition: partition, Records: b.Build(nil)}}
	n.replicas.Append(r)
	if err := <-done; err != nil {
		n.t.Error(err)
	}
}

// startFetch starts a fetch from partitions 0 to last for a member of group g.
func (n *node) startFetch(member string, records int, wait time.Duration, last int32) (f *Fetch, done <-chan *Fetch) {
	results := make(chan *Fetch, 1)
	f = &Fetch{Group: "g", Limits: Limits{Member: member, Records: records, BatchSize: records}, MaxWait: wait, MinBytes: 1, MaxBytes: 1 << 20, Done: func(f *Fetch) { results <- f }}
	for p := range last + 1 {
		f.Partitions = append(f.Partitions, FetchPartition{TopicIDPartition: partitionT(p)})
	}
	n.shares.Fetch(f)
	return f, results
}

// result returns the result of a fetch as text. It checks that the records contain the acquired ones, and releases them.
func result(t *testing.T, f *Fetch) string {
	t.Helper()
	var words []string
	for i := range f.Partitions {
		p := &f.Partitions[i]
		if p.Err != nil {
			words = append(words, fmt.Sprintf("%d: %v", p.Partition, kafka.CodeOf(p.Err)))
		}
		for _, a := range p.Acquired {
			words = append(words, fmt.Sprintf("%d: %d-%d*%d", p.Partition, a.FirstOffset, a.LastOffset, a.DeliveryCount))
		}
		if (p.Records != nil) != (len(p.Acquired) > 0) {
			t.Errorf("records %v for %v", p.Records, p.Acquired)
		}
		if p.Records == nil {
			continue
		}
		bytes := make([]byte, p.Records.Len())
		if _, err := p.Records.ReadAt(bytes, 0); err != nil {
			t.Error(err)
		}
		p.Records.Release()
		first, last := int64(-1), int64(-1)
		for len(bytes) > 0 {
			b, rest, err := record.Next(bytes)
			if err != nil {
				t.Fatal(err)
			}
			if first < 0 {
				first = b.BaseOffset()
			}
			last, bytes = b.LastOffset(), rest
		}
		if a := p.Acquired; first > a[0].FirstOffset || last < a[len(a)-1].LastOffset {
			t.Errorf("the records from %d to %d were returned with %v", first, last, a)
		}
	}
	return strings.Join(words, ", ")
}

func (n *node) fetch(member string, records int, wait time.Duration) string {
	n.t.Helper()
	_, done := n.startFetch(member, records, wait, 0)
	return result(n.t, <-done)
}

// acknowledge acknowledges records of a partition, all with the same type.
func (n *node) acknowledge(member string, partition int32, first, last int64, kind int8) kafka.ErrorCode {
	done := make(chan error, 1)
	n.shares.Acknowledge("g", member, partitionT(partition), []Acknowledgement{{first, last, []int8{kind}}}, func(err error) { done <- err })
	return kafka.CodeOf(<-done)
}

func (n *node) join(member string, connection any) *Session {
	n.t.Helper()
	s, partitions, err := n.shares.Open(&SessionRequest{Group: "g", Member: member, Connection: connection, Add: []kafka.TopicIDPartition{partitionT(0)}})
	if err != nil || len(partitions) != 1 {
		n.t.Fatal(partitions, err)
	}
	return s
}

func check[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestFetchAndAcknowledge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1, "share.auto.offset.reset", "earliest")
		defer n.close()
		n.join("a", 1)
		n.append(0, 10)
		n.append(0, 10)
		check(t, "first batch", n.fetch("a", 5, time.Second), "0: 0-9*1")
		check(t, "second batch", n.fetch("b", 5, time.Second), "0: 10-19*1")
		begun := time.Now()
		check(t, "no records", n.fetch("b", 5, time.Second), "")
		check(t, "wait", time.Since(begun), time.Second)
		check(t, "accept records of another member", n.acknowledge("b", 0, 0, 9, ackAccept), kafka.InvalidRecordState)
		check(t, "accept", n.acknowledge("a", 0, 0, 9, ackAccept), kafka.None)
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 10)
		check(t, "release", n.acknowledge("b", 0, 12, 14, ackRelease), kafka.None)
		check(t, "released records", n.fetch("a", 100, time.Second), "0: 12-14*2")

		// The next leader continues with the stored state.
		n.shares.Close()
		n.start()
		n.set("share.auto.offset.reset", "latest")
		n.join("a", 1)
		check(t, "fetch after a restart", n.fetch("a", 100, time.Second), "0: 10-11*1, 0: 12-14*2, 0: 15-19*1")
	})
}

func TestStats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1, "share.auto.offset.reset", "earliest")
		defer n.close()
		n.join("a", 1)
		n.append(0, 20)
		check(t, "records", n.fetch("a", 20, time.Second), "0: 0-19*1")
		check(t, "accept", n.acknowledge("a", 0, 0, 9, ackAccept), kafka.None)
		check(t, "reject a record of another member", n.acknowledge("b", 0, 10, 10, ackReject), kafka.InvalidRecordState)
		check(t, "release", n.acknowledge("a", 0, 12, 14, ackRelease), kafka.None)
		check(t, "released records", n.fetch("a", 100, time.Second), "0: 12-14*2")
		time.Sleep(time.Minute)
		stats := n.shares.Stats()
		check(t, "records acquired once", stats.Acquired[1], 20)
		check(t, "records acquired twice", stats.Acquired[2], 3)
		check(t, "accepted records", stats.Accepted, 10)
		check(t, "released records", stats.Released, 3)
		check(t, "rejected records", stats.Rejected, 0)
		check(t, "loads", stats.Loads, 1)
		check(t, "sessions", fmt.Sprint(stats.Sessions, " with ", stats.Cached), "1 with 1")
		check(t, "partitions", fmt.Sprint(stats.Partitions), fmt.Sprint([]PartitionStats{{"g", topicT, 0, 10, 3, 10, 0}}))
	})
}

func TestWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 2)
		defer n.close()
		n.join("a", 1)
		_, first := n.startFetch("a", 10, time.Hour, 1)
		_, second := n.startFetch("b", 10, time.Hour, 1)
		synctest.Wait()
		n.append(1, 3)
		synctest.Wait()
		check(t, "first fetch", result(t, <-first), "1: 0-2*1")
		check(t, "results of the second fetch", len(second), 0)
		time.Sleep(time.Second)
		n.append(0, 1)
		synctest.Wait()
		check(t, "second fetch", result(t, <-second), "0: 0-0*1")

		// A fetch continues when a lock expires.
		_, first = n.startFetch("c", 10, time.Hour, 1)
		begun := time.Now()
		check(t, "expired lock", result(t, <-first), "1: 0-2*2")
		check(t, "wait", time.Since(begun), 29*time.Second)
		_, first = n.startFetch("c", 10, time.Hour, 1)
		check(t, "the other expired lock", result(t, <-first), "0: 0-0*2")

		// And when a member releases records.
		_, first = n.startFetch("a", 10, time.Hour, 1)
		synctest.Wait()
		check(t, "release", n.acknowledge("c", 1, 0, 0, ackRelease), kafka.None)
		check(t, "released record", result(t, <-first), "1: 0-0*3")

		// A fetch waits for min_bytes.
		f, done := n.startFetch("d", 10, time.Second, 1)
		f.Cancel()
		check(t, "cancelled", result(t, <-done), "")
		results := make(chan *Fetch, 1)
		f = &Fetch{Group: "g", Limits: Limits{Member: "d", Records: 100, BatchSize: 100}, MaxWait: time.Minute, MinBytes: 200, MaxBytes: 1 << 20, Partitions: []FetchPartition{{TopicIDPartition: partitionT(0)}}, Done: func(f *Fetch) { results <- f }}
		n.shares.Fetch(f)
		n.append(0, 1)
		synctest.Wait()
		check(t, "results below min_bytes", len(results), 0)
		n.append(0, 1)
		n.append(0, 1)
		check(t, "records", result(t, <-results), "0: 1-3*1")
	})
}

// If the share coordinator does not respond, acknowledgements fail after ten seconds, and other partitions work.
func TestSlowCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 2)
		defer n.close()
		n.join("a", 1)
		_, done := n.startFetch("a", 10, time.Hour, 1)
		synctest.Wait()
		n.append(0, 4)
		check(t, "records", result(t, <-done), "0: 0-3*1")
		n.persister.set(func(m *memoryPersister) { m.block = true })
		begun := time.Now()
		check(t, "first acknowledgement", n.acknowledge("a", 0, 0, 0, ackAccept), kafka.CoordinatorNotAvailable)
		check(t, "wait", time.Since(begun), writeTimeout)
		check(t, "second acknowledgement", n.acknowledge("a", 0, 0, 1, ackAccept), kafka.CoordinatorNotAvailable)
		check(t, "wait, in total", time.Since(begun), writeTimeout)
		n.append(1, 1)
		check(t, "partition 0", n.fetch("a", 1, 0), "")
		_, done = n.startFetch("a", 10, time.Hour, 1)
		check(t, "partition 1", result(t, <-done), "1: 0-0*1")
		n.persister.unblock()
		synctest.Wait()
		check(t, "after the response", n.acknowledge("a", 0, 0, 3, ackAccept), kafka.None)
		check(t, "stored start offset", n.persister.state("g", topicT, 0).start, 4)

		// Acknowledgements that arrive during a write are written together.
		n.append(0, 10)
		check(t, "records", n.fetch("a", 10, time.Hour), "0: 4-13*1")
		synctest.Wait()
		n.persister.set(func(m *memoryPersister) { m.block, m.writes = true, 0 })
		var codes []kafka.ErrorCode
		var mu sync.Mutex
		for o := int64(4); o < 14; o++ {
			n.shares.Acknowledge("g", "a", partitionT(0), []Acknowledgement{{o, o, []int8{ackAccept}}}, func(err error) {
				mu.Lock()
				defer mu.Unlock()
				codes = append(codes, kafka.CodeOf(err))
			})
		}
		n.persister.unblock()
		synctest.Wait()
		check(t, "writes", n.persister.writes, 2)
		check(t, "errors", fmt.Sprint(codes), fmt.Sprint(make([]kafka.ErrorCode, 10)))
	})
}

// A write that timed out counts as failed, also if its response comes later. What it contained is written again.
func TestALateResponseIsFollowedByAnotherWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1, "share.auto.offset.reset", "earliest")
		defer n.close()
		n.join("a", 1)
		n.append(0, 4)
		check(t, "records", n.fetch("a", 10, time.Hour), "0: 0-3*1")
		synctest.Wait()
		n.persister.set(func(m *memoryPersister) { m.block, m.writes = true, 0 })
		check(t, "acknowledgement", n.acknowledge("a", 0, 0, 0, ackAccept), kafka.CoordinatorNotAvailable)
		n.persister.unblock()
		time.Sleep(2 * retryPause)
		synctest.Wait()
		check(t, "writes", n.persister.writes, 2)
	})
}

func TestLoading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1, "share.auto.offset.reset", "earliest")
		defer n.close()
		n.join("a", 1)
		n.append(0, 1)
		// Retriable errors are not returned to fetches.
		n.persister.set(func(m *memoryPersister) { m.code = kafka.CoordinatorLoadInProgress })
		_, done := n.startFetch("a", 1, time.Hour, 0)
		time.Sleep(3 * time.Second)
		n.persister.set(func(m *memoryPersister) { m.code = kafka.None })
		check(t, "records", result(t, <-done), "0: 0-0*1")
	})
	for code, want := range map[kafka.ErrorCode]string{kafka.FencedLeaderEpoch: "0: NOT_LEADER_OR_FOLLOWER", kafka.InvalidRequest: "0: UNKNOWN_SERVER_ERROR", kafka.UnknownTopicOrPartition: "0: UNKNOWN_TOPIC_OR_PARTITION"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, 1, "share.auto.offset.reset", "earliest")
			defer n.close()
			n.join("a", 1)
			n.append(0, 1)
			n.persister.set(func(m *memoryPersister) { m.code = code })
			check(t, "error", n.fetch("a", 1, time.Hour), want)
			n.persister.set(func(m *memoryPersister) { m.code = kafka.None })
			check(t, "next fetch", n.fetch("a", 1, time.Hour), "0: 0-0*1")
		})
	}
}

// TestReset checks where a group without a stored state starts.
func TestReset(t *testing.T) {
	for value, want := range map[string]string{"latest": "0: 3-3*1", "earliest": "0: 0-0*1", "by_duration:PT1H30M": "0: 2-2*1", "by_duration:P1DT0.5S": "0: 0-0*1", "by_duration:PT1S": "0: 3-3*1"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, 1, "share.auto.offset.reset", value)
			defer n.close()
			n.join("a", 1)
			for range 3 {
				n.append(0, 1)
				time.Sleep(time.Hour)
			}
			_, done := n.startFetch("a", 1, time.Hour, 0)
			synctest.Wait()
			n.append(0, 1)
			check(t, value, result(t, <-done), want)
		})
	}
}

func TestSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 3)
		defer n.close()
		open := func(epoch int32, add, forget []int32) string {
			r := &SessionRequest{Group: "g", Member: "a", Epoch: epoch, Connection: 1}
			for _, p := range add {
				r.Add = append(r.Add, partitionT(p))
			}
			for _, p := range forget {
				r.Forget = append(r.Forget, partitionT(p))
			}
			s, partitions, err := n.shares.Open(r)
			if err != nil {
				return kafka.CodeOf(err).String()
			}
			var order []int32
			for _, p := range partitions {
				order = append(order, p.Partition)
			}
			if len(partitions) > 0 && !s.Respond(epoch, partitions[:1:1]) {
				t.Error("the session rejects the response")
			}
			return fmt.Sprint(order)
		}
		check(t, "no session", open(1, nil, nil), "SHARE_SESSION_NOT_FOUND")
		check(t, "close an unknown session", open(FinalEpoch, nil, nil), "SHARE_SESSION_NOT_FOUND")
		check(t, "open", open(0, []int32{0, 1, 1}, nil), "[0 1]")
		check(t, "a partition with records moves to the end", open(1, nil, nil), "[1 0]")
		check(t, "the same epoch", open(1, nil, nil), "INVALID_SHARE_SESSION_EPOCH")
		check(t, "add and forget", open(2, []int32{2}, []int32{1}), "[0 2]")
		_, err := n.shares.Continue("g", "a", 0)
		check(t, "acknowledgement with the initial epoch", kafka.CodeOf(err), kafka.InvalidShareSessionEpoch)
		_, err = n.shares.Continue("g", "a", 3)
		check(t, "acknowledgement", kafka.CodeOf(err), kafka.None)
		check(t, "next fetch", open(4, nil, nil), "[2 0]")
		check(t, "close", open(FinalEpoch, nil, nil), "[]")
		_, _, err = n.shares.Open(&SessionRequest{Group: "g", Member: "b", Acknowledges: true})
		check(t, "acknowledgements in the first request", kafka.CodeOf(err), kafka.InvalidRequest)
		n.shares.o.Config.Sessions = 1
		_, _, err = n.shares.Open(&SessionRequest{Group: "g", Member: "b"})
		check(t, "session limit", kafka.CodeOf(err), kafka.ShareSessionLimitReached)
		check(t, "open a new session for the same member", open(0, []int32{0}, nil), "[0]")
	})
}

// The records of a member are released when its connection is closed. A group without sessions is dropped when its state is stored.
func TestDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1, "share.auto.offset.reset", "earliest")
		defer n.close()
		n.join("a", "connection 1")
		n.join("b", "connection 2")
		n.append(0, 4)
		n.append(0, 4)
		check(t, "fetch during the read of the state", n.fetch("a", 4, 0), "")
		check(t, "fetch of a", n.fetch("a", 4, time.Second), "0: 0-3*1")
		_, done := n.startFetch("b", 8, time.Hour, 0)
		check(t, "fetch of b", result(t, <-done), "0: 4-7*1")
		n.join("a", "connection 3")
		n.shares.Disconnected("connection 1") // the member has another session since
		check(t, "accept", n.acknowledge("a", 0, 0, 0, ackAccept), kafka.None)
		n.shares.Disconnected("connection 3")
		check(t, "released records", n.fetch("b", 8, time.Second), "0: 1-3*2")
		check(t, "groups", len(n.shares.groups), 1)
		n.shares.Disconnected("connection 2")
		synctest.Wait()
		check(t, "groups, topics, sessions", fmt.Sprint(len(n.shares.groups), len(n.shares.topics), len(n.shares.sessions)), "0 0 0")
		n.join("a", 1)
		check(t, "stored state", n.fetch("a", 100, time.Second), "0: 1-3*3, 0: 4-7*2")
	})
}

func TestLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1)
		defer n.close()
		n.join("a", 1)
		_, done := n.startFetch("a", 1, time.Hour, 0)
		synctest.Wait()
		n.append(0, 1)
		check(t, "records", result(t, <-done), "0: 0-0*1")
		n.lead(0, 1, 1)
		check(t, "accept in another epoch of the same leader", n.acknowledge("a", 0, 0, 0, ackAccept), kafka.None)
		_, done = n.startFetch("a", 1, time.Hour, 0)
		synctest.Wait()
		n.lead(0, 2, 2)
		check(t, "another leader", result(t, <-done), "0: NOT_LEADER_OR_FOLLOWER")
		check(t, "acknowledgement", n.acknowledge("a", 0, 0, 0, ackAccept), kafka.UnknownTopicOrPartition)
		check(t, "next fetch", n.fetch("a", 1, time.Hour), "0: NOT_LEADER_OR_FOLLOWER")
		n.lead(0, 3, 1)
		_, done = n.startFetch("a", 1, time.Hour, 0)
		synctest.Wait()
		n.apply(&wire.RemoveTopicRecord{TopicID: topicT})
		check(t, "topic deleted", result(t, <-done), "0: UNKNOWN_TOPIC_OR_PARTITION")
		check(t, "topics", len(n.shares.topics), 0)
	})
}

func TestCommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1, "share.isolation.level", "read_committed")
		defer n.close()
		n.join("a", 1)
		_, done := n.startFetch("a", 100, time.Hour, 0)
		synctest.Wait()
		transactional := func(sequence int32) {
			o := record.NewBuilderOptions()
			o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = 7, 0, sequence, true
			n.appendWith(0, 2, o)
		}
		end := func(commit bool) {
			done := make(chan error, 1)
			n.replicas.WriteMarker(record.Marker{ProducerID: 7, Commit: commit}, 1, []kafka.TopicPartition{{Topic: "t"}}, time.Minute, func(errs []error) { done <- errs[0] })
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		transactional(0)
		n.append(0, 1)
		synctest.Wait()
		check(t, "results during the transaction", len(done), 0)
		end(false)
		check(t, "after the abort", result(t, <-done), "0: 2-3*1") // offset 3 is the marker, which the client skips
		transactional(2)
		end(true)
		check(t, "after the commit", n.fetch("a", 100, time.Hour), "0: 4-6*1")
	})
}

// TestManyMembers runs members that fetch, acknowledge, fail and disconnect concurrently. Each record must be accepted exactly once.
func TestManyMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, members, batches = 3, 8, 60
		n := newNode(t, partitions, "share.auto.offset.reset", "earliest", "share.delivery.count.limit", "10")
		defer n.close()
		var mu sync.Mutex
		accepted, left := map[string]int{}, 0
		var work sync.WaitGroup
		for p := range int32(partitions) {
			work.Go(func() {
				for i := range batches {
					n.append(p, 1+i%7)
					time.Sleep(10 * time.Millisecond)
				}
			})
			for i := range batches {
				left += 1 + i%7
			}
		}
		for m := range members {
			work.Go(func() {
				dice := rand.New(rand.NewPCG(uint64(m), 2))
				name := fmt.Sprint("member ", m)
				n.join(name, m)
				for {
					mu.Lock()
					done := left <= 0
					mu.Unlock()
					if done {
						return
					}
					_, results := n.startFetch(name, 1+dice.IntN(20), 500*time.Millisecond, partitions-1)
					f := <-results
					result(t, f)
				fetched:
					for _, p := range f.Partitions {
						for _, a := range p.Acquired {
							kind := ackAccept
							switch dice.IntN(30) {
							case 0:
								kind = ackRelease
							case 1:
								continue // the lock expires
							case 2:
								n.shares.Disconnected(m)
								n.join(name, m)
								// The member has lost all its records. If another member accepts them, an acknowledgement of this one
								// lies before the start offset and gets no error, as in Kafka.
								break fetched
							}
							if code := n.acknowledge(name, p.Partition, a.FirstOffset, a.LastOffset, kind); code != kafka.None && code != kafka.InvalidRecordState {
								t.Errorf("%v: %v", a, code)
							} else if code == kafka.None && kind == ackAccept {
								mu.Lock()
								for o := a.FirstOffset; o <= a.LastOffset; o++ {
									accepted[fmt.Sprint(p.Partition, "/", o)]++
									left--
								}
								mu.Unlock()
							}
						}
					}
				}
			})
		}
		work.Wait()
		for at, times := range accepted {
			if times != 1 {
				t.Errorf("%s was accepted %d times", at, times)
			}
		}
		if want := batches / 7 * 28; len(accepted) < partitions*want {
			t.Errorf("%d records", len(accepted))
		}
		for m := range members {
			n.shares.Disconnected(m)
		}
		synctest.Wait()
		check(t, "groups", len(n.shares.groups), 0)
	})
}

package replica

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// bridge is Sources for a source of one node.
type bridge struct {
	mu   sync.Mutex
	node *node
	away bool
	// old makes it a Kafka without topic ids that lets no consumer ask for the end of an epoch.
	old bool
	// change edits the answers to fetches.
	change   func(entry *wire.FetchRequest, got *wire.FetchResponse)
	requests map[string]int
	// fetched counts the partitions that fetches have named.
	fetched int
}

func (b *bridge) set(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

// reach counts a request.
func (b *bridge) reach(name string) (n *node, old bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.requests == nil {
		b.requests = map[string]int{}
	}
	if b.requests[name]++; b.away || b.node == nil {
		return nil, false, kafka.NetworkException
	}
	return b.node, b.old, nil
}

func (b *bridge) Metadata(_ context.Context, _ string, topics []string) (*wire.MetadataResponse, error) {
	n, old, err := b.reach("Metadata")
	if err != nil {
		return nil, err
	}
	response := wire.NewMetadataResponse()
	for _, name := range topics {
		said := wire.MetadataResponseTopics{Name: &name, ErrorCode: kafka.UnknownTopicOrPartition}
		if t := n.m.image.Load().Topic(name); t != nil {
			if said.ErrorCode = kafka.None; !old {
				said.TopicID = t.ID
			}
			for i, p := range t.Partitions {
				said.Partitions = append(said.Partitions, wire.MetadataResponsePartitions{PartitionIndex: int32(i), LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch})
			}
		}
		response.Topics = append(response.Topics, said)
	}
	return response, nil
}

func (b *bridge) Call(ctx context.Context, _ string, _ int32, _ int, request wire.Message) (wire.Message, error) {
	n, old, err := b.reach(request.Info().Name)
	if err != nil {
		return nil, err
	}
	switch r := request.(type) {
	case *wire.ListOffsetsRequest:
		response := wire.NewListOffsetsResponse()
		for _, t := range r.Topics {
			said := wire.ListOffsetsResponseTopics{Name: t.Name}
			for _, p := range t.Partitions {
				at, err := n.m.ListOffsets(OffsetQuery{Topic: t.Name, Partition: p.PartitionIndex, CurrentLeaderEpoch: p.CurrentLeaderEpoch, Timestamp: p.Timestamp, ReplicaID: r.ReplicaID})
				said.Partitions = append(said.Partitions, wire.ListOffsetsResponsePartitions{PartitionIndex: p.PartitionIndex, ErrorCode: kafka.CodeOf(err), Offset: at.Offset})
			}
			response.Topics = append(response.Topics, said)
		}
		return response, nil
	case *wire.OffsetForLeaderEpochRequest:
		response := wire.NewOffsetForLeaderEpochResponse()
		for _, t := range r.Topics {
			said := wire.OffsetForLeaderEpochResponseTopics{Topic: t.Topic}
			for _, p := range t.Partitions {
				end, err := n.m.OffsetForLeaderEpoch(t.Topic, p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch)
				if old {
					err = kafka.ClusterAuthorizationFailed
				}
				said.Partitions = append(said.Partitions, wire.OffsetForLeaderEpochResponsePartitions{Partition: p.Partition, ErrorCode: kafka.CodeOf(err), LeaderEpoch: end.Epoch, EndOffset: end.Offset})
			}
			response.Topics = append(response.Topics, said)
		}
		return response, nil
	}
	return b.fetch(ctx, n, old, request.(*wire.FetchRequest))
}

func (b *bridge) Borrow(ctx context.Context, link string, node int32, lane int, request wire.Message) (wire.Message, func(), error) {
	response, err := b.Call(ctx, link, node, lane, request)
	if err != nil {
		return nil, nil, err
	}
	return response, wipe(response.(*wire.FetchResponse)), nil
}

func (b *bridge) fetch(ctx context.Context, n *node, old bool, r *wire.FetchRequest) (*wire.FetchResponse, error) {
	if r.ReplicaID != -1 || r.ReplicaState.ReplicaID != -1 || r.IsolationLevel != 0 {
		n.t.Errorf("a link fetches as replica %d, with isolation level %d", r.ReplicaID, r.IsolationLevel)
	}
	for i := range r.Topics {
		if b.set(func() { b.fetched += len(r.Topics[i].Partitions) }); old {
			r.Topics[i].TopicID = n.m.image.Load().Topic(r.Topics[i].Topic).ID
		}
	}
	response := n.serve(ctx, r)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.away || b.node != n || ctx.Err() != nil { // while it was parked
		return nil, kafka.NetworkException
	}
	for i := range response.Responses {
		if t := &response.Responses[i]; old {
			t.Topic, t.TopicID = n.m.TopicNameByID(t.TopicID), kafka.TopicID{}
		}
	}
	if b.change != nil {
		b.change(r, response)
	}
	return response, nil
}

// linkRecords are the controller's answer to a request of a linked leader.
func linkRecords(id kafka.TopicID, now *metadata.Partition, entry *wire.AlterPartitionRequestPartitions) wire.Message {
	r := now.Record(id, entry.PartitionIndex)
	switch r.PartitionEpoch++; {
	case entry.LinkRestart:
		r.LeaderEpoch++
		restartCopy(&r)
	case entry.LinkStale:
		r.LinkStale = true
	case entry.LinkCompleteMs > 0 && !entry.LinkOpen:
		r.LinkCompleteMs, r.LinkCompleteEnd = entry.LinkCompleteMs, entry.LinkCompleteEnd
	case entry.LinkRaise > 0:
		r.LeaderEpoch = (entry.LinkRaise + 63) / 64 * 64
	case now.Link == metadata.LinkBecomingWritable:
		r.Link = int8(metadata.LinkNone)
	case now.Link == metadata.LinkBecomingReadOnly:
		r.Link, r.LeaderEpoch = int8(metadata.LinkCopying), r.LeaderEpoch+1
	default:
		r.Link = int8(metadata.LinkCopying)
	}
	return &r
}

// restartCopy begins a new generation.
func restartCopy(r *wire.PartitionRecord) {
	r.Link = int8(metadata.LinkRestarting)
	metadata.LinkCopy{Generation: r.LinkGeneration + 1, CompleteMs: time.Now().UnixMilli()}.WriteToRecord(r)
}

// site is a cluster with partition 0 of topic t, which may copy it from another site.
type site struct {
	*clique
	from   *bridge
	change func(*Options)
}

// inBubble runs a test with a fake clock.
func inBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func siteOf(t *testing.T, nodes int32) *site {
	s := &site{from: &bridge{}}
	s.change = func(o *Options) {
		o.Sources = s.from
		o.LinkRate = func(image *metadata.Image, link string) int64 {
			rate, _ := strconv.ParseInt(image.Link(link)[kafka.LinkRate], 10, 64)
			return rate
		}
	}
	s.clique = cliqueOf(t, nodes, s.change)
	t.Cleanup(func() {
		s.close()
		time.Sleep(time.Second) // for fetches that were given up
	})
	return s
}

// sourceSite has one node, which leads t in epoch 0.
func sourceSite(t *testing.T, settings ...string) *site {
	s := siteOf(t, 1)
	s.apply(topicRecords("t", idT, 1, settings...)...)
	return s
}

// copySite starts a site whose nodes all have a copy of t. Node 1 leads.
func copySite(source *site, nodes int32, settings ...string) *site {
	s := siteOf(source.t, nodes)
	s.from.node = source.nodes[1]
	r := partitionRecord(idT, 0, 0, s.ids()...)
	r.Link = int8(metadata.LinkCopying)
	s.apply(append(topicRecords("t", idT, 0, append(settings, kafka.TopicLink, "eu")...), r)...)
	return s
}

func (s *site) partition() *metadata.Partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nodes[1].image.Topic("t").Partition(0)
}

func (s *site) leader() *node { return s.nodes[s.partition().Leader] }

func (n *node) replica() *Partition {
	p, err := n.m.find("t", kafka.TopicID{}, 0)
	if err != nil {
		n.t.Fatal(err)
	}
	return p
}

// setting is the record that sets a setting of t, or deletes it if value is "".
func setting(key, value string) wire.Message {
	r := &wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: key}
	if value != "" {
		r.Value = &value
	}
	return r
}

// alterState changes the partition in a new leader epoch.
func (s *site) alterState(change func(*wire.PartitionRecord), more ...wire.Message) {
	synctest.Wait() // for changes that the leader has asked for
	r := s.partition().Record(idT, 0)
	r.LeaderEpoch++
	r.PartitionEpoch++
	change(&r)
	s.apply(append(more, &r)...)
}

func (s *site) elect(leader int32) { s.alterState(func(r *wire.PartitionRecord) { r.Leader = leader }) }

func (s *site) linkTo(source *site) {
	s.from.set(func() { s.from.node = source.leader() })
	s.alterState(func(r *wire.PartitionRecord) { r.Link = int8(metadata.LinkBecomingReadOnly) }, setting(kafka.TopicLink, "us"))
}

func (s *site) beginPromotion() {
	s.alterState(func(r *wire.PartitionRecord) {
		r.Link, r.LeaderEpoch = int8(metadata.LinkBecomingWritable), (r.LeaderEpoch>>20+1)<<20+7
	}, setting(kafka.TopicLink, ""), setting(kafka.TopicLinkOpening, "source-id"))
}

func (s *site) promote() {
	s.t.Helper()
	s.beginPromotion()
	s.awaitState(metadata.LinkNone)
}

func (s *site) awaitState(state metadata.LinkState) {
	s.t.Helper()
	await(s.t, fmt.Sprint("link state ", state), func() bool { return s.partition().Link == state })
}

// await is until for a bubble, where time costs the timers of all nodes.
func await(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for range 2000 {
		if synctest.Wait(); ok() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("never: %s", what)
}

// crash cuts a node's power, and starts it again.
func (s *site) crash(id int32) *node {
	return s.start(id, s.powerOff(id), s.change)
}

// powerOff returns what is left on the node's disk.
func (s *site) powerOff(id int32) *vfs.Mem {
	old := s.nodes[id]
	disk := old.fs.(*vfs.Mem).CrashClone(vfs.CrashOptions{})
	s.mu.Lock()
	delete(s.nodes, id)
	s.mu.Unlock()
	old.close()
	return disk
}

func (s *site) status() LinkStatus {
	for _, r := range s.leader().m.DescribeLogDirs(nil)[0].Replicas {
		if r.Link != nil {
			return *r.Link
		}
	}
	return LinkStatus{Status: linklead.Status{Stop: linklead.Stop{Cause: -1}}}
}

func (s *site) awaitStop(why linklead.StopCause) LinkStatus {
	s.t.Helper()
	await(s.t, fmt.Sprint("the state ", why), func() bool { return s.status().Cause == why })
	return s.status()
}

// awaitCopyOf waits until every replica has the bytes that the source's leader has, and shows them to consumers.
func (s *site) awaitCopyOf(source *site) {
	s.t.Helper()
	defer func() {
		if s.t.Failed() {
			s.t.Logf("%+v\n%s", s.status(), s.leader().logs)
		}
	}()
	want, theirs := source.leader().bytes(), source.leader().replica().log
	await(s.t, "the same bytes", func() bool {
		for _, n := range s.nodes {
			p, err := n.m.find("t", kafka.TopicID{}, 0)
			if err != nil || p.highWatermark.Load() != theirs.EndOffset() || p.log.StartOffset() != theirs.StartOffset() ||
				!bytes.Equal(n.bytes(), want) {
				return false
			}
		}
		return s.status().Cause == linklead.Running
	})
}

// bytes returns all batches of the replica.
func (n *node) bytes() (all []byte) {
	log := n.replica().log
	for offset := log.StartOffset(); ; {
		s, err := log.Read(offset, 1<<20, log.EndOffset(), true)
		if err != nil {
			n.t.Fatal(err)
		}
		if s.Range == nil {
			return all
		}
		b := make([]byte, s.Range.Len())
		s.Range.ReadAt(b, 0)
		s.Range.Release()
		all, offset = append(all, b...), s.NextOffset
	}
}

// write appends one batch for each value.
func (s *site) write(values ...string) {
	s.t.Helper()
	for _, v := range values {
		check(s.t, "append", s.leader().append("t", 0, -1, v).Err, nil)
	}
}

// send appends a batch of a producer, and returns the answer.
func (s *site) send(producer int64, sequence int32, transactional bool) AppendEntry {
	o := record.NewBuilderOptions()
	o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional = producer, 0, sequence, transactional
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("v")})
	return <-s.leader().appendAsync("t", 0, -1, b.Build(nil))
}

func (s *site) endTransaction(producer int64, commit bool) error {
	done := make(chan error, 1)
	s.leader().m.WriteMarker(record.Marker{ProducerID: producer, Commit: commit}, 1, []kafka.TopicPartition{{Topic: "t"}}, time.Minute, func(errs []error) { done <- errs[0] })
	return <-done
}

func (s *site) deleteRecords(before int64) error {
	done := make(chan error, 1)
	s.leader().m.DeleteRecords("t", 0, before, time.Minute, func(_ int64, err error) { done <- err })
	return <-done
}

// plant puts a batch with one record and a key at an offset of the leader's log, as compaction may have left it.
func (s *site) plant(offset int64) {
	p := s.leader().replica()
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = offset, p.currentRole().epoch
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: fmt.Append(nil, offset), Value: []byte("v")})
	s.plantBytes(b.Build(nil))
}

func (s *site) plantBytes(batches []byte) {
	s.t.Helper()
	p := s.leader().replica()
	_, err := p.log.AppendFollower(batches, time.Now())
	check(s.t, "plant", err, nil)
	p.disk.QueueSync()
	p.dir.StartSync()
	synctest.Wait()
}

// lose has a site of one node lose the records from an offset on, as in an unclean election.
func (s *site) lose(from int64) {
	p := s.leader().replica()
	err := p.truncateLog(p.log.LinkWriter(p.currentRole().epoch), from, func() { p.highWatermark.Store(from) })
	check(s.t, "truncate", err, nil)
	s.elect(1)
}

// whole fails the test unless every replica is usable, and its files pass a check.
func (s *site) whole() {
	s.t.Helper()
	for id, n := range s.nodes {
		p := n.replica()
		if p.isCorrupt() {
			s.t.Fatalf("the log of node %d is damaged:\n%s", id, n.logs)
		}
		n.writeHeld()
		if r := commitlog.Check(n.fs, p.log.Dir(), commitlog.CheckOptions{Deep: true}); r.Err != nil || hasDamage(r.Findings) {
			s.t.Errorf("node %d: %v %v", id, r.Err, r.Findings)
		}
	}
}

func hasDamage(all []commitlog.Finding) bool {
	for _, f := range all {
		if f.Severity == commitlog.SeverityDamaged {
			return true
		}
	}
	return false
}

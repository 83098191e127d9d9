package streams

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
)

// committer commits the work of a worker. end reports whether it has committed. If it has not, and returns no error, the worker
// resumes from the last commit.
type committer interface {
	begin() error
	end(ctx context.Context, ok bool, offsets []taken) (bool, error)
}

// taken is the offset up to which a worker has processed a partition, ready to be committed.
type taken struct {
	topic     string
	id        [16]byte
	partition int32
	offset    int64
	metadata  string
}

// offsets returns the offsets of the inputs that have advanced since the last commit.
func (w *worker) offsets() (all []taken) {
	for _, t := range w.tasks {
		for _, in := range t.inputs {
			if !in.uncommitted() {
				continue
			}
			c := checkpoint{offset: in.position(), time: in.time, clock: in.clock, stores: w.shapes[in.topic], outputs: w.outputs}
			if in.order != nil {
				in.order.prune(c.offset)
				c.cuts = in.order.cuts
			}
			all = append(all, taken{in.topic, w.topicIDs[in.topic], in.partition, c.offset, c.metadata()})
		}
	}
	return all
}

// transactions is the committer for ExactlyOnce.
type transactions struct{ *kgo.GroupTransactSession }

func (t transactions) begin() error { return t.Begin() }

// end commits the offsets of the processed records. The session's own offsets are those of the fetched records, some of which may not be
// processed yet.
func (t transactions) end(ctx context.Context, ok bool, offsets []taken) (bool, error) {
	ok = ok && (len(offsets) > 0 || isMember(ctx, t.Client()))
	ctx = kgo.PreTxnCommitFnContext(ctx, func(r *kmsg.TxnOffsetCommitRequest) error {
		topics := map[string]int{}
		r.Topics = nil
		for _, o := range offsets {
			at, known := topics[o.topic]
			if !known {
				topic := kmsg.NewTxnOffsetCommitRequestTopic()
				topic.Topic, topic.TopicID = o.topic, o.id
				at, topics[o.topic] = len(r.Topics), len(r.Topics)
				r.Topics = append(r.Topics, topic)
			}
			p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, p.Metadata = o.partition, o.offset, &o.metadata
			r.Topics[at].Partitions = append(r.Topics[at].Partitions, p)
		}
		return nil
	})
	// End waits for a heartbeat. A member that the group has dropped sends none until rebalances are allowed again.
	stuck := time.AfterFunc(500*time.Millisecond, t.AllowRebalance)
	defer stuck.Stop()
	return t.End(ctx, kgo.TransactionEndTry(ok))
}

// isMember reports whether the worker still has its tasks. The group refuses the offsets of a former member, but never sees a transaction
// with only the writes of timers or of an opening. These are in the changelogs by now, so a later owner waits for the transaction's end.
func isMember(ctx context.Context, client *kgo.Client) bool {
	beat := kmsg.NewPtrHeartbeatRequest()
	beat.Group, _ = client.OptValue(kgo.ConsumerGroup).(string)
	beat.MemberID, beat.Generation = client.GroupMetadata()
	answer, err := beat.RequestWith(ctx, client)
	return err == nil && answer.ErrorCode == 0
}

// plainly commits offsets after the results are written, without a transaction.
type plainly struct{ client *kgo.Client }

func (p plainly) begin() error { return nil }

func (p plainly) end(ctx context.Context, ok bool, offsets []taken) (bool, error) {
	if !ok || len(offsets) == 0 {
		return ok, nil
	}
	commit, metadata := map[string]map[int32]kgo.EpochOffset{}, map[string]map[int32]string{}
	for _, o := range offsets {
		if commit[o.topic] == nil {
			commit[o.topic], metadata[o.topic] = map[int32]kgo.EpochOffset{}, map[int32]string{}
		}
		commit[o.topic][o.partition], metadata[o.topic][o.partition] = kgo.EpochOffset{Epoch: -1, Offset: o.offset}, o.metadata
	}
	ctx = kgo.PreCommitFnContext(ctx, func(r *kmsg.OffsetCommitRequest) error {
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				text := metadata[r.Topics[i].Topic][r.Topics[i].Partitions[j].Partition]
				r.Topics[i].Partitions[j].Metadata = &text
			}
		}
		return nil
	})
	var failure error
	p.client.CommitOffsetsSync(ctx, commit, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, r *kmsg.OffsetCommitResponse, err error) {
		if failure = err; err != nil {
			return
		}
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				failure = errors.Join(failure, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	})
	return failure == nil, failure
}

// join makes the client that is the worker's member of the group and its producer.
func (w *worker) join() (err error) {
	var topics []string
	for topic := range w.sources {
		topics = append(topics, topic)
	}
	each := func(mark bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if mark {
				w.become(restoringTasks)
			} else {
				w.become(joining)
			}
			for topic, list := range partitions {
				if w.sources[topic] == nil {
					continue
				}
				for _, p := range list {
					id := taskID{w.sources[topic].group, p}
					if !mark {
						delete(w.assigned, id)
						w.lost[id] = true
					} else if !slices.Contains(w.assigned[id], topic) {
						w.assigned[id] = append(w.assigned[id], topic)
					}
				}
			}
			if mark || len(partitions) > 0 {
				w.config.log().Info("streams: the task assignment has changed", "application", w.config.ApplicationID, "thread", w.number,
					"tasks", slices.SortedFunc(maps.Keys(w.assigned), taskID.compare))
			}
		}
	}
	w.batches.Large = &w.app.large
	w.batches.MaxBytes = w.largestBatch
	defaults := []kgo.Opt{kgo.SessionTimeout(6 * time.Second), kgo.HeartbeatInterval(time.Second), kgo.TransactionTimeout(10 * time.Second)}
	if len(w.watermarks) > 0 {
		defaults = append(defaults, kgo.FetchMaxPartitionBytes(firstFetchBytes))
	}
	options := append(defaults, w.options...)
	options = append(options, kgo.ConsumerGroup(w.config.ApplicationID), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), // see startTimestamp
		kgo.Balancers(balancer{w}), kgo.BlockRebalanceOnPoll(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(max(w.config.Commit, 100*time.Millisecond)),
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(w.partitioner)), kgo.ProducerBatchMaxBytesFn(w.batches.Size),
		kgo.OnPartitionsAssigned(each(true)), kgo.OnPartitionsRevoked(each(false)), kgo.OnPartitionsLost(each(false)))
	if id, _ := w.instance.client.OptValue(kgo.InstanceID).(string); id != "" && w.number > 0 { // each thread is a member of its own
		options = append(options, kgo.InstanceID(fmt.Sprintf("%s-thread-%d", id, w.number)))
	}
	if w.recycles = mayRecycle(w.instance.client); w.recycles {
		options = append(options, kgo.WithPools(new(batchPool)))
	}
	w.reader, err = live.NewReader(live.ReaderConfig{Mode: live.Staying, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		options := append(options, more...)
		if w.config.Guarantee == AtLeastOnce {
			client, err := serially(transport.NewClient, append(options, kgo.DisableAutoCommit())...)
			w.client, w.commits = client, plainly{client}
			return client, err
		}
		options = append(options, kgo.TransactionalID(w.writer()))
		session, err := serially(transport.NewGroupTransactSession, options...)
		if err != nil {
			return nil, err
		}
		w.client, w.commits = session.Client(), transactions{session}
		return w.client, nil
	}})
	if err == nil && w.client.OptValue(kgo.FetchMaxPartitionBytes) == firstFetchBytes {
		w.fetchBytes = minFetchBytes
	}
	return err
}

// writer is the transactional id; none if there are no transactions.
func (w *worker) writer() string {
	if w.config.Guarantee == AtLeastOnce {
		return ""
	}
	return fmt.Sprintf("%s-%s-%d", w.config.ApplicationID, w.process, w.number)
}

// purge deletes what was consumed from repartition topics, which have no retention. After a failure the next purge deletes them.
func (w *worker) purge(ctx context.Context) {
	offsets := kadm.Offsets{}
	for topic, partitions := range w.done {
		for p, next := range partitions {
			offsets.Add(kadm.Offset{Topic: topic, Partition: p, At: next})
		}
	}
	if len(offsets) > 0 {
		w.admin.DeleteRecords(ctx, offsets)
	}
}

// revokeAll gives up the tasks of a worker that joins its group. A session of kgo reports only the first revocation after the end of a
// transaction, so a worker without a turn between two rebalances would keep tasks whose state another member changes.
func (w *worker) revokeAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id := range w.assigned {
		w.lost[id] = true
	}
	clear(w.assigned)
	w.become(joining)
}

// wishes returns the worker's metadata for the leader of the group.
func (w *worker) wishes() wishes {
	w.mu.Lock()
	var active []taskID
	for id := range w.assigned {
		active = append(active, id)
	}
	for id := range w.lost { // revoked for this rebalance
		active = append(active, id)
	}
	w.mu.Unlock()
	says := wishes{Process: w.process, Address: w.config.Address, Writer: w.writer(), Active: active, Kept: map[taskID]int64{},
		Layout: w.layout, Orders: w.config.UpstreamIdle > 0}
	w.instance.mu.Lock()
	defer w.instance.mu.Unlock()
	for id, topics := range w.kept {
		for _, next := range topics {
			says.Kept[id] += next
		}
	}
	return says
}

// obey stores the assignment of the group's leader.
func (w *worker) obey(o orders) {
	w.instance.mu.Lock()
	defer w.instance.mu.Unlock()
	w.orders[w.number], w.routes, w.writers = ordered{o, w}, o.routes, o.Writers
	w.ordered.Store(o.Ordered)
	signal(w.changed)
}

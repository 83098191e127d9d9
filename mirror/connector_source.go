package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// This file implements MirrorSourceConnector, which copies records. The connector creates the remote topics and distributes the partitions
// among its tasks. Each task fetches its partitions, and returns their records to the Connect worker, which produces them.

// source returns the class of the connector that copies records and replicates partition counts, topic configurations and ACLs.
func (cs *Connectors) source() connect.Source {
	return connect.Source{
		Class: "org.apache.kafka.connect.mirror.MirrorSourceConnector", Version: version, Doc: "Copies topics of another cluster.",
		Config: sourceKeys, Validate: validate, Plan: cs.planSource, Watch: cs.watchSource, Open: cs.openSource, NoBoundaries: true,
		CheckOffsets: func(_ connect.Config, at map[*connect.Partition]connect.Fields) error {
			for partition, position := range at {
				f := partition.Fields()
				if f.Text("cluster") == "" || f.Text("topic") == "" || f["partition"] == nil || f.Int("partition") < 0 {
					return fmt.Errorf("the partition is %s; it has cluster, topic and partition", f.JSON())
				}
				if n, ok := position["offset"].(int64); position != nil && (!ok || n < -1) { // -1 is before the first record
					return fmt.Errorf("the offset is %s; it is a number from -1 on, under 'offset'", position.JSON())
				}
			}
			return nil
		},
		ExactlyOnce: readsCommitted, // with read_uncommitted, the records of aborted transactions would be copied
	}
}

// planSource creates the topics that the target lacks, and returns a configuration with the partitions of each task.
func (cs *Connectors) planSource(ctx context.Context, c connect.Config, maxTasks int) ([]connect.Config, error) {
	if !keyEnabled.Get(c) {
		return nil, nil
	}
	s, err := cs.open(c)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(ctx, keyAdminTimeout.Get(c))
	defer cancel()
	if keyEmitOffsetSyncs.Get(c) {
		cluster, topic := s.syncs()
		if err := ensureCompacted(ctx, cluster.admin, topic, keySyncsReplicas, c); err != nil {
			return nil, err
		}
	}
	if keyOffsetIndex.Get(c) {
		_, err := createStateTopic(ctx, s.target.admin, s.indexTopic(), keySyncsReplicas.Get(c))
		if err = creationError(err, s.indexTopic(), keySyncsReplicas, c); err != nil {
			return nil, err
		}
	}
	metadata, err := s.selectedTopics(ctx)
	if err != nil {
		return nil, err
	}
	for topic, reason := range metadata.excluded {
		if reason != stillLinked {
			// Verdict: stops: The copy is withheld or paused, and the status says so.
			s.log.Warn("a topic is not copied to the target cluster", "topic", topic, "reason", reason)
		}
	}
	topics := metadata.topics
	done, err := s.makeTopics(ctx, topics)
	// Record that both topics have the same values, so that a shorter retention in the source can be replicated later.
	if done.created && err == nil && keySyncTopicConfigs.Get(c) {
		store := s.openSyncState(settingsSyncTopic, s.String()+" planner", keySyncsReplicas)
		_, _ = s.syncConfigs(ctx, store) // the periodic job reports what fails
		store.Close()
	}
	if done.grown && err == nil { // a producer that does not know a partition yet refuses its records
		err = retry.Sleep(ctx, metadataAge+time.Second)
	}
	if err != nil {
		return nil, err
	}
	if err := s.storeFailbackStarts(ctx, metadata); err != nil {
		return nil, err
	}
	for remote, err := range done.refused {
		if !keyRefreshTopics.Get(c) { // without a refresh, the topic would never be retried
			return nil, err
		}
		// Verdict: stops: The copy is withheld or paused, and the status says so.
		s.log.Error(refusedTopic, "topic", remote, "error", err)
	}
	var partitions []string
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		remotes := s.remotes(name)
		for _, p := range topics[name].Partitions.Numbers() {
			if !done.lacks(remotes, p) {
				partitions = append(partitions, name+"-"+strconv.Itoa(int(p)))
			}
		}
	}
	return distribute(shareReadAhead(c, min(maxTasks, len(partitions))), keyAssignedPartitions, partitions, maxTasks), nil
}

// distribute deals the items of work to at most maxTasks tasks, and returns a configuration for each with its items under key.
func distribute(c connect.Config, key *connect.Key[string], work []string, maxTasks int) (tasks []connect.Config) {
	shares := make([][]string, min(maxTasks, len(work)))
	for i, w := range work {
		shares[i%len(shares)] = append(shares[i%len(shares)], w)
	}
	for _, share := range shares {
		tasks = append(tasks, c.With(key.Info().Name, strings.Join(share, ",")))
	}
	return tasks
}

// sourceTask is a task of the source connector.
type sourceTask struct {
	metrics     *flowMetrics
	taskContext *connect.SourceContext
	flow        *session
	consumer    *live.Reader
	gate        *schemaGate // polls the consumer, and holds back conflicting schemas
	fetchErrors *fetchErrors
	stalls      *stallMonitor
	partitions  map[connect.TopicPartition]*sourcePartition

	oversizedErr error // a batch is too large to unpack, so the consumer cannot read past it

	maybeRecreated map[string]bool // topics that may have been recreated since their positions were stored

	paused          map[string]pauseReason // restored topics that are not read
	restoreCheckDue time.Time              // when the paused topics are checked again

	initialPositions []connect.SourceRecord // the starting offsets for auto.offset.reset=latest, until the first poll stores them

	targetIDs targetIDs

	syncProducer *live.Writer // writes the offset syncs; nil if they are disabled
	syncs        string       // the name of the offset syncs topic
	maxLag       int64        // offset.lag.max

	indexProducer *live.Writer // writes the offset index; nil if it is disabled
	index         string       // the name of the offset index topic
	indexDue      time.Time    // when the changed blocks must be written; zero if none has changed
}

// sourcePartition is a source task's state for one partition.
type sourcePartition struct {
	at            *connect.TopicPartition // in the source
	from          *connect.Partition      // the Connect source partition, under which the position is stored
	sourceTopicID string                  // the id of the topic whose records were read last; "" while that is unknown
	next          atomic.Int64            // the offset that is read next, or -1 if that is unknown
	remote        string                  // the topic's name in the target
	last          lastDelivery
	targetID      offsetmap.TargetID // the id of the target topic that syncPacer and block describe
	syncPacer     offsetmap.SyncPacer
	block         offsetmap.BlockBuilder // the last block of the partition's offset index
	topicHash     int32                  // the hash of the source topic id of the last delivered record
	blockChanged  bool                   // the block has grown since it was written
	metrics       *partitionMetrics
	// restored says that the current topic was restored from a backup of the previous one, so the offset index still describes it. Without
	// it: 1. a topic is restored, 2. the index forgets the records that are not copied again, 3. verify reports them as missing.
	restored bool
}

// openSource opens a task, and starts its consumer at the stored source offsets of its partitions.
func (cs *Connectors) openSource(ctx context.Context, c connect.Config, t *connect.SourceContext) (_ connect.SourceTask, err error) {
	f, err := cs.open(c)
	if err != nil {
		return nil, err
	}
	task := &sourceTask{taskContext: t, flow: f, partitions: map[connect.TopicPartition]*sourcePartition{}, maybeRecreated: map[string]bool{},
		paused: map[string]pauseReason{},
		maxLag: keyOffsetLagMax.Get(c), metrics: &cs.metrics}
	defer func() {
		if err != nil {
			task.Close()
		}
	}()
	t.LimitInFlight(inFlightLimit(c))
	task.targetIDs.seen = map[string]*connect.MarkTopic{}
	begin := map[string]map[int32]kgo.Offset{}
	opts, err := f.source.options("consumer")
	if err != nil {
		return nil, err
	}
	reset, err := clientProperties(c, "source", "consumer").Over(consumerDefaults).Reset()
	if err != nil {
		return nil, err
	}
	for _, word := range splitList(keyAssignedPartitions.Get(c)) {
		i := strings.LastIndexByte(word, '-')
		n, err := strconv.ParseInt(word[i+1:], 10, 32)
		if i < 1 || err != nil {
			return nil, fmt.Errorf("%s has %q, which is not a partition number", keyAssignedPartitions.Info().Name, word)
		}
		tp := connect.TopicPartition{Topic: word[:i], Partition: int32(n)}
		partition := &sourcePartition{at: &tp, remote: f.remote(tp.Topic),
			from: t.Partition(connect.Fields{"cluster": f.Source, "topic": tp.Topic, "partition": n})}
		partition.next.Store(-1)
		partition.block.Key, partition.metrics = offsetmap.Key{TopicPartition: tp}, cs.metrics.hold(f.Flow, partition.remote, tp.Partition)
		task.partitions[tp], task.targetIDs.seen[partition.remote] = partition, nil
		if begin[tp.Topic] == nil {
			begin[tp.Topic] = map[int32]kgo.Offset{}
		}
		begin[tp.Topic][tp.Partition] = reset
		stored := partition.from.Stored()
		if stored == nil && f.policy.identity { // MirrorMaker 2 may have run with an empty alias
			stored = t.Partition(connect.Fields{"cluster": "", "topic": tp.Topic, "partition": n}).Stored()
		}
		if stored != nil {
			begin[tp.Topic][tp.Partition] = kgo.NewOffset().At(stored.Int("offset") + 1)
			partition.next.Store(stored.Int("offset") + 1)
			partition.sourceTopicID = stored.Text("topicID")
		}
		task.maybeRecreated[tp.Topic] = true
	}
	if f.isLinkFailback() {
		if err := task.seekToFailbackStarts(ctx, begin); err != nil {
			return nil, connect.Retry(err)
		}
	} else if reset == kgo.NewOffset().AtEnd() {
		if err := task.startAtEnds(ctx, begin); err != nil {
			return nil, connect.Retry(err)
		}
	}
	if keyEmitOffsetSyncs.Get(c) {
		var cluster *clusterClients
		cluster, task.syncs = f.syncs()
		if task.syncProducer, err = cluster.writer(); err != nil {
			return nil, err
		}
	}
	if keyOffsetIndex.Get(c) {
		task.index = f.policy.offsetIndex(f.Source)
		if task.indexProducer, err = f.target.writer(); err != nil {
			return nil, err
		}
	}
	if keyEmitOffsetSyncs.Get(c) || keyOffsetIndex.Get(c) {
		task.targetIDs.client = f.target.client
	}
	task.fetchErrors = &fetchErrors{task: t, alias: f.Source, failing: map[connect.TopicPartition]failurePeriod{}}
	// The position must also advance past transaction markers, or their deletion by retention would look like a gap. The task, and not the
	// reader, restarts a recreated topic, because a stored position may have an older topic id than the reader has seen.
	task.consumer, err = live.NewReader(live.ReaderConfig{Mode: live.Staying, Open: func(more ...kgo.Opt) (*kgo.Client, error) {
		return transport.NewClient(slices.Concat(opts, more, []kgo.Opt{kgo.WithHooks(task.fetchErrors)})...)
	}})
	if err != nil {
		return nil, err
	}
	task.consumer.Assign(begin)
	task.gate = f.gate(task.consumer)
	task.stalls = task.monitorStalls(reset == kgo.NewOffset().AtStart())
	return task, nil
}

// pollRecords is how many records a call of Poll returns at most.
const pollRecords = 2000

// indexWriteInterval is how long the offset index may lag behind the copies in the target.
const indexWriteInterval = time.Second

// Poll returns the next records of the source. It first returns the new positions of topics that were recreated.
func (task *sourceTask) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	task.stalls.pollEdges.Add(1)
	defer task.stalls.pollEdges.Add(1)
	if task.oversizedErr != nil { // the consumer cannot continue in that partition, so the task fails instead of copying only the others
		return nil, task.oversizedErr
	}
	recreated, err := task.restartRecreated(ctx)
	if err != nil {
		return nil, connect.Retry(err)
	}
	if len(task.initialPositions) > 0 {
		recreated, task.initialPositions = append(task.initialPositions, recreated...), nil
		task.taskContext.RequestCommit()
	}
	if len(recreated) > 0 {
		return recreated, nil
	}
	polling := ctx
	if !task.indexDue.IsZero() {
		if task.writeIndex(time.Now()); !task.indexDue.IsZero() {
			var cancel context.CancelFunc
			polling, cancel = context.WithDeadline(ctx, task.indexDue)
			defer cancel()
		}
	}
	if len(task.paused) > 0 {
		var cancel context.CancelFunc
		polling, cancel = context.WithTimeout(polling, restoreCheckInterval)
		defer cancel()
	}
	polled := task.gate.Poll(polling, pollRecords)
	task.fetchErrors.polled(polled, task.partitions)
	for _, e := range polled.Errors {
		if errors.Is(e.Err, kerr.UnknownTopicID) {
			task.maybeRecreated[e.Topic] = true
		}
		if batch := unpack.OversizedOf(e.Topic, e.Partition, e.Err); batch != nil {
			task.oversizedErr = batch
		}
	}
	fetches := polled.Fetches
	if !fetches.Empty() && time.Now().After(task.targetIDs.due) {
		task.targetIDs.refresh(ctx)
	}
	records, uncompared := task.skipCopied(ctx, fetches)
	records = slices.Grow(records, fetches.NumRecords())
	ids := map[string]string{}
	var skips []live.Notice
	fetches.EachTopic(func(t kgo.FetchTopic) { ids[t.Topic] = offsetmap.IDText(t.TopicID) })
	fetches.EachPartition(func(part kgo.FetchTopicPartition) {
		partition, id := task.partitions[connect.TopicPartition{Topic: part.Topic, Partition: part.Partition}], ids[part.Topic]
		if partition == nil { // an error of the client that concerns no partition
			return
		}
		if partition.sourceTopicID == "" {
			partition.sourceTopicID = id
		}
		if id != "" && id != partition.sourceTopicID { // the position belongs to a deleted topic
			task.maybeRecreated[part.Topic] = true
			return
		}
		before, seen := len(records), task.targetIDs.seen[partition.remote]
		if n := len(part.Records); n > 0 {
			if notice, skipped := live.Skip(part.Topic, partition.next.Swap(part.Records[n-1].Offset+1), part.FetchPartition); skipped {
				skips = append(skips, notice)
			}
		}
		if first := slices.IndexFunc(part.Records, func(r *kgo.Record) bool { return !r.Attrs.IsControl() }); first >= 0 {
			partition.metrics.read(time.Now(), part.Records[first].Timestamp)
		}
		for _, r := range part.Records {
			if skipped(r) {
				continue
			}
			if task.flow.handler == nil || r.Context == verbatim || task.flow.policy.isHeartbeats(r.Topic) {
				records = append(records, partition.record(r, partition.remote, connect.NewMark(partition.at, r.Offset).WithTopic(seen)))
				continue
			}
			offset := r.Offset
			task.flow.handler.Do(r, func(r *kgo.Record) {
				to, mark := task.flow.policy.remote(task.flow.Source, r.Topic), connect.Mark{}
				if to == partition.remote && r.Partition == part.Partition {
					mark = connect.NewMark(partition.at, offset).WithTopic(seen)
				}
				records = append(records, partition.record(r, to, mark))
			})
		}
		if n := len(part.Records); n > 0 {
			if len(records) == before { // all were transaction markers, or the handler has dropped them
				records = append(records, connect.SourceRecord{From: partition.from})
			}
			records[len(records)-1].At = partition.position(part.Records[n-1].Offset) // this position covers the earlier records
		}
	})
	if len(skips) > 0 {
		task.reportGaps(ctx, skips)
	}
	recreated, err = task.restartRecreated(ctx)
	if records = append(records, recreated...); len(records) > 0 || polling.Err() != nil {
		return records, nil
	}
	if err = errors.Join(err, uncompared); err != nil {
		return nil, connect.Retry(err)
	}
	for _, e := range polled.Errors {
		return nil, connect.Retry(fmt.Errorf("reading %s of %s: %w", e.Topic, task.flow.Source, e.Err))
	}
	return nil, nil
}

// reportGaps reports the records that the source has deleted before they were fetched.
func (t *sourceTask) reportGaps(ctx context.Context, skips []live.Notice) {
	lookupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	var topics []string
	for _, n := range skips {
		topics = append(topics, n.Topic)
	}
	var gaps []Gap
	purges := t.flow.source.purgeDetector(topics)
	for _, n := range skips {
		gap := Gap{connect.TopicPartition{Topic: n.Topic, Partition: n.Partition}, n.From, n.To - 1, false}
		if purged, _ := purges.isPurge(lookupCtx, gap); purged { // after an error the gap is stored, and Status checks it again
			continue
		}
		// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
		t.taskContext.Log.Warn(n.String()+"; the target does not have their records", "flow", t.flow.String())
		t.taskContext.Event(n.String())
		// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
		t.taskContext.Skipped(int(n.To-n.From), "which the source deleted before they were copied")
		gaps = append(gaps, gap)
	}
	parallel.Do(len(gaps), parallel.Requests, func(i int) {
		if err := t.storeGap(ctx, t.partitions[gaps[i].TopicPartition], gaps[i]); err != nil {
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			t.taskContext.Log.Warn("cannot record that source records were deleted before they were mirrored, so millrace mirror status and "+
				"verify will not report this gap", "topic", gaps[i].Topic, "error", err)
		}
	})
}

// storeGap writes a gap to the offset index before the task's position passes the gap. It does so even while the task is being stopped.
func (t *sourceTask) storeGap(ctx context.Context, partition *sourcePartition, gap Gap) error {
	if t.indexProducer == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	record, err := gap.record(ctx, t.flow.target.admin, t.index, partition.remote, "", partition.sourceTopicID)
	if err != nil {
		return err
	}
	return t.indexProducer.ProduceSync(ctx, record).FirstErr()
}

// position returns the Connect source offset which says that the records up to and including offset are copied.
func (p *sourcePartition) position(offset int64) connect.Fields {
	at := connect.Fields{"offset": offset}
	if p.sourceTopicID != "" {
		at["topicID"] = p.sourceTopicID
	}
	return at
}

// record converts a fetched record into one for the target topic to. mark has the record's source partition and offset, or is zero if the
// record is not used for offset translation.
func (p *sourcePartition) record(r *kgo.Record, to string, mark connect.Mark) connect.SourceRecord {
	out := connect.SourceRecord{From: p.from, Record: connectRecord(r, to)}
	out.Mark = mark
	return out
}

func (t *sourceTask) Close() (err error) {
	if t.stalls != nil {
		t.stalls.stop()
	}
	if t.consumer != nil {
		t.consumer.Close()
	}
	t.flow.Close()
	for _, partition := range t.partitions {
		t.metrics.release(partition.metrics)
	}
	if t.indexProducer != nil && !t.indexDue.IsZero() {
		t.writeIndex(t.indexDue)
	}
	last, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	for _, writer := range []*live.Writer{t.syncProducer, t.indexProducer} {
		if writer != nil {
			err = errors.Join(err, writer.Flush(last))
			writer.Close()
		}
	}
	return err
}

// watchSource runs the periodic jobs of a source connector, including the search for new topics, until ctx ends.
func (cs *Connectors) watchSource(ctx context.Context, c connect.Config, replan func()) error {
	if !keyEnabled.Get(c) {
		return nil
	}
	s, err := cs.open(c)
	if err != nil {
		return err
	}
	defer s.Close()
	var refresh []job
	if keyRefreshTopics.Get(c) {
		refresh = append(refresh, syncJob("topics", keyRefreshEvery.Get(c), func(context.Context) error {
			replan()
			return nil
		}))
	}
	s.maintain(ctx, refresh...)
	return nil
}

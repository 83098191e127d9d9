package worker

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/connect/group"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// sharedLog is the config topic of a distributed worker.
type sharedLog struct {
	*store.Topics
	topic  string
	leader *leaderLog // nil if the config topic is written without transactions
}

func (l sharedLog) Append(ctx context.Context, records []herder.Record) (int64, error) {
	if l.leader != nil && l.leader.leads() {
		return l.leader.Append(ctx, records)
	}
	out := make([]store.Record, len(records))
	for i, r := range records {
		out[i] = store.Record{Key: []byte(r.Key), Value: r.Value}
	}
	return l.Write(ctx, l.topic, out)
}

// awaitCluster runs one step of the worker's startup. A worker that runs as its own process retries the step while the cluster is starting,
// because a supervisor often starts both at once.
func (w *Worker) awaitCluster(ctx context.Context, topic string, step func() error) error {
	w.starting.Store(new("the topic " + topic))
	if !w.waits {
		return step()
	}
	return kafkaerr.AwaitTopic(ctx, w.log, topic, step)
}

// ownClient returns the options of the worker's own clients, without Config.Kafka.
func (w *Worker) ownClient() ([]kgo.Opt, error) {
	props := clientOf(w.props)
	if props["client.id"] = keyClientID.Get(w.settings); props["client.id"] == "" {
		props["client.id"] = "connect-" + w.id()
	}
	return w.config.Client(props)
}

// startShared starts distributed mode: it opens the config, offset and status topics, and the worker's membership of the group.
func (w *Worker) startShared(ctx context.Context) error {
	options, err := w.ownClient()
	if err != nil {
		return err
	}
	options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxConcurrentFetches(4), kgo.FetchMaxWait(5*time.Second))
	options = append(options, w.config.Kafka...)
	configTopic, offsetTopic, statusTopic := keyConfigTopic.Get(w.settings), keyOffsetTopic.Get(w.settings), keyStatusTopic.Get(w.settings)
	topics, err := store.OpenTopics(ctx, options, keyInternalTopics.Get(w.settings), w.log, w.awaitCluster,
		store.SharedTopic(w.props, "config.storage.", configTopic, 1, keyConfigReplicas.Get(w.settings), func(r *kgo.Record) {
			w.applied.Add(1)
			w.post(herder.Read{Offset: r.Offset, Record: herder.Record{Key: string(r.Key), Value: r.Value}})
		}),
		store.SharedTopic(w.props, "offset.storage.", offsetTopic, int32(keyOffsetPartitions.Get(w.settings)), keyOffsetReplicas.Get(w.settings), func(r *kgo.Record) {
			w.applied.Add(1)
			if err := w.offsets.ApplyRecord(r); err != nil {
				// Verdict: elsewhere: Kafka has deleted the records, or their producer has changed or left out something.
				w.log.Warn("ignoring an invalid record of the offsets topic (offset.storage.topic)", "err", err)
			}
		}),
		store.SharedTopic(w.props, "status.storage.", statusTopic, int32(keyStatusPartitions.Get(w.settings)), keyStatusReplicas.Get(w.settings), func(r *kgo.Record) {
			w.applied.Add(1)
			w.statuses.Apply(string(r.Key), r.Value)
		}),
	)
	if err != nil {
		return err
	}
	w.topics = topics
	if keyExactlyOnce.Get(w.settings) != "disabled" {
		w.leading = &leaderLog{w: w, topic: configTopic, options: append(slices.Clone(options), kgo.TransactionalID("connect-cluster-"+keyGroup.Get(w.settings)))}
	}
	w.configs = sharedLog{topics, configTopic, w.leading}
	w.offsets.Write = func(ctx context.Context, records []store.Record) error {
		_, err := topics.Write(ctx, offsetTopic, records)
		return err
	}
	w.statuses.Write = func(key string, value []byte) {
		topics.Client.Produce(context.Background(), &kgo.Record{Topic: statusTopic, Key: []byte(key), Value: value}, func(_ *kgo.Record, err error) {
			if err != nil && w.ctx.Err() == nil {
				// Verdict: harmless.
				w.log.Warn("cannot write to the status topic (status.storage.topic), so the REST API may show outdated states",
					"key", key, "err", err)
			}
		})
	}
	balance := herder.Balance{MaxDelay: keyMaxDelay.Get(w.settings)}
	w.group = group.Start(group.Config{
		Client: topics.Client, Group: keyGroup.Get(w.settings), URL: w.url(), Protocol: keyProtocol.Get(w.settings),
		Session: keySession.Get(w.settings), Heartbeat: keyHeartbeat.Get(w.settings), Rebalance: keyRebalance.Get(w.settings), Log: w.log, Post: w.post,
		Lacks: w.missingPlugins, Millrace: w.isMillrace,
		Assign: func(eager bool, last, generation int32, offset int64, members map[string][]herder.Unit, lacking herder.Lacking) (
			map[string]herder.Share, int64, bool) {
			units, read := w.configured(offset)
			if read < offset { // another member has read further: what it has read must be there
				ctx, cancel := context.WithTimeout(w.ctx, 3*time.Second)
				defer cancel()
				if topics.Sync(ctx, configTopic) == nil {
					w.drained(ctx)
				}
				if units, read = w.configured(offset); read < offset {
					return nil, 0, false
				}
			}
			if eager {
				return new(herder.Balance).Assign(time.Now(), last, generation, units, members, lacking), read, true
			}
			return balance.Assign(time.Now(), last, generation, units, members, lacking), read, true
		},
	})
	end, _ := topics.Position(configTopic, 0)
	w.post(herder.Ready{End: end})
	w.loops.Go(w.rotateKeys)
	w.loops.Go(w.repairStatuses)
	w.loops.Go(w.repairOffsets)
	return nil
}

// repairOffsets writes a position again after an outdated record, which compaction would keep in its place.
func (w *Worker) repairOffsets() {
	for {
		select {
		case <-w.ctx.Done():
			return
		case <-w.offsets.Outdated:
		}
		for w.readOffsets(w.ctx) != nil || w.offsets.Repair(w.ctx) != nil {
			if retry.Sleep(w.ctx, time.Second) != nil {
				return
			}
		}
	}
}

func (w *Worker) configured(wanted int64) ([]herder.Unit, int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.herder.Configs.Units(), w.herder.ReadTo(wanted)
}

// drained waits until the herder has seen all events that are posted.
func (w *Worker) drained(ctx context.Context) {
	seen := make(chan struct{})
	w.post(barrier(seen))
	select {
	case <-seen:
	case <-ctx.Done():
	}
}

// barrier is an event that only signals that all earlier events were handled.
type barrier chan struct{}

// rotateKeys has a leader replace the key that signs requests between workers when it is too old.
func (w *Worker) rotateKeys() {
	if !w.sessioned() {
		return
	}
	for {
		w.mu.Lock()
		leads, key := w.herder.IsLeader(), w.herder.Configs.Session
		w.mu.Unlock()
		age := time.Since(time.UnixMilli(key.Created))
		if leads && (key.Key == "" || age > keyKeyTTL.Get(w.settings)) {
			secret := make([]byte, 32)
			rand.Read(secret)
			next := herder.SessionKey{Key: base64.StdEncoding.EncodeToString(secret), Algorithm: "HmacSHA256", Created: time.Now().UnixMilli()}
			if _, err := w.do(w.ctx, herder.Request{Op: herder.Session, Key: next}); err != nil && w.ctx.Err() == nil {
				// Verdict: harmless.
				w.log.Warn("cannot rotate the session key that signs requests between workers", "err", err)
			}
		}
		select {
		case <-w.ctx.Done():
			return
		case <-w.joinedGroup():
		case <-time.After(max(min(keyKeyTTL.Get(w.settings)/10, time.Minute), time.Second)):
		}
	}
}

// joinedGroup returns a channel that is closed at the next assignment.
func (w *Worker) joinedGroup() <-chan struct{} {
	w.joinedMu.Lock()
	defer w.joinedMu.Unlock()
	if w.joined == nil {
		w.joined = make(chan struct{})
	}
	return w.joined
}

func (w *Worker) hasJoined() {
	w.joinedMu.Lock()
	defer w.joinedMu.Unlock()
	if w.joined != nil {
		close(w.joined)
		w.joined = nil
	}
}

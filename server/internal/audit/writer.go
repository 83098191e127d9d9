package audit

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// Writer writes the decisions of an authorizer to the audit topic, as a client of its leader.
type Writer struct {
	NodeID     int32
	Authorizer *Authorizer // must have an audit topic
	Broker     *broker.Broker
	Brokers    *peer.Pool
	Log        *slog.Logger
}

// Run writes the decisions that are due while the node serves, until the context ends.
func (w *Writer) Run(ctx context.Context, serving func() bool) {
	ticker := time.NewTicker(noteCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			if serving() {
				w.writeNotes(ctx, now, false)
			}
		case <-ctx.Done():
			w.Authorizer.notes.logUnwritten(w.Log)
			return
		}
	}
}

// Flush writes all decisions so far. It gives up after a second, because a shutdown waits for it.
func (w *Writer) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	w.writeNotes(ctx, time.Now(), true)
}

// OthersCanLead reports whether another broker is in the ISR of the audit topic, and so can become its leader.
func (w *Writer) OthersCanLead() bool {
	p := w.Broker.Image().Topic(w.Authorizer.notes.topic).Partition(0)
	return p != nil && slices.ContainsFunc(p.ISR, func(id int32) bool { return id != w.NodeID })
}

// writeNotes writes the decisions that are due, or all that are not written yet.
func (w *Writer) writeNotes(ctx context.Context, now time.Time, all bool) {
	w.drain(now, all, func(batch []byte) error { return w.writeWithRetries(ctx, w.Authorizer.notes.topic, batch) })
}

// drain passes the changes and the decisions to write. Those that it cannot write wait for the next call, because a failover of the
// topic can take longer than any timeout here. A batch that the topic refuses for good is dropped, or it would block all later ones.
func (w *Writer) drain(now time.Time, all bool, write func(batch []byte) error) {
	notes := w.Authorizer.notes
	settle := func(batch []byte, records int) bool {
		err := write(batch)
		if code, is := errors.AsType[kafka.ErrorCode](err); is && !code.Retriable() {
			// Verdict: elsewhere: The destination that the user has chosen for the audit log or the dead letters is unavailable. The records
			// themselves stay.
			w.Log.Error("cannot write authorization decisions to the audit log, so they are lost; check the configuration of the audit "+
				"topic", logged.AuditWriteFailed, "topic", notes.topic, "decisions", records, "err", err)
		} else if err != nil {
			// Verdict: elsewhere: The destination that the user has chosen for the audit log or the dead letters is unavailable. The records
			// themselves stay.
			w.Log.Warn("the audit topic is unavailable, so authorization decisions are buffered; will retry. Check that its partitions "+
				"have leaders and enough in-sync replicas", logged.AuditTopicUnavailable, "topic", notes.topic, "err", err)
			return false
		}
		return true
	}
	due, dropped := notes.due(now, all)
	defer notes.putBack(due)
	if dropped > 0 {
		// Verdict: elsewhere: The destination that the user has chosen for the audit log or the dead letters is unavailable. The records
		// themselves stay.
		w.Log.Warn("authorization decisions were dropped from the audit log, because its buffer is full; check that the audit topic is "+
			"available", logged.AuditDecisionsDropped, "missing", dropped)
	}
	for changes := notes.takeChanges(); len(changes) > 0; {
		batch, taken := batchOfChanges(changes)
		if !settle(batch, taken) {
			notes.putBackChanges(changes)
			return
		}
		changes = changes[taken:]
	}
	for some := range slices.Chunk(slices.Collect(maps.Keys(due)), notesInBatch) {
		if !settle(w.batchOfDecisions(some, due, now), len(some)) {
			return
		}
		for _, d := range some {
			delete(due, d)
		}
	}
}

func (w *Writer) batchOfDecisions(decisions []decision, counts map[decision]int, now time.Time) []byte {
	b := record.NewBuilder(record.NewBuilderOptions())
	for _, d := range decisions {
		value, err := json.Marshal(struct {
			Time      time.Time `json:"time"`
			Principal string    `json:"principal"`
			Host      string    `json:"host"`
			Operation string    `json:"operation"`
			Resource  string    `json:"resource"`
			Name      string    `json:"name"`
			All       bool      `json:"all,omitempty"`
			Allowed   bool      `json:"allowed"`
			Super     bool      `json:"super,omitempty"`
			Count     int       `json:"count"`
			Node      int32     `json:"node"`
		}{now.UTC().Round(time.Millisecond), d.principal, d.host, operationNames[d.operation], resourceNames[d.resource],
			d.name, d.all, d.allowed, d.super, counts[d], w.NodeID})
		if err == nil {
			b.Append(record.Record{Timestamp: now.UnixMilli(), Key: []byte(d.principal), Value: value})
		}
	}
	return b.Build(nil)
}

// writeWithRetries is writeBatch with retries.
func (w *Writer) writeWithRetries(ctx context.Context, topic string, batch []byte) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for try := 0; ; try++ {
		if err := w.writeBatch(ctx, topic, batch); err == nil || try == 20 || ctx.Err() != nil {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// writeBatch sends a batch to the leader of the topic's only partition, and makes the topic if there is none.
func (w *Writer) writeBatch(ctx context.Context, topic string, batch []byte) error {
	known := w.Broker.Image().Topic(topic)
	if known == nil {
		request := wire.NewCreateTopicsRequest()
		one := wire.CreateTopicsRequestTopics{}
		one.Name, one.NumPartitions, one.ReplicationFactor = topic, 1, -1
		request.Topics, request.TimeoutMs = append(request.Topics, one), 10_000
		response, err := w.Broker.Forward(ctx, controller.Caller{Principal: "User:ANONYMOUS", ClientID: "audit", ViaBroker: true, Broker: w.NodeID}, request, 7)
		if err != nil {
			return err
		}
		for _, t := range response.(*wire.CreateTopicsResponse).Topics {
			if t.ErrorCode != kafka.None && t.ErrorCode != kafka.TopicAlreadyExists {
				return t.ErrorCode
			}
		}
		return kafka.UnknownTopicOrPartition
	}
	leader := known.Partition(0).Leader
	if leader == kafka.NoNode {
		return kafka.LeaderNotAvailable
	}
	request := &wire.ProduceRequest{Acks: -1, TimeoutMs: 10_000, TopicData: []wire.ProduceRequestTopicData{{TopicID: kafka.UUID(known.ID), Name: topic, PartitionData: []wire.ProduceRequestPartitionData{{Records: batch}}}}}
	response, err := w.Brokers.Call(ctx, leader, peer.Requests, request)
	if err != nil {
		return err
	}
	for _, t := range response.(*wire.ProduceResponse).Responses {
		for _, p := range t.PartitionResponses {
			if p.ErrorCode != kafka.None {
				return p.ErrorCode
			}
		}
	}
	return nil
}

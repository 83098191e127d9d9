package server

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// The log of decisions is a topic of the cluster with a record for each of them:
//
//	{"time":"2030-01-02T15:04:05Z","principal":"User:orders","host":"10.0.0.7","operation":"WRITE","resource":"TOPIC","name":"orders","allowed":true,"count":12,"node":1}
//
// One that repeats is counted, and written again once a minute. Those about super users have "super":true. Where a node learns, a client that lists
// all topics has one without a name, and with "all":true.

// decision is what a client was allowed or denied.
type decision struct {
	principal, host string
	operation       api.ACLOperation
	resource        api.ACLResource
	name            string
	all             bool // resources of the kind, which the client has listed
	allowed         bool
	super           bool // the principal may do everything
}

// notes are the decisions that are not written yet, and those that were, so that they are written seldom.
type notes struct {
	topic string

	mu      sync.Mutex
	of      map[decision]*note
	dropped int
}

type note struct {
	count   int // since it was last written
	written time.Time
}

const (
	// noteEvery is how often a decision is written that repeats, and noteLook how often it is looked for new ones.
	noteEvery = time.Minute
	noteLook  = time.Second
	// notesMost is how many decisions are kept apart; more are counted and left out.
	notesMost = 50_000
	// notesInBatch is how many decisions one request writes.
	notesInBatch = 1000
)

func newNotes(topic string) *notes { return &notes{topic: topic, of: make(map[decision]*note)} }

func (n *notes) add(d decision) {
	if d.resource == api.ResTopic && d.name == n.topic {
		return // it would never end
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	one := n.of[d]
	if one == nil {
		if len(n.of) >= notesMost {
			n.dropped++
			return
		}
		one = &note{}
		n.of[d] = one
	}
	one.count++
}

// due returns the decisions to write now, at most a batch, and forgets what has not happened for long. With all, it returns every
// decision that has a count.
func (n *notes) due(now time.Time, all bool) (due map[decision]int, dropped int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	due = make(map[decision]int)
	for d, one := range n.of {
		switch idle := now.Sub(one.written); {
		case !all && (idle < noteEvery || len(due) == notesInBatch):
		case one.count > 0:
			due[d] = one.count
			one.count, one.written = 0, now
		default:
			delete(n.of, d)
		}
	}
	dropped, n.dropped = n.dropped, 0
	return due, dropped
}

// logUnwritten logs how many decisions a stopped node has not written. The requests that nodes send each other until then do not count.
func (n *notes) logUnwritten(log *slog.Logger) {
	due, missing := n.due(time.Now(), true)
	for d := range due {
		if !d.super || d.operation != api.OpClusterAction {
			missing++
		}
	}
	if missing > 0 {
		log.Warn("decisions are missing in the audit log: this node made them while it stopped", "topic", n.topic, "missing", missing)
	}
}

// The names of operations and resources are Kafka's.
var (
	operationNames = map[api.ACLOperation]string{api.OpRead: "READ", api.OpWrite: "WRITE", api.OpCreate: "CREATE", api.OpDelete: "DELETE", api.OpAlter: "ALTER", api.OpDescribe: "DESCRIBE", api.OpClusterAction: "CLUSTER_ACTION",
		api.OpDescribeConfigs: "DESCRIBE_CONFIGS", api.OpAlterConfigs: "ALTER_CONFIGS", api.OpIdempotentWrite: "IDEMPOTENT_WRITE", api.OpCreateTokens: "CREATE_TOKENS", api.OpDescribeTokens: "DESCRIBE_TOKENS"}
	resourceNames = map[api.ACLResource]string{api.ResTopic: "TOPIC", api.ResGroup: "GROUP", api.ResCluster: "CLUSTER", api.ResTxnID: "TRANSACTIONAL_ID", api.ResToken: "DELEGATION_TOKEN", api.ResUser: "USER"}
)

// audit writes the decisions of this node while it serves.
func (s *Server) audit(n *node) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	s.onClose("the log of decisions", func(context.Context) error {
		cancel()
		<-ended
		if n.authorizer != nil {
			n.authorizer.notes.logUnwritten(s.log)
		}
		return nil
	})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(noteLook)
		defer ticker.Stop()
		for {
			select {
			case now := <-ticker.C:
				if s.phaseNow() == serving && n.authorizer != nil {
					s.writeNotes(ctx, n, now, false)
				}
			case <-ctx.Done():
				return
			}
		}
	}()
}

// auditAtClose adds a step to a stop, which writes all decisions so far if wanted returns true then.
func (s *Server) auditAtClose(n *node, what string, wanted func() bool) {
	if !s.cfg.audits() || n.authorizer == nil {
		return
	}
	s.onClose(what, func(ctx context.Context) error {
		if wanted() {
			writing, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			s.writeNotes(writing, n, time.Now(), true)
		}
		return nil
	})
}

// othersTakeNotes reports whether another broker can lead the log of decisions.
func (s *Server) othersTakeNotes(n *node) bool {
	p := n.broker.Image().Topic(n.authorizer.notes.topic).Partition(0)
	return p != nil && slices.ContainsFunc(p.ISR, func(id int32) bool { return id != s.cfg.NodeID })
}

// writeNotes writes the decisions that are due, or all that are not written yet. It logs how many it cannot write.
func (s *Server) writeNotes(ctx context.Context, n *node, now time.Time, all bool) {
	notes := n.authorizer.notes
	due, dropped := notes.due(now, all)
	if dropped > 0 {
		s.log.Warn("decisions are missing in the log of them: there were too many different ones", "missing", dropped)
	}
	left := len(due)
	for some := range slices.Chunk(slices.Collect(maps.Keys(due)), notesInBatch) {
		if err := s.writePatiently(ctx, n, notes.topic, s.batchOfDecisions(some, due, now)); err != nil {
			s.log.Error("decisions cannot be written to their log", "topic", notes.topic, "decisions", left, "err", err)
			return
		}
		left -= len(some)
	}
}

func (s *Server) batchOfDecisions(decisions []decision, counts map[decision]int, now time.Time) []byte {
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
			d.name, d.all, d.allowed, d.super, counts[d], s.cfg.NodeID})
		if err == nil {
			b.Append(record.Record{Timestamp: now.UnixMilli(), Key: []byte(d.principal), Value: value})
		}
	}
	return b.Build(nil)
}

// writePatiently is writeBatch with retries.
func (s *Server) writePatiently(ctx context.Context, n *node, topic string, batch []byte) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for try := 0; ; try++ {
		if err := s.writeBatch(ctx, n, topic, batch); err == nil || try == 20 || ctx.Err() != nil {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// writeBatch sends a batch to the leader of the topic's only partition, and makes the topic if there is none.
func (s *Server) writeBatch(ctx context.Context, n *node, topic string, batch []byte) error {
	known := n.broker.Image().Topic(topic)
	if known == nil {
		request := wire.NewCreateTopicsRequest()
		one := wire.CreateTopicsRequestTopics{}
		one.Name, one.NumPartitions, one.ReplicationFactor = topic, 1, -1
		request.Topics, request.TimeoutMs = append(request.Topics, one), 10_000
		response, err := n.broker.Forward(ctx, controller.Caller{Principal: "User:ANONYMOUS", ClientID: "audit", ViaBroker: true, Broker: s.cfg.NodeID}, request, 7)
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
	response, err := n.brokers.Call(ctx, leader, peer.Requests, request)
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

// audits reports whether decisions are written to a topic.
func (c *Config) audits() bool {
	return c.Broker && strings.TrimSpace(c.values.text("audit.topic")) != "" && strings.TrimSpace(c.values.text("authorizer.class.name")) != ""
}

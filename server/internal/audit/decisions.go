package audit

import (
	"log/slog"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
)

// The audit log is a topic of the cluster with a record for each authorization decision:
//
//	{"time":"2030-01-02T15:04:05Z","principal":"User:orders","host":"10.0.0.7","operation":"WRITE","resource":"TOPIC","name":"orders","allowed":true,"count":12,"node":1}
//
// A repeated decision is counted, and written again once a minute. Decisions about super users have "super":true. With authorizer.learning,
// a client that lists all topics gets a record without a name, and with "all":true.

// decision is what a client was allowed or denied.
type decision struct {
	principal, host string
	operation       api.ACLOperation
	resource        api.ACLResource
	name            string
	all             bool // the client has listed all resources of the type
	allowed         bool
	super           bool // the principal may do everything
}

// notes buffers the decisions for the audit topic. It also remembers those that were written, so that repetitions are only counted.
type notes struct {
	topic string

	mu      sync.Mutex
	of      map[decision]*note
	dropped int

	changes     []record.Record // not written yet
	changeBytes int
}

type note struct {
	count   int // since it was last written
	written time.Time
}

const (
	// noteEvery is how often a repeated decision is written, and noteCheckInterval how often the writer looks for new decisions.
	noteEvery         = time.Minute
	noteCheckInterval = time.Second
	// maxNotes is the maximum number of distinct decisions in memory. Further ones are counted and dropped.
	maxNotes = 50_000
	// notesInBatch is how many decisions one request writes.
	notesInBatch = 1000
)

func newNotes(topic string) *notes { return &notes{topic: topic, of: make(map[decision]*note)} }

func (n *notes) add(d decision) {
	if d.resource == api.ResTopic && d.name == n.topic {
		return // auditing the audit topic's own use would never end
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	one := n.of[d]
	if one == nil {
		if len(n.of) >= maxNotes {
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

// putBack makes decisions due again that could not be written.
func (n *notes) putBack(due map[decision]int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for d, count := range due {
		if later := n.of[d]; later != nil {
			count += later.count
		}
		n.of[d] = &note{count: count}
	}
}

// logUnwritten logs how many decisions a stopped node has not written. The requests that nodes send each other until then do not count.
func (n *notes) logUnwritten(log *slog.Logger) {
	due, missing := n.due(time.Now(), true)
	missing += len(n.takeChanges())
	for d := range due {
		if !d.super || d.operation != api.OpClusterAction {
			missing++
		}
	}
	if missing > 0 {
		// Verdict: elsewhere: The destination that the user has chosen for the audit log or the dead letters is unavailable. The records
		// themselves stay.
		log.Warn("the audit log lacks authorization decisions made during shutdown, because the audit topic did not accept them in "+
			"time; no action can recover them", "topic", n.topic, "missing", missing)
	}
}

// The names of operations and resources are Kafka's.
var (
	operationNames = map[api.ACLOperation]string{api.OpRead: "READ", api.OpWrite: "WRITE", api.OpCreate: "CREATE", api.OpDelete: "DELETE", api.OpAlter: "ALTER", api.OpDescribe: "DESCRIBE", api.OpClusterAction: "CLUSTER_ACTION",
		api.OpDescribeConfigs: "DESCRIBE_CONFIGS", api.OpAlterConfigs: "ALTER_CONFIGS", api.OpIdempotentWrite: "IDEMPOTENT_WRITE", api.OpCreateTokens: "CREATE_TOKENS", api.OpDescribeTokens: "DESCRIBE_TOKENS",
		auth.All: "ALL"}
	resourceNames = map[api.ACLResource]string{api.ResTopic: "TOPIC", api.ResGroup: "GROUP", api.ResCluster: "CLUSTER", api.ResTxnID: "TRANSACTIONAL_ID", api.ResToken: "DELEGATION_TOKEN", api.ResUser: "USER"}
)

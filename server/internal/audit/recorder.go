package audit

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/controller"
)

const (
	maxChangeBytes  = 64 << 10 // of one record; a larger one loses its details
	maxBatchBytes   = 512 << 10
	maxPendingBytes = 16 << 20
)

// changeOperation is the operation of every change. It is not an ACL operation, so `acl learn` proposes no ACL for it.
const changeOperation = "CHANGE"

// changeRecord is a change in the audit topic. It has every required field of a decision, so that one reader can parse both.
type changeRecord struct {
	Time      time.Time `json:"time"`
	Principal string    `json:"principal"`
	Host      string    `json:"host"`
	change
	Unconfirmed bool   `json:"unconfirmed,omitempty"` // the controller did not answer, and may have made the change
	Node        int32  `json:"node"`
	Operation   string `json:"operation"`
	Allowed     bool   `json:"allowed"`
	Count       int    `json:"count"`
}

// Recording returns a forwarder that records the changes of its callers, in the node's log and in the audit topic. A nil authorizer
// records nothing.
func (a *Authorizer) Recording(node int32, next api.Forwarder) api.Forwarder {
	if a == nil {
		return next
	}
	return &recorder{a, node, next}
}

type recorder struct {
	authorizer *Authorizer
	node       int32
	next       api.Forwarder
}

// Forward implements api.Forwarder.
func (r *recorder) Forward(ctx context.Context, caller controller.Caller, request wire.Message, version int16) (wire.Message, error) {
	response, err := r.next.Forward(ctx, caller, request, version)
	if err != nil {
		response = nil
	}
	for _, c := range changesOf(request, response) {
		r.record(ctx, changeRecord{
			Time: time.Now().UTC().Round(time.Millisecond), Principal: caller.Principal, Host: caller.Host, change: c,
			Unconfirmed: err != nil, Node: r.node, Operation: changeOperation, Allowed: true, Count: 1,
		})
	}
	return response, err
}

func (r *recorder) record(ctx context.Context, c changeRecord) {
	c.Name = fmt.Sprintf("%.1000s", c.Name)
	value, _ := json.Marshal(c) // strings and the present time always encode
	if len(value) > maxChangeBytes {
		c.Details = details{"omitted": "too long"}
		value, _ = json.Marshal(c)
	}
	message := "a user made a change"
	if c.Unconfirmed {
		message = "a user asked for a change, which the controller has not confirmed"
	}
	attrs := []any{"principal", c.Principal, "client", c.Host, "change", c.Action, "resource", c.Resource + ":" + c.Name}
	if len(c.Details) > 0 {
		attrs = append(attrs, "details", c.Details.String())
	}
	r.authorizer.log.InfoContext(httpserver.Auditing(ctx), message, attrs...)
	if n := r.authorizer.notes; n != nil {
		n.addChange(record.Record{Timestamp: c.Time.UnixMilli(), Key: []byte(c.Principal), Value: value})
	}
}

func (n *notes) addChange(r record.Record) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addChangeLocked(r)
}

func (n *notes) addChangeLocked(r record.Record) {
	if n.changeBytes+len(r.Value) > maxPendingBytes {
		n.dropped++
		return
	}
	n.changes = append(n.changes, r)
	n.changeBytes += len(r.Value)
}

// takeChanges returns the changes that are not written yet, in their order.
func (n *notes) takeChanges() []record.Record {
	n.mu.Lock()
	defer n.mu.Unlock()
	changes := n.changes
	n.changes, n.changeBytes = nil, 0
	return changes
}

// putBackChanges undoes takeChanges. The newest changes are dropped if all exceed the limit.
func (n *notes) putBackChanges(changes []record.Record) {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := append(changes, n.changes...)
	n.changes, n.changeBytes = nil, 0
	for _, r := range all {
		n.addChangeLocked(r)
	}
}

// batchOfChanges returns a batch with the first changes, and their number.
func batchOfChanges(changes []record.Record) (batch []byte, taken int) {
	b := record.NewBuilder(record.NewBuilderOptions())
	for size := 0; taken < len(changes) && size < maxBatchBytes; taken++ {
		b.Append(changes[taken])
		size += len(changes[taken].Key) + len(changes[taken].Value)
	}
	return b.Build(nil), taken
}

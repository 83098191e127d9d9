package classic

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
)

// decision collects the outcome of one request or timer.
type decision struct {
	g       *Group
	now     time.Time
	records []coordinator.Record
	then    []func(error)
	undo    func()
	cause   history.Event // the decision's first event, which is the cause of a rebalance that follows
	reason  string        // the member's reason for the next event that is noted
}

// result converts the decision for the shard. The group has already changed, so the records are not replayed.
func (d *decision) result() coordinator.Result {
	return coordinator.Result{Records: d.records, Kept: true, Then: d.then, Undo: d.undo}
}

// respondToJoin answers a member that waits to join.
func (d *decision) respondToJoin(m *member, response *wire.JoinGroupResponse, err error) {
	if m.join == nil {
		return
	}
	d.replyJoin(m.join, response, err)
	d.g.parks(m, nil)
}

func (d *decision) replyJoin(join func(*wire.JoinGroupResponse, error), response *wire.JoinGroupResponse, err error) {
	d.then = append(d.then, func(failed error) {
		if failed != nil { // the write has failed, so the response and its member id are void
			response, err = wire.NewJoinGroupResponse(), failed
		}
		join(response, err)
	})
}

// respondToSync answers a member that waits for its assignment.
func (d *decision) respondToSync(m *member, response *wire.SyncGroupResponse, err error) {
	if m.sync == nil {
		return
	}
	d.replySync(m.sync, response, err)
	m.sync = nil
}

func (d *decision) replySync(sync func(*wire.SyncGroupResponse, error), response *wire.SyncGroupResponse, err error) {
	d.then = append(d.then, func(failed error) {
		if failed != nil {
			err = failed
		}
		sync(response, err)
	})
}

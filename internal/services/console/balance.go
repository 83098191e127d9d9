package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

// balanceView lists the running and the waiting replica moves of a Millrace cluster's balancer.
type balanceView struct {
	Mode           string          `json:"mode"`
	BytesPerSecond int64           `json:"bytesPerSecond"`
	Note           string          `json:"note"` // what holds the balancer as a whole back
	Moving         []replicaMove   `json:"moving"`
	Waiting        []replicaMove   `json:"waiting"` // the first ones; planned and blocked count all
	Planned        int             `json:"planned"`
	Blocked        int             `json:"blocked"`
	BytesLeft      int64           `json:"bytesLeft"`
	LeftMs         int64           `json:"leftMs"` // 0 if unknown
	Brokers        []balanceBroker `json:"brokers"`
}

type replicaMove struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      *int64 `json:"from"`
	To        *int64 `json:"to"`
	Bytes     int64  `json:"bytes"`
	Done      int64  `json:"done"`
	Why       string `json:"why"`
	Blocked   bool   `json:"blocked"`
}

type balanceBroker struct {
	ID       int32  `json:"id"`
	Setting  string `json:"setting"` // balance.broker
	Online   bool   `json:"online"`
	Replicas int    `json:"replicas"`
	Leaders  int    `json:"leaders"`
	Bytes    int64  `json:"bytes"`
	Activity string `json:"activity,omitempty"`
}

func newBalanceBroker(b moves.Broker) balanceBroker {
	return balanceBroker{b.ID, b.Setting, b.Registered && !b.Fenced, b.Replicas, b.Leaders, b.Bytes, b.Activity()}
}

// balance returns nil for a cluster without a balancer.
func (c *Console) balance(ctx context.Context) (*balanceView, error) {
	s, err := moves.Read(ctx, c.client)
	if err != nil || !s.Supported {
		return nil, err
	}
	v := &balanceView{Mode: s.Mode, BytesPerSecond: s.BytesPerSecond, Note: s.Note, Moving: replicaMoves(s.Moving), Waiting: replicaMoves(s.Waiting),
		Planned: s.Planned, Blocked: s.Blocked, BytesLeft: s.BytesLeft, LeftMs: s.Left.Milliseconds(), Brokers: []balanceBroker{}}
	for _, b := range s.Brokers {
		v.Brokers = append(v.Brokers, newBalanceBroker(b))
	}
	return v, nil
}

func replicaMoves(all []moves.Move) []replicaMove {
	list := make([]replicaMove, len(all))
	for i, m := range all {
		list[i] = replicaMove{m.Topic, m.Partition, known(int64(m.From)), known(int64(m.To)), m.Bytes, m.Done, m.Why, m.Blocked}
	}
	return list
}

// demote demotes a broker, so that it leads partitions only as a last resort. The method DELETE cancels the demotion.
func (c *Console) demote(r *call) (any, error) {
	id, err := strconv.ParseInt(r.PathValue("id"), 10, 32)
	if err != nil {
		return nil, errInvalid.with("%q is not the id of a broker.", r.PathValue("id"))
	}
	cancel := r.Method == http.MethodDelete
	_, err = moves.Demotion{Broker: int32(id), Cancel: cancel}.Apply(r.ctx, c.client)
	c.changed()
	c.quorum.forget()
	if errors.Is(err, moves.ErrUnsupported) {
		return nil, errInvalid.with("No broker can be demoted, because %v.", err)
	}
	return map[string]bool{"demoted": !cancel}, err
}

// balanced returns the balancer's status, and in it the broker that the path names.
func (c *Console) balanced(r *call) (*moves.Status, *moves.Broker, error) {
	id, err := strconv.ParseInt(r.PathValue("id"), 10, 32)
	if err != nil {
		return nil, nil, errInvalid.with("%q is not the id of a broker.", r.PathValue("id"))
	}
	s, err := moves.Read(r.ctx, c.client)
	switch {
	case err != nil:
		return nil, nil, err
	case !s.Supported:
		return nil, nil, errInvalid.with("No broker can be drained or demoted, because %v.", moves.ErrUnsupported)
	case s.Broker(int32(id)) == nil:
		return nil, nil, errNotFound.with("The cluster has no broker %d.", id)
	}
	return s, s.Broker(int32(id)), nil
}

// brokerBasis has the setting balance.broker, which a demotion and a drain replace.
func (c *Console) brokerBasis(r *call) (basis, error) {
	_, b, err := c.balanced(r)
	if err != nil {
		return basis{}, err
	}
	return basis{what: fmt.Sprint("The role of broker ", b.ID), shown: newBalanceBroker(*b), fixed: b.Setting}, nil
}

// drainBasis fails for a drain that the cluster would refuse.
func (c *Console) drainBasis(r *call) (basis, error) {
	b, err := c.brokerBasis(r)
	if broker, read := b.shown.(balanceBroker); read && broker.Setting != balance.Drain.String() {
		err = moves.CheckBroker(r.ctx, c.client, broker.ID, balance.Drain.String())
	}
	return b, err
}

// drain has the balancer move all replicas off a broker. DELETE ends that.
func (c *Console) drain(r *call) (any, error) {
	s, b, err := c.balanced(r)
	if err != nil {
		return nil, err
	}
	next := balance.Drain
	switch {
	case r.Method != http.MethodDelete:
	case b.Setting != balance.Drain.String():
		return nil, errInvalid.with("Broker %d is not being drained.", b.ID)
	case s.Mode == balance.Off.String():
		next = balance.Open
	default:
		next = balance.Fill
	}
	defer c.changed()
	defer c.quorum.forget()
	return emptyResponse{}, moves.SetBroker(r.ctx, c.client, b.ID, next.String())
}

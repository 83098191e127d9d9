package moves

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

// Broker returns a broker by its id, or nil.
func (s *Status) Broker(id int32) *Broker {
	if i := slices.IndexFunc(s.Brokers, func(b Broker) bool { return b.ID == id }); i >= 0 {
		return &s.Brokers[i]
	}
	return nil
}

// Demotion is a request to make a broker lead partitions only as a last resort, or with Cancel to undo that.
type Demotion struct {
	Broker int32
	Cancel bool
	// CheckOnly has the cluster check the request, and change nothing.
	CheckOnly bool
}

// Apply changes balance.broker, and returns the broker as it was before. The controller then moves the leaderships.
func (d Demotion) Apply(ctx context.Context, client *kgo.Client) (*Broker, error) {
	status, err := Read(ctx, client)
	if err != nil {
		return nil, err
	}
	refuse := func(code *kerr.Error, format string) (*Broker, error) {
		return nil, kafkaerr.Code(code.Code, new(fmt.Sprintf(format, d.Broker)))
	}
	b, state := status.Broker(d.Broker), balance.Demote
	switch {
	case !status.Supported:
		return nil, ErrUnsupported
	case b == nil:
		return refuse(kerr.BrokerIDNotRegistered, "the cluster has no broker %d")
	case d.Cancel && b.Setting != balance.Demote.String():
		return refuse(kerr.InvalidRequest, "broker %d is not demoted")
	case d.Cancel:
		state = balance.Open
	case b.Setting == balance.Drain.String():
		return refuse(kerr.InvalidRequest, "broker %d is being drained, which already moves its leaderships")
	}
	if d.CheckOnly {
		return b, CheckBroker(ctx, client, d.Broker, state.String())
	}
	return b, SetBroker(ctx, client, d.Broker, state.String())
}

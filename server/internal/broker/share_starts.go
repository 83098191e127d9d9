package broker

import (
	"context"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// forgetTimeout is how long the deletion of a share group waits for the controller.
const forgetTimeout = 10 * time.Second

// ConfiguredTimes has the controller delete the times at which share groups were first configured (metadata.ShareConfiguredKey).
type ConfiguredTimes struct {
	node    int32
	forward func(context.Context, controller.Caller, wire.Message, int16) (wire.Message, error)

	ctx      context.Context
	stop     context.CancelFunc
	requests sync.WaitGroup
}

// NewConfiguredTimes returns the client of a node. forward is Broker.Forward.
func NewConfiguredTimes(node int32, forward func(context.Context, controller.Caller, wire.Message, int16) (wire.Message, error)) *ConfiguredTimes {
	c := &ConfiguredTimes{node: node, forward: forward}
	c.ctx, c.stop = context.WithCancel(context.Background())
	return c
}

// Forget is group.Options.ForgetConfigured.
func (c *ConfiguredTimes) Forget(group string, done func(error)) {
	const opDelete = 1
	request := &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{{
		ResourceType: int8(kafka.ResourceGroup), ResourceName: group,
		Configs: []wire.IncrementalAlterConfigsRequestConfigs{{Name: metadata.ShareConfiguredKey, ConfigOperation: opDelete}}}}}
	caller := controller.Caller{Principal: "User:ANONYMOUS", ClientID: "group-coordinator", ViaBroker: true, Broker: c.node}
	c.requests.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, forgetTimeout)
		defer cancel()
		response, err := c.forward(ctx, caller, request, 1)
		if err == nil {
			for _, r := range response.(*wire.IncrementalAlterConfigsResponse).Responses {
				if r.ErrorCode != kafka.None {
					err = r.ErrorCode
				}
			}
		}
		if err != nil {
			err = kafka.CoordinatorNotAvailable.Errorf("the controller has not deleted the start time of the group: %v", err)
		}
		done(err)
	})
}

// Close ends the requests. The group coordinator is closed before.
func (c *ConfiguredTimes) Close(context.Context) error {
	c.stop()
	c.requests.Wait()
	return nil
}

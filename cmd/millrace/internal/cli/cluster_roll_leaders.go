package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli/scripts"
	"github.com/millrace-io/millrace/cmd/millrace/internal/cli/scripts/dial"
	"github.com/millrace-io/millrace/kafka"
)

// returnLeaders gives a restarted broker the partitions whose preferred leader it is. The controller would do that only at its next
// check, up to five minutes later. It does nothing where auto.leader.rebalance.enable is false.
func (r *roller) returnLeaders(ctx context.Context, broker int32) error {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: strconv.Itoa(int(broker)), ConfigNames: []string{"auto.leader.rebalance.enable"}}}
	response, err := request.RequestWith(ctx, r.client)
	if err != nil {
		return err
	}
	for _, resource := range response.Resources {
		if err := dial.Code(resource.ErrorCode, resource.ErrorMessage); err != nil {
			return fmt.Errorf("reading auto.leader.rebalance.enable: %w", err)
		}
		for _, c := range resource.Configs {
			if c.Value != nil && strings.EqualFold(*c.Value, "false") {
				return nil
			}
		}
	}
	meta, err := allMetadata(ctx, r.cluster)
	if err != nil {
		return err
	}
	var preferred []kafka.TopicPartition
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			if len(p.Replicas) > 0 && p.Replicas[0] == broker && p.Leader != broker {
				preferred = append(preferred, kafka.TopicPartition{Topic: *t.Topic, Partition: p.Partition})
			}
		}
	}
	for some := range slices.Chunk(preferred, 1000) { // the controller limits the records of one request
		if err := scripts.ElectPreferred(ctx, r.client, some); err != nil {
			return err
		}
	}
	return nil
}

package nodetest_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/links"
)

// startShareGroup sets the start offset of the share group workers in partition 0.
func (s *site) startShareGroup(topic string, offset int64) {
	request := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	request.GroupID = "workers"
	request.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}
	s.until("the error code of the reset", "0", func() string {
		response, err := request.RequestWith(s.t.Context(), s.client)
		if err != nil || len(response.Topics) == 0 {
			return fmt.Sprint(response, err)
		}
		return fmt.Sprint(response.Topics[0].Partitions[0].ErrorCode)
	})
}

func TestAPromotionLeavesNoShareGroupBehind(t *testing.T) {
	t.Parallel()
	source, here := linkedGroup(t)
	source.CreateTopic("unlinked", 1)
	source.startShareGroup("unlinked", 0)
	source.startShareGroup("orders", 1)
	here.plans(links.Choice{}, false, `the share group "workers" reads "orders"`)
	here.plans(links.Choice{IgnoreGroups: true}, true, `the share group "workers" reads "orders"`)
	here.startShareGroup("orders", 1)
	here.plans(links.Choice{}, true, "it continues at the offsets that it has here")

	here.promote("orders")
	here.opened("orders")
	request := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	request.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}}
	here.until("the lag without the record of the promotion", "1", func() string {
		response, err := request.RequestWith(t.Context(), here.client)
		if err != nil || len(response.Groups[0].Topics) == 0 {
			return fmt.Sprint(response, err)
		}
		return fmt.Sprint(response.Groups[0].Topics[0].Partitions[0].Lag)
	})
}

func TestTheChecksNameASecondRegistry(t *testing.T) {
	t.Parallel()
	source, here := linkedGroup(t)
	source.CreateTopic("_schemas", 1)
	here.CreateTopic("_schemas", 1)
	here.plans(links.Choice{Topics: []string{"orders"}}, true, "the wrong schema")
}

package grouptools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// delete deletes whole groups.
func (g *consumerGroups) delete() error {
	names, err := g.groupNames()
	if err != nil {
		return err
	}
	g.reportDeletion(g.requestDelete(names))
	return nil
}

func (g *consumerGroups) reportDeletion(deleted []string, failed map[string]string) {
	slices.Sort(deleted)
	if len(failed) == 0 {
		g.Printf("Deletion of requested %s groups (%s) was successful.\n", g.kind, strings.Join(deleted, ", "))
		return
	}
	g.printError("Deletion of some %s groups failed:", g.kind)
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		g.Printf("* Group '%s' could not be deleted due to: %s\n", name, failed[name])
	}
	if len(deleted) > 0 {
		g.Printf("\nThese %s groups were deleted successfully: %s\n", g.kind, strings.Join(deleted, ", "))
	}
}

// requestDelete deletes groups and returns the names of those that are gone, and why the others are not. Groups
// whose coordinator cannot answer yet are asked for again.
func (g *consumerGroups) requestDelete(names []string) (deleted []string, failed map[string]string) {
	c, cancel := g.bounded()
	defer cancel()
	failed = make(map[string]string)
	errs := groups.Delete(c, g.admin.Raw, names...)
	for _, name := range names {
		if errs[name] != nil {
			failed[name] = javaText(errs[name])
		} else {
			deleted = append(deleted, "'"+name+"'")
		}
	}
	return deleted, failed
}

// deleteOffsets deletes the offsets that a group has committed of topics, or of some of their partitions.
func (g *consumerGroups) deleteOffsets() error {
	group, err := g.oneGroup()
	if err != nil {
		return err
	}
	results := make(map[kafka.TopicPartition]error)
	partitions, err := g.partitionsToDelete(g.Of["topic"], results)
	if err != nil {
		return err
	}
	g.deleteOffsetsOf(group, partitions, results)
	return nil
}

// partitionsToDelete reads topics and topics with some of their partitions. The error of a topic that is not there is filed under
// partition -1.
func (g *consumerGroups) partitionsToDelete(topics []string, results map[kafka.TopicPartition]error) ([]kafka.TopicPartition, error) {
	var partitions []kafka.TopicPartition
	read := func(_ context.Context, word string) ([]kafka.TopicPartition, error) {
		return g.namedPartitions([]string{word})
	}
	err := parallel.Ahead(g, topics, parallel.Requests, read, func(word string, some []kafka.TopicPartition, err error) error {
		if err != nil && strings.Contains(word, ":") {
			return err
		} else if err != nil {
			results[kafka.TopicPartition{Topic: word, Partition: -1}] = err
		}
		partitions = append(partitions, some...)
		return nil
	})
	return partitions, err
}

// deleteOffsetsOf deletes the offsets of partitions, and prints the result of each with those that are filed already.
func (g *consumerGroups) deleteOffsetsOf(group string, partitions []kafka.TopicPartition, results map[kafka.TopicPartition]error) {
	slices.SortFunc(partitions, offsets.Compare)
	partitions = slices.Compact(partitions)
	top := g.requestOffsetDelete(group, partitions, results)
	switch {
	case top == nil:
		g.Printf("Request succeeded for deleting offsets from group %s.\n", group)
	case oneOf(top, kerr.InvalidGroupID, kerr.GroupIDNotFound, kerr.GroupAuthorizationFailed, kerr.NonEmptyGroup):
		g.printError("%s", kafkaerr.Explain(top))
	case oneOf(top, kerr.GroupSubscribedToTopic, kerr.TopicAuthorizationFailed, kerr.UnknownTopicOrPartition):
		g.printError("Encountered some partition-level error, see the follow-up details.")
	default:
		name := top.Error()
		if code, ok := errors.AsType[*kerr.Error](top); ok {
			name = code.Message
		}
		g.printError("Encountered some unknown error: %s", name)
	}
	g.printDeletions(results)
}

func oneOf(err error, codes ...error) bool {
	return slices.ContainsFunc(codes, func(code error) bool { return errors.Is(err, code) })
}

// requestOffsetDelete sends the request and files the result of each partition. It returns the first error, in
// the order of the partitions; an error of the group is one of all its partitions.
func (g *consumerGroups) requestOffsetDelete(group string, partitions []kafka.TopicPartition, results map[kafka.TopicPartition]error) error {
	c, cancel := g.bounded()
	defer cancel()
	request := kmsg.NewPtrOffsetDeleteRequest()
	request.Group = group
	for i, tp := range partitions {
		if i == 0 || partitions[i-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.OffsetDeleteRequestTopic{Topic: tp.Topic})
		}
		topic := &request.Topics[len(request.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: tp.Partition})
	}
	var response *kmsg.OffsetDeleteResponse
	err := kafkaerr.Settled(c, func() (err error) {
		if response, err = request.RequestWith(c, g.admin.Raw); err == nil {
			err = kafkaerr.Code(response.ErrorCode, nil)
		}
		return err
	})
	if err != nil {
		for _, tp := range partitions {
			results[tp] = err
		}
		return err
	}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			results[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = kafkaerr.Code(p.ErrorCode, nil)
		}
	}
	for _, tp := range partitions {
		if results[tp] != nil {
			return results[tp]
		}
	}
	return nil
}

func (g *consumerGroups) printDeletions(results map[kafka.TopicPartition]error) {
	width := 15
	for tp := range results {
		width = max(width, len(tp.Topic))
	}
	row := func(topic, partition, status string) { g.Printf("\n%-*s %-10s %-15s", width, topic, partition, status) }
	row("TOPIC", "PARTITION", "STATUS")
	// Kafka sorts by the text of topic and partition, so that partition 10 comes before 2.
	byText := func(a, b kafka.TopicPartition) int {
		return cmp.Compare(fmt.Sprint(a.Topic, a.Partition), fmt.Sprint(b.Topic, b.Partition))
	}
	for _, tp := range slices.SortedFunc(maps.Keys(results), byText) {
		partition, status := fmt.Sprint(tp.Partition), "Successful"
		if tp.Partition < 0 {
			partition = missing
		}
		if err := results[tp]; err != nil {
			status = "Error: " + javaText(err)
		}
		row(tp.Topic, partition, status)
	}
	g.Printf("\n")
}

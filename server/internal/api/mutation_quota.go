package api

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quota"
)

// Clients may create and delete partitions at the rate controller_mutation_rate (KIP-599). A request of a version that does not know
// THROTTLING_QUOTA_EXCEEDED is carried out in full, and the client is throttled.

// mutate charges a number of partitions to the client's quota, or returns an error if that is exceeded. strictFrom is the first request
// version that can be refused. Only the listeners of brokers apply the quota.
func (c *call) mutate(strictFrom int16, partitions int) error {
	if !c.t.ofBroker || partitions == 0 {
		return nil
	}
	if c.version() < strictFrom {
		c.Spend(quota.Mutations, float64(partitions))
		return nil
	}
	if wait := c.Take(quota.Mutations, float64(partitions)); wait > 0 {
		return kafka.ThrottlingQuotaExceeded.Errorf("the controller mutation quota is exceeded; retry in %s", wait.Round(time.Millisecond))
	}
	return nil
}

// within divides the topics of a request into those that the quota allows, in order, and the others.
func within[T any](c *call, strictFrom int16, topics []T, partitions func(*T) int) (good, late []T, why error) {
	if !c.Limited(quota.Mutations) {
		return topics, nil, nil
	}
	for i := range topics {
		if err := c.mutate(strictFrom, partitions(&topics[i])); err != nil {
			late, why = append(late, topics[i]), err
		} else {
			good = append(good, topics[i])
		}
	}
	return good, late, why
}

func createTopicsWithin(c *call, request *wire.CreateTopicsRequest) wire.Message {
	if request.ValidateOnly {
		return createTopics(c, request)
	}
	good, late, why := within(c, 6, request.Topics, func(t *wire.CreateTopicsRequestTopics) int { return max(int(t.NumPartitions), len(t.Assignments), 1) })
	if len(late) == 0 {
		return createTopics(c, request)
	}
	response := refuseCreation(&wire.CreateTopicsRequest{Topics: late}, kafka.CodeOf(why), kafka.MessageOf(why)).(*wire.CreateTopicsResponse)
	if len(good) > 0 {
		allowed := *request
		allowed.Topics = good
		response.Topics = append(createTopics(c, &allowed).(*wire.CreateTopicsResponse).Topics, response.Topics...)
	}
	return response
}

func createPartitionsWithin(c *call, request *wire.CreatePartitionsRequest) wire.Message {
	if request.ValidateOnly {
		return createPartitions(c, request)
	}
	good, late, why := within(c, 3, request.Topics, func(t *wire.CreatePartitionsRequestTopics) int {
		return max(int(t.Count)-c.image.Topic(t.Name).NumPartitions(), 0)
	})
	if len(late) == 0 {
		return createPartitions(c, request)
	}
	response := refuseGrowth(&wire.CreatePartitionsRequest{Topics: late}, kafka.CodeOf(why), kafka.MessageOf(why)).(*wire.CreatePartitionsResponse)
	if len(good) > 0 {
		allowed := *request
		allowed.Topics = good
		response.Results = append(createPartitions(c, &allowed).(*wire.CreatePartitionsResponse).Results, response.Results...)
	}
	return response
}

func deleteTopicsWithin(c *call, request *wire.DeleteTopicsRequest) wire.Message {
	names, lateNames, why := within(c, 5, request.TopicNames, func(name *string) int { return c.image.Topic(*name).NumPartitions() })
	topics, lateTopics, whyTopics := within(c, 5, request.Topics, func(t *wire.DeleteTopicsRequestTopics) int {
		if t.Name != nil {
			return c.image.Topic(*t.Name).NumPartitions()
		}
		return c.image.TopicByID(t.TopicID).NumPartitions()
	})
	if len(lateNames)+len(lateTopics) == 0 {
		return deleteTopics(c, request)
	}
	if why == nil {
		why = whyTopics
	}
	response := refuseDeletion(&wire.DeleteTopicsRequest{TopicNames: lateNames, Topics: lateTopics}, kafka.CodeOf(why), kafka.MessageOf(why)).(*wire.DeleteTopicsResponse)
	if len(names)+len(topics) > 0 {
		allowed := *request
		allowed.TopicNames, allowed.Topics = names, topics
		response.Responses = append(deleteTopics(c, &allowed).(*wire.DeleteTopicsResponse).Responses, response.Responses...)
	}
	return response
}

package share

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// Kind is one of the five requests about share partitions: Q is the request's entry for a partition, and A the response's. Requests and responses of all
// kinds list topics, and partitions in these.
type Kind[Q, A any] struct {
	// Request makes the request of a group for some partitions, and Response reads a response.
	Request  func(group string, parts []Part[Q]) wire.Message
	Response func(wire.Message) []Part[A]
	// Partition returns the partition of a request's entry, and Outcome the partition and error code of a response's entry.
	Partition func(*Q) int32
	Outcome   func(*A) (partition int32, code kafka.ErrorCode)
	refuse    func(refused) A
	decide    func(s *Shard, k Key, q *Q, now time.Time) (A, []coordinator.Record, error)
}

// The five kinds.
var (
	Initialize = &Kind[wire.InitializeShareGroupStateRequestPartitions, wire.InitializeShareGroupStateResponsePartitions]{
		Request: func(group string, parts []Part[wire.InitializeShareGroupStateRequestPartitions]) wire.Message {
			return &wire.InitializeShareGroupStateRequest{GroupID: group, Topics: Topics[wire.InitializeShareGroupStateRequestTopics](parts)}
		},
		Response: func(m wire.Message) []Part[wire.InitializeShareGroupStateResponsePartitions] {
			return Parts(m.(*wire.InitializeShareGroupStateResponse).Results)
		},
		Partition: func(q *wire.InitializeShareGroupStateRequestPartitions) int32 { return q.Partition },
		Outcome: func(a *wire.InitializeShareGroupStateResponsePartitions) (int32, kafka.ErrorCode) {
			return a.Partition, a.ErrorCode
		},
		refuse: func(r refused) wire.InitializeShareGroupStateResponsePartitions {
			return wire.InitializeShareGroupStateResponsePartitions(r)
		},
		decide: (*Shard).initialize,
	}
	Read = &Kind[wire.ReadShareGroupStateRequestPartitions, wire.ReadShareGroupStateResponsePartitions]{
		Request: func(group string, parts []Part[wire.ReadShareGroupStateRequestPartitions]) wire.Message {
			return &wire.ReadShareGroupStateRequest{GroupID: group, Topics: Topics[wire.ReadShareGroupStateRequestTopics](parts)}
		},
		Response: func(m wire.Message) []Part[wire.ReadShareGroupStateResponsePartitions] {
			return Parts(m.(*wire.ReadShareGroupStateResponse).Results)
		},
		Partition: func(q *wire.ReadShareGroupStateRequestPartitions) int32 { return q.Partition },
		Outcome: func(a *wire.ReadShareGroupStateResponsePartitions) (int32, kafka.ErrorCode) {
			return a.Partition, a.ErrorCode
		},
		refuse: func(r refused) wire.ReadShareGroupStateResponsePartitions {
			return wire.ReadShareGroupStateResponsePartitions{Partition: r.Partition, ErrorCode: r.ErrorCode, ErrorMessage: r.ErrorMessage}
		},
		decide: (*Shard).read,
	}
	Write = &Kind[wire.WriteShareGroupStateRequestPartitions, wire.WriteShareGroupStateResponsePartitions]{
		Request: func(group string, parts []Part[wire.WriteShareGroupStateRequestPartitions]) wire.Message {
			return &wire.WriteShareGroupStateRequest{GroupID: group, Topics: Topics[wire.WriteShareGroupStateRequestTopics](parts)}
		},
		Response: func(m wire.Message) []Part[wire.WriteShareGroupStateResponsePartitions] {
			return Parts(m.(*wire.WriteShareGroupStateResponse).Results)
		},
		Partition: func(q *wire.WriteShareGroupStateRequestPartitions) int32 { return q.Partition },
		Outcome: func(a *wire.WriteShareGroupStateResponsePartitions) (int32, kafka.ErrorCode) {
			return a.Partition, a.ErrorCode
		},
		refuse: func(r refused) wire.WriteShareGroupStateResponsePartitions {
			return wire.WriteShareGroupStateResponsePartitions(r)
		},
		decide: (*Shard).write,
	}
	Delete = &Kind[wire.DeleteShareGroupStateRequestPartitions, wire.DeleteShareGroupStateResponsePartitions]{
		Request: func(group string, parts []Part[wire.DeleteShareGroupStateRequestPartitions]) wire.Message {
			return &wire.DeleteShareGroupStateRequest{GroupID: group, Topics: Topics[wire.DeleteShareGroupStateRequestTopics](parts)}
		},
		Response: func(m wire.Message) []Part[wire.DeleteShareGroupStateResponsePartitions] {
			return Parts(m.(*wire.DeleteShareGroupStateResponse).Results)
		},
		Partition: func(q *wire.DeleteShareGroupStateRequestPartitions) int32 { return q.Partition },
		Outcome: func(a *wire.DeleteShareGroupStateResponsePartitions) (int32, kafka.ErrorCode) {
			return a.Partition, a.ErrorCode
		},
		refuse: func(r refused) wire.DeleteShareGroupStateResponsePartitions {
			return wire.DeleteShareGroupStateResponsePartitions(r)
		},
		decide: (*Shard).delete,
	}
	Summary = &Kind[wire.ReadShareGroupStateSummaryRequestPartitions, wire.ReadShareGroupStateSummaryResponsePartitions]{
		Request: func(group string, parts []Part[wire.ReadShareGroupStateSummaryRequestPartitions]) wire.Message {
			return &wire.ReadShareGroupStateSummaryRequest{GroupID: group, Topics: Topics[wire.ReadShareGroupStateSummaryRequestTopics](parts)}
		},
		Response: func(m wire.Message) []Part[wire.ReadShareGroupStateSummaryResponsePartitions] {
			return Parts(m.(*wire.ReadShareGroupStateSummaryResponse).Results)
		},
		Partition: func(q *wire.ReadShareGroupStateSummaryRequestPartitions) int32 { return q.Partition },
		Outcome: func(a *wire.ReadShareGroupStateSummaryResponsePartitions) (int32, kafka.ErrorCode) {
			return a.Partition, a.ErrorCode
		},
		refuse: func(r refused) wire.ReadShareGroupStateSummaryResponsePartitions {
			return wire.ReadShareGroupStateSummaryResponsePartitions{Partition: r.Partition, ErrorCode: r.ErrorCode, ErrorMessage: r.ErrorMessage}
		},
		decide: (*Shard).summary,
	}
)

// refused is the answer for a partition that says nothing but the error, as three of the kinds have it.
type refused struct {
	Partition    int32
	ErrorCode    kafka.ErrorCode
	ErrorMessage *string
}

// Refuse is the answer for a partition that could not be served.
func (k *Kind[Q, A]) Refuse(partition int32, err error) A {
	return k.refuse(refused{partition, kafka.CodeOf(err), kafka.MessageOf(err)})
}

// Part is what a request or a response says of one partition.
type Part[P any] struct {
	Topic kafka.TopicID
	Of    P
}

// topic is a topic in a request or a response.
type topic[P any] struct {
	TopicID    kafka.UUID
	Partitions []P
}

// wired are the types that the messages have for it.
type wired[P any] interface {
	~struct {
		TopicID    kafka.UUID
		Partitions []P
	}
}

// Parts lists the partitions of the topics of a message.
func Parts[T wired[P], P any](topics []T) []Part[P] {
	n := 0
	for _, t := range topics {
		n += len(topic[P](t).Partitions)
	}
	parts := make([]Part[P], 0, n)
	for _, t := range topics {
		for _, p := range topic[P](t).Partitions {
			parts = append(parts, Part[P]{topic[P](t).TopicID, p})
		}
	}
	return parts
}

// Topics makes the topics of a message, each of them once, in the order in which they come first.
func Topics[T wired[P], P any](parts []Part[P]) []T {
	var topics []topic[P]
	var at map[kafka.TopicID]int
	last := -1 // the partitions of a topic are usually adjacent
	for _, p := range parts {
		if last < 0 || topics[last].TopicID != p.Topic {
			index, known := at[p.Topic]
			if !known {
				if at == nil {
					at = make(map[kafka.TopicID]int)
				}
				index = len(topics)
				at[p.Topic] = index
				topics = append(topics, topic[P]{TopicID: p.Topic})
			}
			last = index
		}
		topics[last].Partitions = append(topics[last].Partitions, p.Of)
	}
	list := make([]T, len(topics))
	for i, t := range topics {
		list[i] = T(t)
	}
	return list
}

package usage

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Topic is the last use of a topic. An event is nil if the brokers have seen none since KnownSince.
type Topic struct {
	LastWrite *Event `json:"lastWrite"`
	LastRead  *Event `json:"lastRead"` // a consumer got records
	LastPoll  *Event `json:"lastPoll"` // a consumer asked for records
	// KnownSince is the time since which the brokers have seen all use of the topic: the last start of a broker with a replica, or the last
	// move of a replica. It is nil if a broker with a replica has not answered, and Unknown then says why. There may be later events in
	// that case.
	KnownSince *time.Time `json:"knownSince"`
	Unknown    string     `json:"unknown,omitempty"`
}

// Event is one write, read or poll.
type Event struct {
	Time   time.Time `json:"time"`
	Client string    `json:"client,omitempty"` // "ID at ADDRESS"; empty for the broker itself, and for a client that it does not list
}

// Topics returns the last use of topics by their names. It asks the brokers that have replicas of them.
func Topics(ctx context.Context, client *kgo.Client, topics ...kadm.TopicDetail) (map[string]*Topic, error) {
	ids, holders := make([]kafka.TopicID, len(topics)), map[int32]bool{}
	for i, t := range topics {
		ids[i] = kafka.TopicID(t.ID)
		for _, broker := range holdersOf(t) {
			holders[broker] = true
		}
	}
	request := wire.DescribeClusterRequest{Usage: &wire.DescribeClusterRequestUsage{TopicIDs: ids}}
	all, err := describeBrokers(ctx, client, func(broker int32) bool { return holders[broker] }, request)
	if err != nil {
		return nil, err
	}
	return all.topics(topics), nil
}

func holdersOf(t kadm.TopicDetail) []int32 {
	holders := map[int32]bool{}
	for _, p := range t.Partitions {
		for _, broker := range p.Replicas {
			holders[broker] = true
		}
	}
	return slices.Sorted(maps.Keys(holders))
}

func usagePart(r *wire.DescribeClusterResponse) (kafka.ErrorCode, bool) {
	if r.Usage == nil {
		return kafka.None, false
	}
	return r.Usage.ErrorCode, true
}

// held identifies a topic on one broker that has a replica of it.
type held struct {
	broker int32
	topic  kafka.TopicID
}

func (all descriptions) topics(topics []kadm.TopicDetail) map[string]*Topic {
	reports := map[held]*wire.DescribeClusterResponseUsedTopics{}
	for broker, d := range all {
		if usage := d.Response.Usage; usage != nil {
			for i := range usage.UsedTopics {
				reports[held{broker, usage.UsedTopics[i].TopicID}] = &usage.UsedTopics[i]
			}
		}
	}
	result := make(map[string]*Topic, len(topics))
	for _, t := range topics {
		result[t.Topic] = all.topic(t, reports)
	}
	return result
}

func (all descriptions) topic(detail kadm.TopicDetail, reports map[held]*wire.DescribeClusterResponseUsedTopics) *Topic {
	var (
		t       Topic
		since   time.Time
		unknown []string
	)
	failures := map[error]int{}
	holders := holdersOf(detail)
	for _, broker := range holders {
		report, err := reports[held{broker, kafka.TopicID(detail.ID)}], all.failure(broker, usagePart)
		if err == nil && report == nil {
			err = errNoReplica
		}
		if err != nil {
			unknown = append(unknown, explain(broker, err))
			if err == ErrUnsupported || err == ErrDenied || err == errDown {
				failures[err]++
			}
			continue
		}
		since = later(since, report.SinceMs)
		t.LastWrite = latest(t.LastWrite, report.WrittenMs, report.Writer)
		t.LastRead = latest(t.LastRead, report.ReadMs, report.Reader)
		t.LastPoll = latest(t.LastPoll, report.PolledMs, report.Poller)
	}
	allUp := func(err error) bool { return failures[err] > 0 && failures[err]+failures[errDown] == len(holders) }
	switch {
	case len(holders) == 0:
		t.Unknown = "the cluster names no replica of the topic"
	case allUp(ErrUnsupported):
		t.Unknown = "Apache Kafka and earlier releases of Millrace keep no track of it"
	case allUp(ErrDenied):
		t.Unknown = "it needs Describe on the cluster"
	case len(unknown) > 0:
		t.Unknown = strings.Join(unknown, "; ")
	default:
		t.KnownSince = &since
	}
	for _, e := range []**Event{&t.LastWrite, &t.LastRead, &t.LastPoll} {
		if *e != nil && (*e).Time.Before(since) { // a later one may have been missed
			*e = nil
		}
	}
	return &t
}

func latest(e *Event, ms int64, client string) *Event {
	if ms == 0 || e != nil && !at(ms).After(e.Time) {
		return e
	}
	return &Event{Time: at(ms), Client: client}
}

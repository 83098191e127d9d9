package transfer

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// Letter has the headers of a dead-letter record (a "letter"). They describe the record that a share group has archived (KIP-1191).
type Letter struct {
	Group      string `json:"group"`
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Offset     int64  `json:"offset"`
	Deliveries int    `json:"deliveries"`
	Cause      string `json:"cause"`

	topicID kafka.TopicID // zero in letters of Kafka and of older releases
}

// Origin returns the position of the record in its topic.
func (l Letter) Origin() Position { return Position{l.Partition, l.Offset} }

// ParseLetter reads the headers of a record, and reports whether it is a dead letter.
func ParseLetter(headers []record.RecordHeader) (l Letter, is bool) {
	var partition, offset string
	for _, h := range headers {
		switch value := string(h.Value); string(h.Key) {
		case "__dlq.errors.group":
			l.Group = value
		case "__dlq.errors.topic":
			l.Topic = value
		case "__dlq.errors.topic.id":
			l.topicID, _ = kafka.ParseUUID(value) // an invalid id proves as little as none
		case "__dlq.errors.partition":
			partition = value
		case "__dlq.errors.offset":
			offset = value
		case "__dlq.errors.delivery.count":
			l.Deliveries, _ = strconv.Atoi(value) // the header is optional
		case "__dlq.errors.message":
			l.Cause = value
		}
	}
	positions, err := ParsePositions([]string{partition + "/" + offset})
	if err != nil || l.Topic == "" {
		return Letter{}, false
	}
	l.Partition, l.Offset = positions[0].Partition, positions[0].Offset
	return l, true
}

// Queue is the dead letters of one share group. Other groups may write to the same topic.
type Queue struct {
	Group, Topic string

	client *kgo.Client
}

// QueueKey is the setting that names the dead-letter topic of a group.
const QueueKey = "errors.deadletterqueue.topic.name"

// ErrNoQueue is the error of a group that writes no dead letters.
var ErrNoQueue = errors.New("it has no " + QueueKey + ", and the cluster keeps no dead letters for it")

// FindQueue returns the queue that the settings of a group name, or else the internal one.
func FindQueue(ctx context.Context, client *kgo.Client, group string) (*Queue, error) {
	settings, err := configs.Query{Kind: configs.Group, Keys: []string{QueueKey}}.Of(ctx, client, group)
	topic := settings.Value(QueueKey)
	if err == nil && (topic == nil || *topic == "") {
		return InternalQueue(ctx, client, group)
	}
	if err != nil {
		return nil, fmt.Errorf("the dead letters of group %s: %w", group, err)
	}
	return &Queue{Group: group, Topic: *topic, client: client}, nil
}

// selectAll returns what a topic has now, without open and aborted transactions.
func selectAll(ctx context.Context, client *kgo.Client, name string) (Selection, error) {
	detail, err := scan.Describe(ctx, client, name)
	if err != nil {
		return Selection{}, err
	}
	topic := &scan.Topic{Client: client, Detail: detail, Committed: true}
	ranges, err := topic.Ranges(ctx, detail.Partitions.Numbers())
	return Selection{Topic: topic, Ranges: ranges}, err
}

// letters returns the selection of the group's letters.
func (q *Queue) letters(ctx context.Context) (Selection, error) {
	if q.Internal() {
		return q.internalLetters(ctx)
	}
	s, err := selectAll(ctx, q.client, q.Topic)
	s.Match = func(r *scan.Record) bool {
		l, is := ParseLetter(r.Headers)
		return is && l.Group == q.Group
	}
	return s, err
}

// List calls each for the group's letters, and says whether they were sent back. The budget is for the letters.
func (q *Queue) List(ctx context.Context, budget scan.Budget, each func(r *scan.Record, l Letter, resent bool)) (Progress, error) {
	s, err := q.letters(ctx)
	if err != nil {
		return Progress{}, err
	}
	resent := s.listed.resent()
	if !q.Internal() {
		if resent, err = q.readReceipts(ctx); err != nil {
			return Progress{}, err
		}
	}
	s.Budget = budget
	return s.Run(ctx, Each(func(r *scan.Record) error {
		l, _ := ParseLetter(r.Headers)
		each(r, l, resent[receiptOf(r)])
		return nil
	}), nil)
}

package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A Millrace cluster keeps the dead letters of a group without a dead-letter topic in an internal topic. Clients cannot fetch from that.
// They ask a broker for the letters of one group, and the broker also remembers which were resent.

type letterQuery = wire.DescribeClusterRequestLetterQuery

// StoredLetter is a letter of the internal topic, and NewLetter is one that is added to it.
type (
	StoredLetter = wire.DescribeClusterResponseLetters
	NewLetter    = wire.DescribeClusterRequestAddedLetters
)

// StoredLetters lists the letters of a group in the internal topic. The error is ErrNoQueue if no broker knows that topic.
func StoredLetters(ctx context.Context, client *kgo.Client, group string) ([]StoredLetter, error) {
	return (&Queue{Group: group, client: client}).query(ctx, letterQuery{List: true})
}

// AddLetters stores the letters of a backup in the internal topic. It needs ClusterAction, as the brokers do for their letters.
func AddLetters(ctx context.Context, client *kgo.Client, group string, letters []NewLetter) error {
	for some := range slices.Chunk(letters, lettersPerFlush) {
		if _, err := (&Queue{Group: group, client: client}).query(ctx, letterQuery{AddedLetters: some}); err != nil {
			return err
		}
	}
	return nil
}

// Internal reports whether the letters are in the cluster's internal topic.
func (q *Queue) Internal() bool { return q.Topic == kafka.DeadLettersTopic }

// InternalQueue returns the letters of a group in the cluster's internal topic. The error is ErrNoQueue if the cluster has no such topic, or
// if it has neither letters of the group nor such a share group.
func InternalQueue(ctx context.Context, client *kgo.Client, group string) (*Queue, error) {
	q := &Queue{Group: group, Topic: kafka.DeadLettersTopic, client: client}
	letters, err := q.query(ctx, letterQuery{List: true})
	if err == nil && len(letters) == 0 {
		described, failed := kadm.NewClient(client).DescribeShareGroups(ctx, group)
		if errors.Is(failed, kerr.GroupIDNotFound) || errors.Is(described[group].Err, kerr.GroupIDNotFound) {
			err = fmt.Errorf("the dead letters of group %s: %w", group, ErrNoQueue)
		}
	}
	if err != nil {
		return nil, err
	}
	return q, nil
}

func (q *Queue) query(ctx context.Context, query letterQuery) ([]wire.DescribeClusterResponseLetters, error) {
	query.GroupID = q.Group
	request := wire.DescribeClusterRequest{LetterQuery: &query}
	response, err := moves.DescribeCluster(ctx, q.client, request)
	if err == nil && response.LetterList == nil { // 0.10.0 skips the query, but another broker may be upgraded
		response = q.askEachBroker(ctx, request, response)
	}
	switch list := response.LetterList; {
	case err != nil:
	case list == nil:
		err = ErrNoQueue
	case list.ErrorCode != kafka.None:
		err = kafkaerr.Code(int16(list.ErrorCode), list.ErrorMessage)
	default:
		return list.Letters, nil
	}
	return nil, fmt.Errorf("the dead letters of group %s: %w", q.Group, err)
}

// askEachBroker repeats a request at the brokers that an earlier response names. It returns the first response with a list of letters, or
// else the earlier one.
func (q *Queue) askEachBroker(ctx context.Context, request wire.DescribeClusterRequest,
	earlier wire.DescribeClusterResponse) wire.DescribeClusterResponse {
	for _, b := range earlier.Brokers {
		if response, err := moves.DescribeCluster(ctx, q.client.Broker(int(b.BrokerID)), request); err == nil && response.LetterList != nil {
			return response
		}
	}
	return earlier
}

// internalLetters returns the selection of the group's letters. The id of a letter is its offset in partition 0.
func (q *Queue) internalLetters(ctx context.Context) (Selection, error) {
	letters, err := q.query(ctx, letterQuery{List: true})
	s := Selection{Topic: &scan.Topic{Detail: kadm.TopicDetail{Topic: q.Topic}}, listed: &listedLetters{q.Group, letters}}
	if n := len(letters); n > 0 {
		s.Ranges = []scan.Range{{From: letters[0].ID, To: letters[n-1].ID + 1}}
	}
	return s, err
}

func (q *Queue) markResent(ctx context.Context, all []receipt) error {
	ctx, cancel := context.WithTimeout(ctx, windowTimeout)
	defer cancel()
	var query letterQuery
	for _, r := range all {
		query.ResentIDs = append(query.ResentIDs, r.Offset)
	}
	_, err := q.query(ctx, query)
	return err
}

// Dismiss deletes letters from the internal topic without sending their records again.
func (q *Queue) Dismiss(ctx context.Context, letters []Position) error {
	var query letterQuery
	for _, at := range letters {
		query.DismissedIDs = append(query.DismissedIDs, at.Offset)
	}
	_, err := q.query(ctx, query)
	return err
}

// listedLetters are the letters of a group as a broker has listed them, in the order of their ids.
type listedLetters struct {
	group   string
	letters []wire.DescribeClusterResponseLetters
}

// resent returns the receipts of the letters. l may be nil.
func (l *listedLetters) resent() map[receipt]bool {
	if l == nil {
		return nil
	}
	all := make(map[receipt]bool)
	for _, one := range l.letters {
		all[receipt{Position{Offset: one.ID}, one.WrittenMs}] = one.Resent
	}
	return all
}

// lettersPerFlush is how many listed letters stand for one round of fetches.
const lettersPerFlush = 2000

// run calls take for the letters in some ranges, each as the record that a dead-letter topic would have.
func (l *listedLetters) run(ranges []scan.Range, take func(*scan.Record) error, flush func() error) error {
	letters := slices.DeleteFunc(slices.Clone(l.letters), func(one wire.DescribeClusterResponseLetters) bool {
		return !slices.ContainsFunc(ranges, func(r scan.Range) bool { return r.From <= one.ID && one.ID < r.To })
	})
	for some := range slices.Chunk(letters, lettersPerFlush) {
		for _, one := range some {
			if err := take(l.recordOf(one)); err != nil {
				return err
			}
		}
		if err := flush(); err != nil {
			return err
		}
	}
	return nil
}

func (l *listedLetters) recordOf(one wire.DescribeClusterResponseLetters) *scan.Record {
	cause := kafka.CauseDeliveryLimit
	if one.Rejected {
		cause = kafka.CauseRejected
	}
	r := record.Record{Offset: one.ID, Timestamp: one.WrittenMs}
	for _, h := range [][2]string{
		{"group", l.group}, {"topic", one.Topic}, {"topic.id", one.TopicID.String()}, {"partition", strconv.Itoa(int(one.Partition))},
		{"offset", strconv.FormatInt(one.Offset, 10)}, {"delivery.count", strconv.Itoa(int(one.Deliveries))}, {"message", cause},
	} {
		r.Headers = append(r.Headers, record.RecordHeader{Key: []byte("__dlq.errors." + h[0]), Value: []byte(h[1])})
	}
	return &scan.Record{Record: r}
}

package link

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// A link does not copy the state of the source's transaction coordinators. Most producers initialize their transactional id again when
// they start. Flink instead repeats the last commit of its savepoint, which fails here, so the user must know before the promotion.
const transactionsAdvice = "transactional ids are not copied, so an exactly-once Flink job does not start from its savepoint here " +
	"until its sink has a new uid; docs/move/applications.md has the steps for Flink, Spark and Kafka Streams"

// transactionalWriter is a producer that has written to a topic of the source in a transaction.
type transactionalWriter struct {
	topic      string
	producerID int64
	open       bool // its transaction has not ended
}

// transactionalIDs returns the transactional ids of writers by producer id. With an error it still returns those of the brokers that
// have answered. The source silently omits the ids that the link may not describe.
func (s *source) transactionalIDs(ctx context.Context, brokers []int32, writers []transactionalWriter) (map[int64]string, error) {
	if len(writers) == 0 { // an empty filter would list all ids
		return nil, nil
	}
	request := wire.NewListTransactionsRequest()
	for _, w := range writers {
		request.ProducerIDFilters = append(request.ProducerIDFilters, w.producerID)
	}
	request.ProducerIDFilters = sortedSet(request.ProducerIDFilters)
	responses, errs := make([]*wire.ListTransactionsResponse, len(brokers)), make([]error, len(brokers))
	each(len(brokers), func(i int) {
		responses[i], errs[i] = call[*wire.ListTransactionsResponse](ctx, s, brokers[i], viewLane, request)
	})
	ids := make(map[int64]string)
	for i, response := range responses {
		if errs[i] != nil {
			continue
		}
		if response.ErrorCode != kafka.None {
			errs[i] = response.ErrorCode
		}
		for _, t := range response.TransactionStates {
			ids[t.ProducerID] = t.TransactionalID
		}
	}
	return ids, cmp.Or(errs...)
}

// transactionNotes names the transactional ids that wrote each topic, and those with an open transaction. It counts the writers whose
// id is unknown.
func transactionNotes(writers []transactionalWriter, ids map[int64]string) []string {
	if len(writers) == 0 {
		return nil
	}
	named, open, unnamed := make(map[string][]string), make(map[string][]string), make(map[string][]int64)
	for _, w := range writers {
		id, known := ids[w.producerID]
		if !known {
			unnamed[w.topic] = append(unnamed[w.topic], w.producerID)
			continue
		}
		named[w.topic] = append(named[w.topic], id)
		if w.open {
			open[w.topic] = append(open[w.topic], id)
		}
	}
	topicsOf := make(map[string][]string)
	note := func(topic, text string) { topicsOf[text] = append(topicsOf[text], topic) }
	for topic, some := range named {
		note(topic, "written at the source by these transactional ids: "+abbreviateIDs(some))
	}
	for topic, some := range open {
		note(topic, "these transactional ids have an open transaction at the source: "+abbreviateIDs(some))
	}
	for topic, producers := range unnamed {
		note(topic, fmt.Sprintf("written by %s that the source does not name; it names only ids that have not expired, "+
			"and on which the link has DESCRIBE", amount.Of(int64(len(sortedSet(producers))), "transactional producer")))
	}
	return append(topicNotes(topicsOf), transactionsAdvice)
}

// These match the parts of a transactional id that frameworks generate.
var (
	anyUUID       = regexp.MustCompile(`(?i)[0-9a-f]{8}(-?[0-9a-f]{4}){3}-?[0-9a-f]{12}`)
	flinkSuffix   = regexp.MustCompile(`-[0-9]+-[0-9]+$`) // the subtask and the checkpoint
	counterSuffix = regexp.MustCompile(`[0-9]+$`)
)

// abbreviateIDs lists one id for each application, because Flink uses a new id for every checkpoint, and others one for every start.
// A long list is truncated, so it begins with the ids that may be Flink's.
func abbreviateIDs(ids []string) string {
	flink, others := make(map[string][]string), make(map[string][]string)
	for _, id := range sortedSet(ids) {
		masked := anyUUID.ReplaceAllString(id, "*")
		byPrefix, suffix := others, counterSuffix
		if flinkSuffix.MatchString(masked) {
			byPrefix, suffix = flink, flinkSuffix
		}
		prefix := suffix.ReplaceAllString(masked, "")
		byPrefix[prefix] = append(byPrefix[prefix], id)
	}
	return kafka.SomeOf(append(firstOfEach(flink), firstOfEach(others)...))
}

func firstOfEach(byPrefix map[string][]string) (entries []string) {
	for _, prefix := range slices.Sorted(maps.Keys(byPrefix)) {
		similar := byPrefix[prefix]
		entry := strconv.Quote(similar[0])
		if len(similar) > 1 {
			entry += fmt.Sprintf(" (and %d similar)", len(similar)-1)
		}
		entries = append(entries, entry)
	}
	return entries
}

func sortedSet[T cmp.Ordered](values []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(values)))
}

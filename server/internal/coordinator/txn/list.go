package txn

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// ListTransactions lists the transactional ids that this node coordinates: those of some states, of some producer ids, whose
// transactions began longer ago than a duration, and whose names match a pattern as a whole (KIP-664, 994, 1152).
func (c *Coordinator) ListTransactions(request *wire.ListTransactionsRequest, done func(*wire.ListTransactionsResponse)) {
	response := wire.NewListTransactionsResponse()
	wanted := filter{producers: map[int64]bool{}, durationMs: request.DurationFilter, states: map[State]bool{}, anyState: len(request.StateFilters) == 0}
	for _, id := range request.ProducerIDFilters {
		wanted.producers[id] = true
	}
	unknown := make(map[string]bool)
	for _, name := range request.StateFilters {
		if state, ok := StateOf(name); ok {
			wanted.states[state] = true
		} else if !unknown[name] {
			unknown[name] = true
			response.UnknownStateFilters = append(response.UnknownStateFilters, name)
		}
	}
	if p := request.TransactionalIDPattern; p != nil && *p != "" {
		pattern, err := regexp.Compile("^(?:" + *p + ")$")
		if err != nil {
			response = wire.NewListTransactionsResponse()
			response.ErrorCode = kafka.InvalidRegularExpression
			done(response)
			return
		}
		wanted.pattern = pattern
	}
	partitions := c.runtime.Partitions()
	var mu sync.Mutex
	waits := len(partitions) + 1
	arrived := func(list []wire.ListTransactionsResponseTransactionStates, err error) {
		mu.Lock()
		response.TransactionStates = append(response.TransactionStates, list...)
		if code := kafka.CodeOf(err); code != kafka.None && code != kafka.NotCoordinator { // then it moved away meanwhile, and is another's
			response.ErrorCode = code
		}
		waits--
		last := waits == 0
		mu.Unlock()
		if !last {
			return
		}
		if response.ErrorCode != kafka.None {
			response.TransactionStates = nil
		}
		slices.SortFunc(response.TransactionStates, func(a, b wire.ListTransactionsResponseTransactionStates) int {
			return strings.Compare(a.TransactionalID, b.TransactionalID)
		})
		done(response)
	}
	for _, p := range partitions {
		c.runtime.Do(p, func(s *Shard, now time.Time) coordinator.Result {
			list := s.list(&wanted, now.UnixMilli())
			return coordinator.Reply(func(err error) { arrived(list, err) })
		}, func(err error) { arrived(nil, err) })
	}
	arrived(nil, nil)
}

// filter says which transactions are listed.
type filter struct {
	anyState   bool
	states     map[State]bool
	producers  map[int64]bool
	durationMs int64 // negative: any
	pattern    *regexp.Regexp
}

func (s *Shard) list(f *filter, nowMs int64) (list []wire.ListTransactionsResponseTransactionStates) {
	for id, t := range s.transactions.All() { // sorted when all are there
		switch {
		case !f.anyState && !f.states[t.state],
			len(f.producers) > 0 && !f.producers[t.ID],
			f.durationMs >= 0 && nowMs-t.startMs <= f.durationMs,
			f.pattern != nil && !f.pattern.MatchString(id):
			continue
		}
		list = append(list, wire.ListTransactionsResponseTransactionStates{TransactionalID: id, ProducerID: t.ID, TransactionState: t.state.String()})
	}
	return list
}

// DescribeTransaction describes the transaction of one transactional id.
func (c *Coordinator) DescribeTransaction(id string, done func(wire.DescribeTransactionsResponseTransactionStates)) {
	c.change(id, func(*Shard, *transaction, clock) (*transaction, error) { return nil, nil }, func(t *transaction, err error) {
		one := wire.DescribeTransactionsResponseTransactionStates{TransactionalID: id, ErrorCode: kafka.CodeOf(err)}
		switch {
		case err != nil:
		case t == nil:
			one.ErrorCode = kafka.TransactionalIDNotFound
		default:
			one.TransactionState, one.TransactionTimeoutMs, one.TransactionStartTimeMs = t.state.String(), t.timeoutMs, t.startMs
			one.ProducerID, one.ProducerEpoch = t.ID, t.Epoch
			for _, tp := range t.partitions {
				if n := len(one.Topics); n == 0 || one.Topics[n-1].Topic != tp.Topic {
					one.Topics = append(one.Topics, wire.DescribeTransactionsResponseTopics{Topic: tp.Topic})
				}
				of := &one.Topics[len(one.Topics)-1]
				of.Partitions = append(of.Partitions, tp.Partition)
			}
		}
		done(one)
	})
}

// Holds reports whether a transaction of a producer that is coordinated here is open in a partition, or has yet to be ended there.
func (c *Coordinator) Holds(producerID int64, tp kafka.TopicPartition) (held bool) {
	for _, p := range c.runtime.Partitions() {
		c.runtime.Do(p, func(s *Shard, _ time.Time) coordinator.Result {
			for _, t := range s.transactions.All() {
				held = held || t.ID == producerID && t.contains(tp)
			}
			return coordinator.Result{}
		}, func(error) { held = true }) // it is loading: nothing can be said yet
	}
	return held
}

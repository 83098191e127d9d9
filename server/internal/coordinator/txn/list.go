package txn

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/work"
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
	var pattern *regexp.Regexp
	release := func() {}
	if p := request.TransactionalIDPattern; p != nil && *p != "" {
		var err error
		if pattern, release, err = work.RequestPatterns.Compile("^(?:" + *p + ")$"); err != nil {
			response = wire.NewListTransactionsResponse()
			response.ErrorCode = kafka.InvalidRegularExpression
			if errors.Is(err, work.ErrBusy) {
				response.ErrorCode = kafka.CoordinatorLoadInProgress // which clients retry
			}
			done(response)
			return
		}
	}
	ofShard := func(s *Shard, now time.Time) []listed { return s.list(&wanted, now.UnixMilli()) }
	respond := func(list []listed, err error) {
		release()
		if response.ErrorCode = kafka.CodeOf(err); err == nil {
			slices.SortFunc(list, func(a, b listed) int { return strings.Compare(a.TransactionalID, b.TransactionalID) })
			response.TransactionStates = list
		}
		done(response)
	}
	gather := coordinator.Gather[*Shard, listed]
	// A backup asks this while commits wait. The answer needs no replication: a transaction enters PrepareCommit before its
	// first marker is sent, and leaves it after the last is acknowledged.
	if c.hold.inForce() && len(wanted.states) == 1 && wanted.states[PrepareCommit] {
		gather = coordinator.Peek
	}
	gather(runtimeOf(c), ofShard, func(list []listed, err error) {
		match := func() (then func()) {
			return func() { respond(c.matching(list, pattern)) } // so it takes no load slot, or of a wait for a producer id
		}
		if err != nil || pattern == nil {
			respond(list, err)
		} else if !c.runtime.RunAsync(match) {
			respond(nil, kafka.CoordinatorNotAvailable)
		}
	})
}

type listed = wire.ListTransactionsResponseTransactionStates

// matchTime bounds the matching of one request.
const matchTime = 10 * time.Second

// matching keeps the transactions whose ids match. It must run outside of all locks.
func (c *Coordinator) matching(list []listed, pattern *regexp.Regexp) ([]listed, error) {
	until, kept := c.o.Now().Add(matchTime), list[:0]
	late := func() bool { return c.o.Now().After(until) }
	for _, t := range list {
		id := t.TransactionalID
		if long := len(id) > work.MaxName; !long && pattern.MatchString(id) || long && pattern.MatchReader(timedID{strings.NewReader(id), late}) {
			kept = append(kept, t)
		}
		if late() {
			return nil, kafka.InvalidRegularExpression
		}
	}
	return kept, nil
}

// timedID ends early when it is late. Package regexp has no other way to interrupt a match.
type timedID struct {
	rest *strings.Reader
	late func() bool
}

func (id timedID) ReadRune() (c rune, size int, err error) {
	if id.late() {
		return 0, 0, io.EOF
	}
	return id.rest.ReadRune()
}

// filter says which transactions are listed.
type filter struct {
	anyState   bool
	states     map[State]bool
	producers  map[int64]bool
	durationMs int64 // negative: any
}

func (s *Shard) list(f *filter, nowMs int64) (list []wire.ListTransactionsResponseTransactionStates) {
	for id, t := range s.transactions.All() { // sorted when all are there
		switch {
		case !f.anyState && !f.states[t.state],
			len(f.producers) > 0 && !f.producers[t.ID],
			f.durationMs >= 0 && nowMs-t.startMs <= f.durationMs:
			continue
		}
		list = append(list, wire.ListTransactionsResponseTransactionStates{TransactionalID: id, ProducerID: t.ID, TransactionState: t.state.String()})
	}
	return list
}

// DescribeTransaction describes the transaction of one transactional id.
func (c *Coordinator) DescribeTransaction(id string, done func(wire.DescribeTransactionsResponseTransactionStates)) {
	change(c, id, func(*Shard, *transaction, clock) (*transaction, error) { return nil, nil }, func(t *transaction, err error) {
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
		runtimeOf(c).Do(p, func(s *Shard, _ time.Time) coordinator.Result {
			for _, t := range s.transactions.All() {
				held = held || t.ID == producerID && t.contains(tp)
			}
			return coordinator.Result{}
		}, func(error) { held = true }) // it is loading: nothing can be said yet
	}
	return held
}

package differential

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	rec "github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/kafka/wire/definitions"
)

// transactionRecords reads what the coordinator has stored of some transactional ids: the topic has one partition and, in a
// run, one segment.
func (s *Side) transactionRecords(ids []string) (all []stored, err error) {
	raw, err := os.ReadFile(filepath.Join(s.Dir, "__transaction_state-0", "00000000000000000000.log"))
	if err != nil {
		return nil, err
	}
	raw = raw[:batchesEnd(raw)]
	for len(raw) > 0 {
		b, rest, err := rec.Next(raw)
		if err != nil {
			return nil, err
		}
		raw = rest
		for r, err := range b.Records(nil) {
			if err != nil {
				return nil, err
			}
			key, err := wire.DecodeCoordinatorKey(wire.TransactionRecords, r.Key)
			if err != nil {
				return nil, err
			}
			id := key.(*wire.TransactionLogKey).TransactionalID
			if !slices.Contains(ids, id) {
				continue
			}
			value, version, err := wire.DecodeCoordinatorValue(wire.TransactionRecords, 0, r.Value)
			if err != nil {
				return nil, err
			}
			one := stored{group: id, kind: "TransactionLogValue", about: fmt.Sprintf("%s v%d ", id, version)}
			s.fields(&one.value, reflect.ValueOf(value).Elem(), definitions.Load().Message(value.Info().Name).Fields, version, "", "")
			all = append(all, one)
		}
	}
	return all, nil
}

// compareTransactions compares what the two coordinators stored of the transactional ids of a sequence.
func (r *Runner) compareTransactions(q *Sequence) error {
	theirs, err := r.Kafka.transactionRecords(q.Transactions)
	ours, other := r.Millrace.transactionRecords(q.Transactions)
	if err := cmp.Or(err, other); err != nil {
		return fmt.Errorf("%s: the logs of the transactions: %w", q, err)
	}
	text := func(list []stored, i int) string {
		if i >= len(list) {
			return missing
		}
		return list[i].String()
	}
	for i := range max(len(theirs), len(ours)) {
		if i >= len(theirs) || i >= len(ours) || theirs[i].about != ours[i].about {
			r.note(Difference{API: "files", Path: "transactions", Where: fmt.Sprintf("record %d", i), Kafka: text(theirs, i), Millrace: text(ours, i)}, q, "the transactions", "")
			break
		}
		for _, d := range diffLeaves(theirs[i].value, ours[i].value) {
			d.API, d.Path, d.Where = "files", "transactions."+d.Path, fmt.Sprintf("record %d, %s", i, theirs[i].about)+d.Where
			r.note(d, q, "the transactions", "")
		}
	}
	return nil
}

package txn

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
)

// stored is the record of a transaction. Before transaction.version 1, values have version 0, which older brokers can read and which
// lacks the later fields.
func stored(id string, t *transaction, transactionVersion int16) coordinator.Record {
	v := wire.NewTransactionLogValue()
	v.ProducerID, v.ProducerEpoch, v.TransactionTimeoutMs, v.TransactionStatus = t.ID, t.Epoch, t.timeoutMs, int8(t.state)
	v.TransactionLastUpdateTimestampMs, v.TransactionStartTimestampMs = t.updateMs, t.startMs
	v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion = t.previous, t.next, t.version
	if t.state == Empty { // in other states, lastEpoch derives it
		v.LastProducerEpoch = t.last
	} else {
		v.TransactionPartitions = []wire.TransactionLogValueTransactionPartitions{}
	}
	for _, tp := range t.partitions {
		if n := len(v.TransactionPartitions); n == 0 || v.TransactionPartitions[n-1].Topic != tp.Topic {
			v.TransactionPartitions = append(v.TransactionPartitions, wire.TransactionLogValueTransactionPartitions{Topic: tp.Topic})
		}
		of := &v.TransactionPartitions[len(v.TransactionPartitions)-1]
		of.PartitionIDs = append(of.PartitionIDs, tp.Partition)
	}
	return coordinator.Record{Key: &wire.TransactionLogKey{TransactionalID: id}, Value: v, Version: min(transactionVersion, 1)}
}

// tombstone is the record that deletes a transactional id.
func tombstone(id string) coordinator.Record {
	return coordinator.Record{Key: &wire.TransactionLogKey{TransactionalID: id}}
}

// restored is the transaction of a record. before is the previous state of its transactional id, or nil.
func restored(v *wire.TransactionLogValue, before *transaction) (*transaction, error) {
	if v.TransactionStatus < 0 || int(v.TransactionStatus) >= len(stateNames) {
		return nil, fmt.Errorf("unknown transaction state %d", v.TransactionStatus)
	}
	t := &transaction{
		state: State(v.TransactionStatus), Producer: Producer{v.ProducerID, v.ProducerEpoch}, previous: v.PreviousProducerID, next: v.NextProducerID,
		timeoutMs: v.TransactionTimeoutMs, startMs: v.TransactionStartTimestampMs, updateMs: v.TransactionLastUpdateTimestampMs, version: v.ClientTransactionVersion,
	}
	for _, of := range v.TransactionPartitions {
		for _, p := range of.PartitionIDs {
			t.partitions = append(t.partitions, kafka.TopicPartition{Topic: of.Topic, Partition: p})
		}
	}
	slices.SortFunc(t.partitions, comparePartitions)
	t.partitions = slices.Compact(t.partitions)
	t.last = v.LastProducerEpoch
	if t.state != Empty {
		t.last = lastEpoch(t, before)
	}
	return t, nil
}

// lastEpoch derives the producer's previous epoch, which the record does not store, for when the end of a transaction has bumped the epoch.
func lastEpoch(t, before *transaction) int16 {
	switch {
	case t.state != Ongoing && t.version >= 2:
		if t.Epoch == 0 { // the producer id is a new one
			return math.MaxInt16 - 1
		}
		return t.Epoch - 1
	case before != nil && before.Producer == t.Producer:
		return before.last
	}
	return kafka.NoProducerEpoch
}

package api

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// The versions of Produce from which on a producer knows TRANSACTION_ABORTABLE, and adds partitions to its transaction by
// writing to them (KIP-890).
const (
	produceKnowsAbortable = 11
	produceAddsPartitions = 12
)

// validateTransaction records the producer of a transactional batch. All such batches of a request must have the same producer.
func (c *produceCall) validateTransaction(e *replica.AppendEntry, first record.Batch, image *metadata.Image) {
	if e.Err = c.afterSent(e, image, nil); e.Err != nil {
		return
	}
	p := producer{first.ProducerID(), first.ProducerEpoch()}
	c.mixed = c.mixed || c.transaction.id != record.NoProducerID && c.transaction != p
	c.transaction = p
}

// admit has the coordinator verify that the request's transaction is open, for the partitions that have no records of it yet. It waits on
// the connection's goroutine, so that the producer's next request cannot overtake this one.
func (c *produceCall) admit(image *metadata.Image) {
	a := &c.append
	implicit := a.Version >= produceAddsPartitions
	verifies := c.t.verifiesTransactions(image)
	if !implicit && !verifies {
		return
	}
	a.Verified = verifies
	var indexes []int
	var partitions []kafka.TopicPartition
	var early []int // the marker of the last transaction is still on its way to them
	for i := range a.Entries {
		e := &a.Entries[i]
		h, ok := transactional(e)
		if !ok {
			continue
		}
		guard, err := c.t.o.Replicas.BeginVerification(e, &h, implicit)
		switch code := kafka.CodeOf(err); {
		case code == kafka.ConcurrentTransactions:
			early = append(early, i)
		case err != nil:
			e.Err = err
			continue
		case guard == commitlog.NoGuard:
			continue
		}
		e.Guard = guard
		indexes, partitions = append(indexes, i), append(partitions, kafka.TopicPartition{Topic: e.Topic, Partition: e.Partition})
	}
	if len(indexes) == 0 {
		return
	}
	results := make(chan []error, 1)
	if c.t.o.Transactions == nil {
		results <- slices.Repeat([]error{kafka.CoordinatorNotAvailable}, len(indexes))
	} else {
		c.t.o.Transactions.Admit(string(c.in.TransactionalID), txn.Producer{ID: c.transaction.id, Epoch: c.transaction.epoch}, partitions, implicit, func(errs []error) { results <- errs })
	}
	for i, err := range <-results {
		a.Entries[indexes[i]].Err = c.admission(err)
	}
	for _, i := range early {
		if e := &a.Entries[i]; e.Err == nil {
			h, _ := transactional(e)
			e.Guard, e.Err = c.t.o.Replicas.BeginVerification(e, &h, implicit)
		}
	}
}

// transactional returns the header of an entry's batch if that belongs to a transaction and nothing is wrong so far.
func transactional(e *replica.AppendEntry) (h record.Header, ok bool) {
	if e.Err != nil {
		return h, false
	}
	first, err := record.First(e.Records)
	if err != nil || len(first) < record.HeaderLen || first.Magic() != 2 || !first.Transactional() || first.ProducerID() == record.NoProducerID {
		return h, false
	}
	h, err = record.ParseHeader(first)
	return h, err == nil
}

// admission turns a response of the coordinator into what producers know. One that cannot be asked is NOT_ENOUGH_REPLICAS: every
// producer tries again then, and does not look for another leader. So is OPERATION_NOT_ATTEMPTED, of a partition that was refused since the
// coordinator does not know another one yet: in Kafka the producer gives those records up.
func (c *produceCall) admission(err error) error {
	version := c.append.Version
	switch code := kafka.CodeOf(err); {
	case code == kafka.None:
		return nil
	case code == kafka.ProducerFenced:
		return kafka.InvalidProducerEpoch
	case code == kafka.InvalidTxnState, code == kafka.TransactionAbortable && version < produceKnowsAbortable:
		c.withMessages = true
		return kafka.InvalidTxnState.Errorf("Partition was not added to the transaction")
	case code == kafka.NetworkException, code == kafka.CoordinatorLoadInProgress, code == kafka.CoordinatorNotAvailable, code == kafka.NotCoordinator,
		code == kafka.OperationNotAttempted,
		code == kafka.ConcurrentTransactions && version < produceAddsPartitions:
		c.withMessages = true
		return kafka.NotEnoughReplicas.Errorf("Unable to verify the partition has been added to the transaction. Underlying error: %s", code)
	default:
		return code
	}
}

// verifiesTransactions is transaction.partition.verification.enable as it is now.
func (t *Table) verifiesTransactions(image *metadata.Image) bool {
	value, _ := t.o.BrokerConfigs.Effective("transaction.partition.verification.enable", (&call{t: t, image: image}).brokerLayers()...)
	return value != "false"
}

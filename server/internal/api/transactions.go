package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// Transactions is what partitions and coordinators say to each other about transactions; the broker implements it.
type Transactions interface {
	// Admit confirms that partitions belong to a producer's open transaction, or puts them into it when implicit is true
	// (KIP-890). done gets an error or nil for each partition.
	Admit(id string, p txn.Producer, partitions []kafka.TopicPartition, implicit bool, done func([]error))
	// WriteMarkerHere ends a transaction in partitions that this node leads.
	WriteMarkerHere(m txn.Marker, partitions []kafka.TopicPartition, done func([]error))
}

// knowsFenced is, for an API, the first version that knows PRODUCER_FENCED; older ones have INVALID_PRODUCER_EPOCH for it.
func (c *call) knowsFenced(since int16, err error) kafka.ErrorCode {
	code := kafka.CodeOf(err)
	if code == kafka.ProducerFenced && c.version() < since {
		return kafka.InvalidProducerEpoch
	}
	return code
}

package codecs

import (
	"errors"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

const (
	// firstHeld is the smallest first reservation of Within. Most records and batches are smaller.
	firstHeld = 256 << 10
	// alwaysHeld is the reservation that is allowed however small the budget is. It is the default buffer.memory of Java's producer.
	alwaysHeld = 32 << 20
	// copies is the number of copies of the data in memory: decompressed, re-encoded and compressed.
	copies = 3
)

// Within runs work that keeps decompressed bytes in memory, and counts them in the budget. expected is their size, if it is known.
//
// work may hold Decompressor.MaxHeldBytes at once. If it returns record.ErrHeld, it runs again from its start with a larger reservation.
// The largest is a quarter of the budget, and beyond it the error is MESSAGE_TOO_LARGE. With a nil budget nothing is counted.
func Within(memory *budget.Budget, expected int, work func(Lease) error) error {
	return upTo(maxCounted(memory), memory, expected, work)
}

// WithinOrAlone is Within for work that must succeed for every batch that a log accepts. Beyond the largest reservation it runs alone, and
// the excess is not counted, because that would stall all other requests.
func WithinOrAlone(memory *budget.Budget, expected int, work func(Lease) error) error {
	return upTo(record.DefaultMaxBytes, memory, expected, work)
}

// maxCounted returns the largest reservation.
func maxCounted(memory *budget.Budget) int {
	if memory == nil {
		return record.DefaultMaxBytes
	}
	return int(min(max(memory.Limit()/4, alwaysHeld), record.DefaultMaxBytes))
}

func upTo(limit int, memory *budget.Budget, expected int, work func(Lease) error) error {
	for held := max(expected, invariants.Threshold(firstHeld, 64)); held <= limit; held = min(4*held, limit) {
		if err := holding(memory, held, work); !errors.Is(err, record.ErrHeld) {
			return err
		}
		if held == limit {
			break
		}
	}
	if limit == record.DefaultMaxBytes {
		return kafka.MessageTooLarge.Errorf("the decompressed records exceed %d bytes", limit)
	}
	return kafka.MessageTooLarge.Errorf("the decompressed records exceed the %d bytes that memory.budget.bytes allows at once", limit)
}

func holding(memory *budget.Budget, held int, work func(Lease) error) error {
	if memory != nil {
		release := memory.Scratch(copies * int64(min(held, maxCounted(memory))))
		defer release()
	}
	lease := acquireBoth()
	defer lease.Release()
	lease.Decompressor.MaxHeldBytes = held
	return work(lease)
}

package txns

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// ownerTimeout bounds the requests for the name of a producer, which only improves a message.
const ownerTimeout = 2 * time.Second

// Owner names the producer whose open transaction begins at an offset, as precisely as the brokers tell it.
func Owner(ctx context.Context, client *kgo.Client, tp Partition, offset int64) string {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	producers, err := Producers(ctx, client, []Partition{tp}, kafka.NoNode)
	i := slices.IndexFunc(producers, func(p Producer) bool { return p.CurrentTxnStartOffset == offset })
	if err != nil || i < 0 {
		return "its producer"
	}
	id := producers[i].ProducerID
	listed, err := List(ctx, client, Filter{Producers: []int64{id}, Longer: -1})
	if err != nil || len(listed) == 0 {
		return fmt.Sprintf("the producer with the id %d", id)
	}
	return fmt.Sprintf("the producer with the transactional id %q", listed[0].ID)
}

// Blocked is the error of a reader of committed records that waits behind an open transaction.
type Blocked struct {
	Partition Partition
	Offset    int64 // the last stable offset
	Owner     string
}

// WaitsFor describes the open transaction, in words that complete the sentence "the reader waits for".
func (b Blocked) WaitsFor() string {
	return fmt.Sprintf("the transaction that is open at offset %d of %s, until %s ends it", b.Offset, b.Partition, b.Owner)
}

func (b Blocked) Error() string {
	return "waiting for " + b.WaitsFor() + "; `millrace txn list --hanging` shows whether it must be aborted"
}

// Watch finds the open transaction behind which a reader of committed records waits. The zero value is ready.
type Watch struct{ waits map[Partition]wait }

// wait is a partition in which neither the reader nor the last stable offset has moved for some checks.
type wait struct {
	next, stable int64
	checks       int
}

// Check returns a [Blocked] if the reader's position and the last stable offset of a partition have stayed the same for minChecks calls,
// with records beyond that offset. minChecks is at least 2, because a single check cannot tell a transaction from a record that was
// written since stable was listed.
func (w *Watch) Check(ctx context.Context, client *kgo.Client, next, stable offsets.Map, minChecks int) error {
	partitions := stable.Sorted()
	// A partition whose leader does not answer is left out, because the reader reports that leader.
	ends, _ := offsets.Leaders{Client: client}.List(ctx, partitions, kafka.TimestampLatest)
	before := w.waits
	w.waits = map[Partition]wait{}
	for tp, end := range ends {
		if end <= stable[tp] {
			continue
		}
		now := wait{next: next[tp], stable: stable[tp], checks: 1}
		if was := before[tp]; was.next == now.next && was.stable == now.stable {
			now.checks += was.checks
		}
		w.waits[tp] = now
	}
	for _, tp := range partitions {
		if w.waits[tp].checks >= minChecks {
			return Blocked{tp, stable[tp], Owner(ctx, client, tp, stable[tp])}
		}
	}
	return nil
}

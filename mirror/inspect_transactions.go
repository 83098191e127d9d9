package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// A flow that reads only committed records cannot pass an open transaction, so it may look caught up while records wait. This file finds
// such transactions by comparing the source's last stable offsets with its high watermarks, and looks up their transactional ids for the
// report.

// OpenTransaction is the oldest open transaction of a partition in a flow's source. Until it ends, a flow that copies only committed
// records copies nothing from its first offset on, not even the records that other producers have committed since.
type OpenTransaction struct {
	connect.TopicPartition
	Offset  int64  // of its first record, which is the partition's last stable offset
	Records int64  // the offsets from there to the cutoff, including the transaction's own records and markers
	ID      string // the transactional id; "" if the mirror's user may not describe it, or if it has ended meanwhile
}

func (t OpenTransaction) String() string {
	name := "a transaction"
	if t.ID != "" {
		name = fmt.Sprintf("the transaction %q", t.ID)
	}
	return fmt.Sprintf("%s: %s is open at offset %d, and holds back up to %s", t.TopicPartition, name, t.Offset, amount.Of(t.Records, "record"))
}

// OpenTransactions are sorted by partition.
type OpenTransactions []OpenTransaction

// Records returns how many records the transactions hold back at most.
func (all OpenTransactions) Records() (n int64) {
	for _, t := range all {
		n += t.Records
	}
	return n
}

// transactionsBelow returns the transactions that are open below a cutoff. The last stable offsets must be listed after the cutoff. In the
// other order, any record that is written in between would look like an open transaction.
func transactionsBelow(end *cutoffOffsets, stable kadm.ListedOffsets) (open OpenTransactions) {
	stable.Each(func(o kadm.ListedOffset) {
		tp := connect.TopicPartition{Topic: o.Topic, Partition: o.Partition}
		if until := end.partitions[tp].requiredEnd; o.Offset < until {
			open = append(open, OpenTransaction{TopicPartition: tp, Offset: o.Offset, Records: until - o.Offset})
		}
	})
	slices.SortFunc(open, func(a, b OpenTransaction) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return open
}

// transactionIDsTimeout bounds the requests for transactional ids, which only improve a message.
const transactionIDsTimeout = 5 * time.Second

// nameTransactions fills in the transactional ids, as far as the cluster reveals them. A transaction is still reported without its id, so
// errors are ignored.
func (c *clusterClients) nameTransactions(ctx context.Context, open OpenTransactions) {
	if len(open) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transactionIDsTimeout)
	defer cancel()
	partitions := make([]txns.Partition, len(open))
	indexes := make(map[txns.Partition]int, len(open))
	for i, t := range open {
		partitions[i] = txns.Partition{Topic: t.Topic, Partition: t.Partition}
		indexes[partitions[i]] = i
	}
	producers, _ := txns.Producers(ctx, c.client, partitions, -1)
	owned := map[int64][]int{} // indexes of open, by producer id
	filter := txns.Filter{Longer: -1}
	for _, p := range producers {
		i := indexes[p.Partition]
		if p.CurrentTxnStartOffset >= 0 && p.CurrentTxnStartOffset <= open[i].Offset {
			owned[p.ProducerID] = append(owned[p.ProducerID], i)
			filter.Producers = append(filter.Producers, p.ProducerID)
		}
	}
	if len(owned) == 0 { // an empty filter would list all
		return
	}
	listed, _ := txns.List(ctx, c.client, filter)
	for _, l := range listed {
		for _, i := range owned[l.ProducerID] {
			open[i].ID = l.ID
		}
	}
}

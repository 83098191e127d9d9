package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// FindOpenTransactions sets Open to the first offset of an open transaction, in each lag of a consumer group that has not passed it.
func FindOpenTransactions(ctx context.Context, client *kgo.Client, lagsOfGroups ...[]Lag) {
	behind := make(map[kafka.TopicPartition][]*Lag)
	for _, lags := range lagsOfGroups {
		for i, l := range lags {
			if l.Unfinished == nil && l.Retained != nil && *l.Retained > 0 {
				behind[l.TopicPartition] = append(behind[l.TopicPartition], &lags[i])
			}
		}
	}
	// Where a leader does not answer, the whole lag counts.
	stable, _ := offsets.Leaders{Client: client, Committed: true}.List(ctx, slices.Collect(maps.Keys(behind)), kafka.TimestampLatest)
	for tp, offset := range stable {
		for _, l := range behind[tp] {
			if offset < *l.End && (l.At == nil || *l.At <= offset) {
				l.Open = &offset
			}
		}
	}
}

// BlockingTransaction describes the first open transaction before which a group has read every record, or returns "". next is the
// result of TimestampsAt for the group's positions. The sentence has the transactional id if the caller may see it.
func BlockingTransaction(ctx context.Context, client *kgo.Client, lags []Lag, next map[kafka.TopicPartition]Stamp) string {
	drained := slices.DeleteFunc(slices.Clone(lags), func(l Lag) bool { return !next[l.TopicPartition].None })
	FindOpenTransactions(ctx, client, drained)
	i := slices.IndexFunc(drained, func(l Lag) bool { return l.Open != nil })
	if i < 0 {
		return ""
	}
	l := drained[i]
	return fmt.Sprintf("A transaction is open at offset %d in partition %d of %s. Consumers with isolation.level=read_committed wait until %s ends it.",
		*l.Open, l.Partition, l.Topic, txns.Owner(ctx, client, l.TopicPartition, *l.Open))
}

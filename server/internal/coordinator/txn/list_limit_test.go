package txn

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestAPatternThatTakesMuchMemoryIsRefused(t *testing.T) {
	var code kafka.ErrorCode
	request := &wire.ListTransactionsRequest{TransactionalIDPattern: new(strings.Repeat("a{1000}", 100))}
	new(Coordinator).ListTransactions(request, func(r *wire.ListTransactionsResponse) { code = r.ErrorCode })
	if code != kafka.InvalidRegularExpression {
		t.Error(code)
	}
}

func TestAPatternIsMatchedOutsideTheShardAndInTime(t *testing.T) {
	w, id := newWorld(t, nil), strings.Repeat("a", 1000)
	w.run("init " + id)
	if got := w.run("list pattern=a*"); !strings.Contains(got, id) {
		t.Errorf("a long id is not listed: %s", got)
	}
	now := w.now
	w.c.o.Now = func() time.Time {
		w.c.Holds(0, kafka.TopicPartition{}) // needs the lock of the shard
		now = now.Add(time.Second)
		return now
	}
	if got := w.run("list pattern=a*"); !strings.Contains(got, kafka.InvalidRegularExpression.String()) || now.Sub(w.now) > 2*matchTime {
		t.Errorf("after %v: %.100s", now.Sub(w.now), got)
	}
}

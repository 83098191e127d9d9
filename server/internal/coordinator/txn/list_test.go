package txn

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/coordinatortest"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// kafka-transactions find-hanging reports an open transaction that no list has, and an operator then aborts it.
func TestListTransactionsReportsAPartitionThatIsNotLoaded(t *testing.T) {
	config, err := ParseConfig(func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	for name, openErr := range map[string]error{"its load fails": kafka.KafkaStorageError, "its load is put off": kafka.NotLeaderOrFollower} {
		open := func(int32, int32) (coordinator.Log, error) { return nil, openErr }
		c, id := New(Options{NodeID: 1, Config: config, Go: func(f func()) { f() }, Open: open}), kafka.TopicID{15: 1}
		c.Publish(coordinatortest.Change(t, metadata.Empty(), &wire.TopicRecord{Name: Topic, TopicID: id}, coordinatortest.Led(id, 0, 0)))
		var got kafka.ErrorCode
		c.ListTransactions(wire.NewListTransactionsRequest(), func(r *wire.ListTransactionsResponse) { got = r.ErrorCode })
		if got != kafka.CoordinatorNotAvailable {
			t.Errorf("%s: got %v, want %v", name, got, kafka.CoordinatorNotAvailable)
		}
	}
}

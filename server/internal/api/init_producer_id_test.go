package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/txn"
)

// txnCoordinator is one that leads nothing, with some settings.
func txnCoordinator(t *testing.T, settings map[string]string) *txn.Coordinator {
	t.Helper()
	config, err := txn.ParseConfig(func(key string) string { return settings[key] })
	if err != nil {
		t.Fatal(err)
	}
	return txn.New(txn.Options{NodeID: 1, Config: config})
}

func TestInitProducerIDOfTransactions(t *testing.T) {
	g := newGate(t)
	id, none := "t", ""
	for _, test := range []struct {
		id      *string
		timeout int32
		want    kafka.ErrorCode
		longest string // transaction.max.timeout.ms, where it is set
	}{
		{&id, 60_000, kafka.NotCoordinator, ""}, {&id, 900_000, kafka.NotCoordinator, ""}, {&id, 900_001, kafka.InvalidTransactionTimeout, ""},
		{&id, 0, kafka.InvalidTransactionTimeout, ""}, {&none, 60_000, kafka.InvalidRequest, ""},
		{&id, 1_000, kafka.NotCoordinator, "1000"}, {&id, 1_001, kafka.InvalidTransactionTimeout, "1000"}, {&id, 900_001, kafka.NotCoordinator, "2000000"},
	} {
		request := wire.NewInitProducerIdRequest()
		request.TransactionalID, request.TransactionTimeoutMs = test.id, test.timeout
		g.o.Txns = txnCoordinator(t, map[string]string{"transaction.max.timeout.ms": test.longest})
		if got := initProducerID(g.call(5), request).(*wire.InitProducerIdResponse).ErrorCode; got != test.want {
			t.Errorf("%q, timeout %d: %s, want %s", *test.id, test.timeout, got, test.want)
		}
	}
}

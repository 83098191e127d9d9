package judge

import (
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// ledger is one topic that transactions write to, wherever the cluster lives.
type ledger struct {
	addr      string
	ids       map[string]bool // the transactional ids that have written
	committed []string
}

// one writes a record in a transaction, and commits it, aborts it, or leaves it open.
func (l *ledger) one(t *testing.T, id, end string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(l.addr, ",")...), kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic("ledger"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	l.ids[id] = true
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	value := fmt.Sprintf("%s %s %d", id, end, len(l.committed))
	if err := client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr(); err != nil {
		t.Fatalf("%s: %v", value, err)
	}
	if end == "open" {
		return
	}
	if err := client.EndTransaction(ctx, kgo.TransactionEndTry(end == "commit")); err != nil {
		t.Fatalf("%s: %v", value, err)
	}
	if end == "commit" {
		l.committed = append(l.committed, value)
	}
}

// known is what the coordinator says of all transactional ids when nothing is on its way any more.
func (l *ledger) known(t *testing.T) kadm.DescribedTransactions {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(l.addr, ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for deadline := time.Now().Add(time.Minute); ; {
		all, err := kadm.NewClient(client).DescribeTransactions(t.Context())
		busy := err != nil || len(all) < len(l.ids) // a coordinator lists only the partitions that it has begun to load
		for id, one := range all {
			busy = busy || one.Err != nil || one.State == "PrepareCommit" || one.State == "PrepareAbort"
			one.Coordinator = 0
			all[id] = one
		}
		if !busy {
			return all
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the coordinator says %+v, %v", all, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// verify reads the committed records.
func (l *ledger) verify(t *testing.T) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(l.addr, ",")...), kgo.ConsumeTopics("ledger"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var got []string
	for len(got) < len(l.committed) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, l.committed) {
		t.Errorf("read %q; %q was committed", got, l.committed)
	}
}

// Transactions move from Kafka to Millrace and back, also one that is open when the node is killed: each coordinator goes on
// from what the other has stored.
func TestTransactionsMove(t *testing.T) {
	few := map[string]string{"transaction.state.log.num.partitions": "3"}
	k := oracle.Start(t, few)
	l := &ledger{addr: k.Addr, ids: make(map[string]bool)}
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(k.Addr, ",")...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, -1, nil, "ledger"); err != nil {
		t.Fatal(err)
	}
	write := func(left string) {
		for _, id := range []string{"a", "b", "c"} {
			l.one(t, id, "commit")
			l.one(t, id, "abort")
		}
		l.one(t, "b", "commit")
		l.one(t, left, "open")
	}
	write("left by Kafka")
	was := l.known(t)
	k.Kill()

	ours := filepath.Join(t.TempDir(), "ours")
	file := properties(t, k.Addr, k.ControllerAddr, few, ours)
	storage(t, "import", "--from", k.Dir, "-c", file)
	n := node.On(t, file, k.Addr, k.ControllerAddr, ours)
	if is := l.known(t); !reflect.DeepEqual(is, was) {
		t.Errorf("Kafka knew\n%+v\nand Millrace knows\n%+v", was, is)
	}
	l.one(t, "left by Kafka", "commit") // which aborts what was open
	l.verify(t)
	write("left by Millrace")
	was = l.known(t)
	n.Kill()

	back := filepath.Join(t.TempDir(), "back")
	storage(t, "export", "-c", file, "--to", back)
	file = properties(t, k.Addr, k.ControllerAddr, few, back)
	oracle.On(t, file, k.Addr, k.ControllerAddr, back)
	if is := l.known(t); !reflect.DeepEqual(is, was) {
		t.Errorf("Millrace knew\n%+v\nand Kafka knows\n%+v", was, is)
	}
	l.one(t, "left by Millrace", "commit")
	write("left at last")
	l.verify(t)
}

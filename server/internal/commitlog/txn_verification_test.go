package commitlog

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// txnLog is a log whose clients have their transactions verified.
type txnLog struct {
	t *testing.T
	*Log
}

func newTxnLog(t *testing.T) txnLog { return txnLog{t, newTestLog(t, vfs.NewMem(), testConfig())} }

func inTxn(pid int64, epoch int16, sequence int32, values ...string) sent {
	s := idem(pid, epoch, sequence, values...)
	s.txn = true
	return s
}

// verify begins a verification.
func (l txnLog) verify(s sent, implicit bool) (VerificationGuard, kafka.ErrorCode) {
	h, err := record.ParseHeader(s.batch())
	if err != nil {
		l.t.Fatal(err)
	}
	guard, err := l.BeginVerification(&h, implicit, t0)
	return guard, kafka.CodeOf(err)
}

// produce appends what a client sent, with a guard.
func (l txnLog) produce(s sent, guard VerificationGuard) kafka.ErrorCode {
	_, err := l.Append(s.batch(), AppendOptions{ProduceVersion: 12, VerifyTransaction: true, Guard: guard}, t0)
	return kafka.CodeOf(err)
}

// end appends a marker of a producer that works by a transaction.version.
func (l txnLog) end(pid int64, epoch int16, coordinatorEpoch int32, version int8) kafka.ErrorCode {
	_, err := l.Append(marker(pid, epoch, true, coordinatorEpoch), AppendOptions{Origin: Coordinator, TransactionVersion: version}, t0)
	return kafka.CodeOf(err)
}

func (l txnLog) want(what string, got, want kafka.ErrorCode) {
	l.t.Helper()
	if got != want {
		l.t.Errorf("%s: %s, want %s", what, got, want)
	}
}

func (l txnLog) stable(want int64) {
	l.t.Helper()
	if got := noError(l.LastStable(l.EndOffset())); got != want {
		l.t.Errorf("the last stable offset is %d, want %d", got, want)
	}
}

// KAFKA-14402: a Produce that was delayed until its transaction was over opened a new one, which nobody ended, and the last
// stable offset stood still for ever. Here it is refused, whether it was verified before the end or not at all.
func TestADelayedProduceOpensNoTransaction(t *testing.T) {
	for _, implicit := range []bool{false, true} {
		l := newTxnLog(t)
		epoch, version := int16(0), int8(0)
		if implicit {
			epoch, version = 1, 2 // the marker has the next epoch
		}
		late, code := l.verify(inTxn(1, 0, 0, "late"), implicit)
		l.want("a verification", code, kafka.None)
		l.want("the marker that comes first", l.end(1, epoch, 0, version), kafka.None)
		want := kafka.InvalidTxnState
		if implicit {
			want = kafka.InvalidProducerEpoch
		}
		l.want("a batch that was verified before", l.produce(inTxn(1, 0, 0, "late"), late), want)
		l.want("a batch that was not", l.produce(inTxn(1, 0, 0, "late"), NoGuard), want)
		l.want("with a guard of nobody", l.produce(inTxn(1, 0, 0, "late"), late+7), want)
		l.stable(l.EndOffset())
	}
}

// The first batch needs the guard; those behind it do not, until the end.
func TestATransactionIsVerifiedOnce(t *testing.T) {
	l := newTxnLog(t)
	guard, code := l.verify(inTxn(1, 0, 0, "a"), false)
	l.want("a verification", code, kafka.None)
	if again, _ := l.verify(inTxn(1, 0, 1, "b"), false); again != guard {
		t.Errorf("two guards, %d and %d, of one transaction", guard, again)
	}
	l.want("a batch that is not the first", l.produce(inTxn(1, 0, 1, "b"), guard), kafka.OutOfOrderSequenceNumber)
	l.want("the first", l.produce(inTxn(1, 0, 0, "a"), guard), kafka.None)
	if none, _ := l.verify(inTxn(1, 0, 1, "b"), false); none != NoGuard {
		t.Error("a transaction that is open is verified again")
	}
	l.want("the second", l.produce(inTxn(1, 0, 1, "b"), NoGuard), kafka.None)
	l.stable(0)
	l.want("its end", l.end(1, 0, 0, 0), kafka.None)
	l.stable(3)
	l.want("a third, behind the end", l.produce(inTxn(1, 0, 2, "c"), guard), kafka.InvalidTxnState)
	l.want("the same batch again is still a duplicate", l.produce(inTxn(1, 0, 1, "b"), NoGuard), kafka.None)
	if _, code := l.verify(inTxn(1, -1, 0, "a"), false); code != kafka.InvalidProducerEpoch {
		t.Errorf("an old epoch: %s", code)
	}
}

// A marker that was delayed, or sent twice, must not end the transaction after its own. With transaction.version 2 its epoch is
// that of the next transaction, which tells them apart (KIP-1228).
func TestADelayedMarkerTearsNoTransaction(t *testing.T) {
	l := newTxnLog(t)
	write := func(epoch int16, value string) {
		t.Helper()
		guard, code := l.verify(inTxn(1, epoch, 0, value), true)
		l.want("a verification", code, kafka.None)
		l.want("a batch", l.produce(inTxn(1, epoch, 0, value), guard), kafka.None)
	}
	write(0, "a")
	l.want("the marker", l.end(1, 1, 5, 2), kafka.None)
	l.want("the marker once more", l.end(1, 1, 5, 2), kafka.None)
	write(1, "b")
	l.want("the marker of the first transaction, late", l.end(1, 1, 5, 2), kafka.InvalidProducerEpoch)
	l.stable(3)
	l.want("a marker of a coordinator that was replaced", l.end(1, 2, 4, 2), kafka.TransactionCoordinatorFenced)
	l.want("the marker of the second", l.end(1, 2, 5, 2), kafka.None)
	l.stable(l.EndOffset())
}

// The next transaction may begin while the marker of the last one is still on its way: it waits, and the marker does not take
// its verification away.
func TestTheNextTransactionWaitsForTheMarker(t *testing.T) {
	l := newTxnLog(t)
	guard, _ := l.verify(inTxn(1, 0, 0, "a"), true)
	l.want("a batch", l.produce(inTxn(1, 0, 0, "a"), guard), kafka.None)
	if _, code := l.verify(inTxn(1, 1, 0, "b"), true); code != kafka.ConcurrentTransactions {
		t.Errorf("the next transaction, before the marker: %s", code)
	}
	l.want("the marker", l.end(1, 1, 0, 2), kafka.None)
	guard, _ = l.verify(inTxn(1, 1, 0, "b"), true)
	l.want("the marker once more", l.end(1, 1, 0, 2), kafka.None)
	l.want("the next transaction", l.produce(inTxn(1, 1, 0, "b"), guard), kafka.None)
}

func TestLateTransactions(t *testing.T) {
	l := newTxnLog(t)
	guard, _ := l.verify(inTxn(1, 0, 0, "a"), false)
	l.want("a batch", l.produce(inTxn(1, 0, 0, "a"), guard), kafka.None)
	if late := l.LateTransactions(t0); len(late) != 0 {
		t.Errorf("late: %v", late)
	}
	if late := l.LateTransactions(t0.Add(1e9)); len(late) != 1 || late[0].String() != "producer 1 epoch 0 in orders-0 from offset 0 on" {
		t.Errorf("late: %v", late)
	}
	l.want("its end", l.end(1, 0, 0, 0), kafka.None)
	if late := l.LateTransactions(t0.Add(1e9)); len(late) != 0 {
		t.Errorf("late behind its end: %v", late)
	}
}

// TestALogStaysInUseForAVerification: a log does not go to rest between the verification of a producer and its first batch.
func TestALogStaysInUseForAVerification(t *testing.T) {
	l := newTxnLog(t)
	first := inTxn(7, 0, 0, "a")
	guard, code := l.verify(first, true)
	l.want("the verification", code, kafka.None)
	if l.Cool() {
		t.Error("the log is cold")
	}
	l.want("the first batch", l.produce(first, guard), kafka.None)
}

package check

import "time"

// State is what a producer knows about its transaction.
//
//	Open ──▸ Committing ──▸ Committed
//	  └──▸ Aborted  └─────▸ CommitUnknown
type State uint8

const (
	Open       State = iota
	Committing       // the producer is about to send the commit
	Committed
	CommitUnknown // the commit has failed: a consumer must read all records or none
	Aborted       // the producer will never commit it
)

// Transaction joins records that share an outcome. The zero value is open.
type Transaction struct {
	state   State
	changed time.Time
	first   delivery // of the first record that was validated while the outcome was unknown
}

// Enter changes the state.
func (t *Transaction) Enter(now time.Time, state State) { t.state, t.changed = state, now }

func (t *Transaction) mayBeVisible() bool { return t.state != Open && t.state != Aborted }

func (t *Transaction) outcome() outcome {
	return [...]outcome{Open: pending, Committing: pending, Committed: required, CommitUnknown: optional, Aborted: forbidden}[t.state]
}

// contradicts notes whether a record was read, and reports whether that differs from an earlier record of the transaction.
func (t *Transaction) contradicts(d delivery) bool {
	if d != received && d != skipped {
		return false
	}
	if t.first == awaited {
		t.first = d
	}
	return d != t.first
}

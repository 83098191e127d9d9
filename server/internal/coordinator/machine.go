package coordinator

import (
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Machine is the replicated state of one partition. The shard calls it under its lock: nothing here runs at the same
// time for one partition.
type Machine interface {
	// Replay applies one record to the state. State that is in the log must change in no other way. offset is the record's own. by is
	// the producer of the batch: NoProducer, unless the record belongs to an open transaction and takes effect only when EndTxn
	// commits it. An error means that the record contradicts the state. The caller reuses key and value themselves; what they point to
	// may be kept.
	Replay(offset int64, by Producer, r Record) error
	// EndTxn replays the marker of a transaction. by is the producer as the marker names it.
	EndTxn(offset int64, by Producer, commit bool) error
	// Loaded is called when the whole log was replayed, before the first request: timers can be set here.
	Loaded(now time.Time)
	// Expire decides what follows from a timer that is due. A timer may outlive what it was set for.
	Expire(t Timer, now time.Time) Result
	// Unloaded is called when the shard ends. It returns functions that answer the requests still waiting in the machine with the
	// error why. They are called outside of the lock.
	Unloaded(why error) []func()
}

// Record is one record of a coordinator's topic.
type Record struct {
	Key wire.Message
	// Value is nil for a tombstone: it deletes what the key names.
	Value wire.Message
	// Version is the version in which the value is stored.
	Version int16
	// Headers are stored with the value. On replay they are valid only during the call.
	Headers []record.RecordHeader
}

// Producer identifies the producer whose transaction records belong to.
type Producer struct {
	ID    int64
	Epoch int16
}

// NoProducer is the producer of records that belong to no transaction.
var NoProducer = Producer{ID: kafka.NoProducerID, Epoch: kafka.NoProducerEpoch}

// Marker ends a transaction in this partition.
type Marker struct {
	Producer
	CoordinatorEpoch int32
	Commit           bool
}

// Result is the outcome of a decision.
type Result struct {
	// Records are appended and replayed in this order, all in one batch or, when Split is true and they are too
	// many for one, in several.
	Records []Record
	Split   bool
	// Kept says that the machine's state has already changed, and the records only need to be appended. Replaying them in a load must
	// give the same state.
	Kept bool
	// Producer is set when the records belong to its transaction: they get a batch of their own.
	Producer *Producer
	// Marker, when set, is appended behind the records.
	Marker *Marker
	// Then is called, outside of the lock and in this order, when the records and everything the decision saw are
	// committed, with nil; or with an error, when that cannot be said. The error carries a code that sends a client
	// to look for the coordinator, or to try again.
	Then []func(err error)
	// Undo is called, under the lock, when the records could not be appended. It restores the machine's state that is not in the log;
	// the journal undoes what was replayed.
	Undo func()
}

// Reply returns a Result without records. Its answer waits until the state that it saw is committed.
func Reply(then func(err error)) Result { return Result{Then: []func(error){then}} }

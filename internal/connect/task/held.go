package task

import (
	"context"

	"github.com/millrace-io/millrace/connect"
)

// holder is a source task with the only copy of its records, such as one that receives syslog. No successor can read them again, so they
// are still written when the task is stopped, for up to FlushTimeout.
type holder interface {
	// Held returns the records that Poll has not returned. It is called once, after the task's goroutines have ended.
	Held() []connect.SourceRecord
}

// producing returns the context in which polled records are transformed and converted.
func (r *source) producing() context.Context {
	if r.holder != nil {
		return r.sending
	}
	return r.ctx
}

// produceHeld sends the remaining records of a holder whose context has ended.
func (r *source) produceHeld() error {
	if r.holder == nil {
		return nil
	}
	r.group.Wait()
	records := r.holder.Held()
	r.Stats.Polled.Add(int64(len(records)))
	return r.produce(records)
}

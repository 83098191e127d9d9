package worker

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/store"
)

// factStore implements connect.FactStore. It keeps facts with the source offsets, but under an owner of their own, which no reset touches:
//
//	["__millrace.facts.NAME",{"class":"CLASS","kind":"KIND","subject":"public.users","system":"shop"}]    {"fact":"JSON"}
//
// Release 0.10.0 and Apache Kafka's workers take the record for a position of a deleted connector, and keep it.
type factStore struct {
	w       *Worker
	offsets store.ConnectorOffsets
	class   string
	// mayWrite is called before each write, and refuses it with an error. Nil allows every write.
	mayWrite func(context.Context) error
}

// factsOf returns the facts of a connector. Those with an empty name and the zero class are the worker's own.
func (w *Worker) factsOf(connector string, class plugin.Connector) factStore {
	s := factStore{w: w, offsets: w.offsets.Of("__millrace.facts." + connector)}
	switch {
	case class.Source != nil:
		s.class = class.Source.Class
	case class.Sink != nil:
		s.class = class.Sink.Class
	}
	return s
}

// readOnly returns the store for calls that must change nothing.
func (s factStore) readOnly() factStore {
	s.mayWrite = func(context.Context) error { return connect.ErrFactsReadOnly }
	return s
}

// facts returns the store of a run. A task that another worker may have taken over does not write.
func (r *run) facts(class plugin.Connector) factStore {
	s := r.w.factsOf(r.unit.Connector, class)
	switch {
	case r.unit.Task < 0:
		return s.readOnly()
	case r.lease != nil:
		s.mayWrite = r.owned
	}
	return s
}

// LoadFacts implements connect.FactStore. It waits for the open transactions of exactly-once sources, which hide the records behind them.
func (s factStore) LoadFacts(ctx context.Context, kind, system string) (map[string]string, error) {
	if s.w.topics != nil {
		if err := s.w.topics.Settle(ctx, keyOffsetTopic.Get(s.w.settings)); err != nil {
			return nil, connect.Retry(fmt.Errorf("reading the facts %q from the offsets topic: %w", kind, err))
		}
	}
	all := map[string]string{}
	for _, e := range s.offsets.All() {
		if key := e.Partition; key.Text("class") == s.class && key.Text("kind") == kind && key.Text("system") == system {
			all[key.Text("subject")] = e.Offset.Text("fact")
		}
	}
	return all, nil
}

// StoreFact implements connect.FactStore.
func (s factStore) StoreFact(ctx context.Context, kind, system, subject, text string) (err error) {
	if s.mayWrite != nil {
		if err := s.mayWrite(ctx); err != nil {
			return err
		}
	}
	key := connect.Fields{"class": s.class, "kind": kind, "system": system, "subject": subject}
	var value connect.Fields
	if text != "" {
		value = connect.Fields{"fact": text}
	}
	if s.w.topics != nil { // the record takes effect when it is read back, so all workers apply the same order
		err = s.w.offsets.Write(ctx, []store.Record{s.offsets.Record(key, value)})
	} else {
		err = s.offsets.Store(ctx, map[*connect.Partition]connect.Fields{connect.NewPartition(key, nil): value})
	}
	if err != nil {
		return connect.Retry(fmt.Errorf("storing the fact %q about %s: %w", kind, subject, err))
	}
	return nil
}

package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// produced calls a function with each record that a client has written.
type produced func(*kgo.Record)

func (f produced) OnProduceRecordUnbuffered(r *kgo.Record, err error) {
	if err == nil {
		f(r)
	}
}

// ClaimBesideALateRecord has a new leader begin its term while a record of the former one is still on its way; own says that both are the same
// instance. It returns the keys that the new leader has written, and that of the late record.
func ClaimBesideALateRecord(ctx context.Context, kafka []kgo.Opt, own bool) (written []string, late string, err error) {
	var r *Registry
	record := state.SetConfig("s", &state.Config{CompatibilityLevel: "NONE"})
	record.Leader = state.Leader{Epoch: 0, Instance: "former"}
	hook := produced(func(now *kgo.Record) { // stands for what reads the topic
		records := []*kgo.Record{now}
		if written = append(written, string(now.Key)); len(written) == 1 {
			if own {
				record.Leader.Instance = r.instance
			}
			after := r.log.record(record)
			after.Offset = now.Offset + 1
			records = append(records, after)
		}
		r.log.apply(records)
	})
	if r, err = New(Config{Kafka: append(kafka, kgo.WithHooks(hook)), URL: "http://127.0.0.1:1"}); err != nil {
		return nil, "", err
	}
	if r.log, err = openJournal(ctx, &r.cfg); err != nil {
		return nil, "", err
	}
	defer r.log.close()
	r.log.mine = r.instance
	r.leader.Store(&leader{self: true})
	_, err = r.claim(ctx, state.Leader{})
	return written, string(record.Key), err
}

// RepairAfterATimeout has a leader repair late records of subjects whose names have these lengths, first without time for it. It returns
// the key of the last record, and the last key that the leader has written.
func (r *Registry) RepairAfterATimeout(ctx context.Context, lengths ...int) (late, last string, err error) {
	r.cfg.Kafka = append(r.cfg.Kafka, kgo.WithHooks(produced(func(now *kgo.Record) { // stands for what reads the topic
		last = string(now.Key)
		r.log.apply([]*kgo.Record{now})
	})))
	if r.log, err = openJournal(ctx, &r.cfg); err != nil {
		return "", "", err
	}
	defer r.log.close()
	term, err := r.fence(ctx, state.Leader{})
	if err != nil {
		return "", "", err
	}
	var record state.Record
	for _, n := range lengths {
		record = state.SetConfig(strings.Repeat("s", n), &state.Config{CompatibilityLevel: "NONE"})
		record.Leader = state.Leader{Instance: "former"}
		r.log.apply([]*kgo.Record{r.log.record(record)})
	}
	over, cancel := context.WithTimeout(ctx, 0)
	defer cancel()
	if _, err = r.fence(over, term); err == nil {
		return "", "", errors.New("the first repair has not timed out")
	}
	_, err = r.fence(ctx, state.Leader{})
	return string(record.Key), last, err
}

// RepairInShortAttempts has a leader repair late records in three attempts, each of which is cancelled during its second batch. It returns
// the number of keys that were never written.
func (r *Registry) RepairInShortAttempts(ctx context.Context) (unrepaired int, err error) {
	const attempts = 3
	late, written, cancel := map[string]bool{}, 0, func() {}
	r.cfg.Kafka = append(r.cfg.Kafka, kgo.WithHooks(produced(func(now *kgo.Record) { // stands for what reads the topic
		delete(late, string(now.Key))
		if written++; written > restoreBatch {
			cancel()
		}
		r.log.apply([]*kgo.Record{now})
	})))
	if r.log, err = openJournal(ctx, &r.cfg); err != nil {
		return 0, err
	}
	defer r.log.close()
	term, err := r.fence(ctx, state.Leader{})
	if err != nil {
		return 0, err
	}
	for n := range attempts * restoreBatch {
		record := state.SetMode(fmt.Sprint(n), "READONLY")
		late[string(record.Key)] = true
		r.log.stale = append(r.log.stale, record)
	}
	for range attempts {
		attempt, stop := context.WithCancel(ctx)
		written, cancel = 0, stop
		err = r.log.repair(attempt, term)
		stop()
	}
	return len(late), err
}

// RegisterJudged registers a fixed type of Avro as a request does. It calls a function after each judgement, before the writer has it.
func (r *Registry) RegisterJudged(ctx context.Context, subject, name string, judged func()) error {
	request := schemaRequest{Schema: format.Schema{Text: `{"type":"fixed","name":"` + name + `","size":1}`}}
	_, err := r.register(&call{Request: new(http.Request), ctx: ctx}, func(s *state.Snapshot) (decision, error) {
		j, err := r.evaluate(ctx, s, subject, request, false, false)
		judged()
		return j, err
	})
	return err
}

// WriteAroundARefusedRecord writes a batch of three changes, of which the second cannot be applied. It returns how many got an answer.
func (r *Registry) WriteAroundARefusedRecord(ctx context.Context) (answered int, err error) {
	r.cfg.Kafka = append(r.cfg.Kafka, kgo.WithHooks(produced(func(now *kgo.Record) { r.log.apply([]*kgo.Record{now}) })))
	if r.log, err = openJournal(ctx, &r.cfg); err != nil {
		return 0, err
	}
	defer r.log.close()
	r.log.mine = r.instance
	r.leader.Store(&leader{self: true})
	var batch []*change
	for _, record := range []state.Record{state.SetMode("a", "READONLY"), {Key: []byte("no JSON")}, state.SetMode("b", "READONLY")} {
		decide := func(*state.Snapshot) ([]state.Record, error) { return []state.Record{record}, nil }
		batch = append(batch, &change{decide, make(chan error, 1)})
	}
	r.writeBatch(ctx, state.Leader{}, batch)
	for _, c := range batch {
		answered += len(c.done)
	}
	return answered, nil
}

// Patterns returns those of all routes.
func Patterns() []string { return slices.Collect(maps.Keys(new(Registry).table())) }

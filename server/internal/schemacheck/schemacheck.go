// Package schemacheck validates the records that clients produce against a schema registry.
//
// A topic may have two kinds of validation. A contract checks the content of each value against the versions of one subject (contract.go,
// subject.go). Confluent's schema validation checks only that the id of a key or a value is registered (ids.go, id_cache.go).
//
// Only the handler of Produce calls it. Followers, links and restores append what they fetch, and are never validated.
//
// What the registry has once confirmed stays valid until it says that the schema is permanently deleted, so an outage stops no known schema.
package schemacheck

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Options are what a Validator needs of its broker.
type Options struct {
	NodeID int32
	// Setting returns a setting of BrokerKeys.
	Setting func(key string) (value string, set bool)
	Budget  *budget.Budget
}

// Validator has the topics with validation, and what the registry has said about their schemas.
type Validator struct {
	nodeID   int32
	budget   *budget.Budget
	registry *registry
	ids      *idCache
	memory   *schemaMemory

	// topics is nil while no topic has validation. Publish replaces the map, and nothing changes it.
	topics atomic.Pointer[map[string]*Topic]

	tasks tasks

	mu       sync.Mutex
	image    *metadata.Image
	subjects map[string]*subject
}

// tasks owns the goroutines that ask the registry.
type tasks struct {
	ctx    context.Context
	cancel context.CancelFunc
	mu     sync.Mutex // orders start before the end of close
	wg     sync.WaitGroup
}

// start runs a function in a goroutine, unless the tasks are closed.
func (t *tasks) start(run func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() == nil {
		t.wg.Go(run)
	}
}

func (t *tasks) close() {
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	t.wg.Wait()
}

// New returns a validator that knows no topic yet. If the trust store cannot be used, each request to the registry fails with that error.
func New(o Options) *Validator { return newValidator(o, newRegistry(o.Setting)) }

func newValidator(o Options, r *registry) *Validator {
	v := &Validator{nodeID: o.NodeID, budget: o.Budget, registry: r, memory: &schemaMemory{budget: o.Budget}, subjects: map[string]*subject{}}
	v.tasks.ctx, v.tasks.cancel = context.WithCancel(context.Background())
	v.ids = newIDCache(r, &v.tasks)
	return v
}

// Close ends the requests to the registry.
func (v *Validator) Close() {
	v.tasks.close()
	v.registry.client.CloseIdleConnections()
}

// Topic is the validation of one topic. It is immutable.
type Topic struct {
	v    *Validator
	name string

	keys, values               bool // whether their ids are checked
	keyStrategy, valueStrategy string

	mode    contract.Mode
	subject *subject // nil without a contract

	counts *counts // outlives a change of the settings
}

// Of returns the validation of a topic, or nil if it has none. The validator may be nil.
func (v *Validator) Of(topic string) *Topic {
	if v == nil {
		return nil
	}
	return v.all()[topic]
}

func (v *Validator) all() map[string]*Topic {
	if topics := v.topics.Load(); topics != nil {
		return *topics
	}
	return nil
}

// Publish is a metadata.Publisher. It must precede the broker's, so that a new topic accepts no record before its settings apply.
func (v *Validator) Publish(image *metadata.Image, delta *metadata.Delta) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.image = image
	before := v.all()
	var after map[string]*Topic
	for changed := range delta.ChangedConfigs() {
		name, settings := changed.Name, image.Config(changed.Type, changed.Name)
		if changed.Type != kafka.ResourceTopic || before[name] == nil && !contract.NeedsRegistry(settings) {
			continue
		}
		if after == nil {
			after = make(map[string]*Topic, len(before)+1)
			maps.Copy(after, before)
		}
		if delete(after, name); contract.NeedsRegistry(settings) {
			after[name] = v.newTopic(name, settings, before[name])
		}
	}
	if after != nil {
		v.topics.Store(&after)
		v.assignSubjects(after)
	}
}

// newTopic reads the settings of a topic. The caller holds mu.
func (v *Validator) newTopic(name string, settings map[string]string, before *Topic) *Topic {
	t := &Topic{
		v: v, name: name, keys: config.IsTrue(settings[contract.KeyIDsKey]), values: config.IsTrue(settings[contract.ValueIDsKey]),
		keyStrategy: settings[keyStrategyKey], valueStrategy: settings[valueStrategyKey], mode: contract.ModeOf(settings), counts: new(counts),
	}
	if before != nil {
		t.counts = before.counts
	}
	if t.mode != contract.None {
		subjectName := contract.SubjectOf(name, settings)
		if v.subjects[subjectName] == nil {
			v.subjects[subjectName] = v.followSubject(subjectName)
		}
		t.subject = v.subjects[subjectName]
	}
	return t
}

// assignSubjects tells each subject its topics, and drops the subjects that have none. The caller holds mu.
func (v *Validator) assignSubjects(topics map[string]*Topic) {
	for _, s := range v.subjects {
		s.topics = nil
	}
	for name, t := range topics {
		if t.subject != nil {
			t.subject.topics = append(t.subject.topics, name)
		}
	}
	for name, s := range v.subjects {
		if s.topics == nil {
			s.stop()
			delete(v.subjects, name)
		}
	}
}

// hosts reports whether this broker has a replica of a topic of the subject. A follower loads the schemas too, since it may become the leader
// while the registry is unavailable.
func (v *Validator) hosts(s *subject) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(s.topics, func(name string) bool {
		t := v.image.Topic(name)
		return t != nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.HasReplica(v.nodeID) })
	})
}

// Verdict is the result of validating a batch.
type Verdict struct {
	// Err refuses the batch. With INVALID_RECORD, Records names the invalid ones.
	Err     error
	Records []record.RecordError

	invalid   int64  // records; they are stored if Err is nil
	unchecked int64  // records that the reporting mode has let pass without a verdict
	example   string // describes one violation, without any content of the record
}

// maxRecordErrors bounds the records that a response names.
const maxRecordErrors = 10_000

// Check validates what a client has sent for one partition. It may wait for the registry, unless the topic has only a contract that reports.
// Bytes that are no batch, and further batches, are left to the log, which refuses them. received is when the request arrived.
func (t *Topic) Check(records []byte, received time.Time) Verdict {
	batch, _, err := record.Next(records)
	if err != nil || batch == nil {
		return Verdict{}
	}
	if t.keys || t.values {
		if verdict := t.checkIDs(batch); verdict.Err != nil {
			return verdict
		}
	}
	switch t.mode {
	case contract.Report:
		return t.report(batch)
	case contract.Reject:
		return t.enforce(batch, received)
	}
	return Verdict{}
}

// unavailable is the verdict on a batch whose schemas the registry cannot be asked for.
func (t *Topic) unavailable(cause error) Verdict {
	if t.v.registry.configured() {
		return Verdict{Err: kafka.RequestTimedOut.Errorf("the schemas of the topic cannot be loaded: %v", cause)} // the client retries
	}
	err := kafka.InvalidRecord.Errorf("the topic validates schemas, but broker %d has no %s", t.v.nodeID, registryKey)
	return Verdict{Err: err, Records: []record.RecordError{{Message: *kafka.MessageOf(err)}}}
}

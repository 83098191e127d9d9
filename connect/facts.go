package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// Facts are what a connector has learned and must not forget, such as the former name of a masked column. Unlike a position, a fact
// survives a reset of the offsets. It also survives a change of the configuration, and a deletion of the connector.
//
// Only a connector with the same name and class, which asks for the same Kind and System, sees a fact. Each fact has a subject, such as
// a table, and a value that encoding/json can write and read. That JSON is a stored format.
//
// The methods find the store in their context, which must derive from one that the worker has passed to the connector. Each call may
// ask the brokers, so a task reads its facts when it starts or meets a new subject, and not for each record.
type Facts[T any] struct {
	// Kind is a constant name for what these facts say.
	Kind string
	// System identifies the other system, such as a database, so that a connector that reuses the name for another one starts
	// without facts. It must have no secrets, and nothing that changes while the system stays the same.
	System string
}

// Load returns the fact about a subject. It sees every Store that has returned, on any worker.
func (f Facts[T]) Load(ctx context.Context, subject string) (value T, found bool, err error) {
	stored, err := factStoreOf(ctx).LoadFacts(ctx, f.Kind, f.System)
	text, found := stored[subject]
	if err != nil || !found {
		return value, false, err
	}
	value, err = f.decode(subject, text)
	return value, err == nil, err
}

// All is Load for every subject.
func (f Facts[T]) All(ctx context.Context) (map[string]T, error) {
	stored, err := factStoreOf(ctx).LoadFacts(ctx, f.Kind, f.System)
	if err != nil {
		return nil, err
	}
	all := make(map[string]T, len(stored))
	for subject, text := range stored {
		if all[subject], err = f.decode(subject, text); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (f Facts[T]) decode(subject, text string) (value T, err error) {
	if err = json.Unmarshal([]byte(text), &value); err != nil {
		err = fmt.Errorf("the stored fact %q about %s is invalid: %w", f.Kind, subject, err)
	}
	return value, err
}

// Store replaces the fact about a subject, and returns when it is durable. It is no part of a task's transaction, so a task stores a
// fact before it acts on it. If two tasks store a fact about the same subject, the later one stays.
func (f Facts[T]) Store(ctx context.Context, subject string, value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encoding the fact %q about %s: %w", f.Kind, subject, err)
	}
	return factStoreOf(ctx).StoreFact(ctx, f.Kind, f.System, subject, string(text))
}

// Forget durably removes the fact about a subject.
func (f Facts[T]) Forget(ctx context.Context, subject string) error {
	return factStoreOf(ctx).StoreFact(ctx, f.Kind, f.System, subject, "")
}

// FactStore holds the [Facts] of one connector. It is implemented by what runs connectors, and may be called from any goroutine.
type FactStore interface {
	// LoadFacts returns the JSON of each fact, by subject.
	LoadFacts(ctx context.Context, kind, system string) (map[string]string, error)
	// StoreFact returns when the JSON is durable. An empty text removes the fact.
	StoreFact(ctx context.Context, kind, system, subject, text string) error
}

// ErrFactsReadOnly is the error of storing a fact in a call that must change nothing, such as Validate, or outside a worker.
var ErrFactsReadOnly = errors.New("only a task can store facts")

type factStoreKey struct{}

// WithFactStore is for what runs connectors. It returns a context in which [Facts] use the store.
func WithFactStore(ctx context.Context, s FactStore) context.Context {
	return context.WithValue(ctx, factStoreKey{}, s)
}

func factStoreOf(ctx context.Context) FactStore {
	if s, found := ctx.Value(factStoreKey{}).(FactStore); found {
		return s
	}
	return noFacts{}
}

// noFacts is the store outside a worker, as when a command checks a configuration file.
type noFacts struct{}

func (noFacts) LoadFacts(context.Context, string, string) (map[string]string, error) { return nil, nil }

func (noFacts) StoreFact(context.Context, string, string, string, string) error {
	return ErrFactsReadOnly
}

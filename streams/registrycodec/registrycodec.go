// Package registrycodec reads and writes the keys and values of a topology with the schemas of a schema registry: Avro, JSON Schema or
// Protobuf, in the wire format of Confluent's serializers.
package registrycodec

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/registry/serde"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
	"github.com/millrace-io/millrace/streams/internal/destination"
)

// New returns a codec for a struct or map, or for a pointer to a Protobuf message. It reads records of any compatible schema. When it
// first writes, it registers its own under the subject of the topic; add serde.Key for keys.
//
// Stores and repartition topics have their own subjects. If the application only reads the topic, an output topic gets its own subject as
// well, and the input's subject is changed only if the application may not write those. With serde.RecordName, inputs and outputs share
// one subject.
//
// New sends no request. While the registry is unavailable, the application retries the record and does not call OnError.
func New[T any](registry *serde.Registry, topic string, schema serde.Schema, options ...serde.Option) (codec.Codec[T], error) {
	c := &registered[T]{topic: topic, open: func(more ...serde.Option) (*serde.Serde, error) {
		return registry.Serde(context.Background(), schema, slices.Concat(options, more)...)
	}}
	if len(schema.References) == 0 { // references need the registry, so such a schema is parsed at the first record
		if _, err := c.load(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

type registered[T any] struct {
	topic  string
	open   func(more ...serde.Option) (*serde.Serde, error)
	opened atomic.Pointer[serde.Serde]
}

func (c *registered[T]) load() (*serde.Serde, error) {
	if s := c.opened.Load(); s != nil {
		return s, nil
	}
	s, err := c.open()
	if err != nil {
		return nil, fmt.Errorf("the schema for the topic %s: %w", c.topic, err)
	}
	c.opened.Store(s)
	return s, nil
}

func (c *registered[T]) Append(dst []byte, value T) ([]byte, error) {
	s, err := c.load()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", streams.ErrRetry, err)
	}
	return s.Append(context.Background(), dst, c.topic, value)
}

func (c *registered[T]) Decode(src []byte) (T, error) { return c.DecodeFrom("", false, src) }

// DecodeFrom implements destination.Reader.
func (c *registered[T]) DecodeFrom(topic string, key bool, src []byte) (value T, err error) {
	s, err := c.load()
	if err != nil { // a missing reference is not the fault of the record
		return value, fmt.Errorf("%w: %w", streams.ErrRetry, err)
	}
	ctx := serde.ForTopic(context.Background(), topic, key)
	if t := reflect.TypeFor[T](); t.Kind() == reflect.Pointer {
		value = reflect.New(t.Elem()).Interface().(T)
		return value, s.Decode(ctx, src, value)
	}
	err = s.Decode(ctx, src, &value)
	return value, err
}

// WritesSchemaID implements destination.SchemaCodec.
func (c *registered[T]) WritesSchemaID() {}

// For implements destination.Codec.
func (c *registered[T]) For(to destination.Topic) codec.Codec[T] {
	foreign := to.Inputs(c.topic) && !to.Outputs(c.topic)
	if !to.Internal && !foreign {
		return c
	}
	return &redirected[T]{registered: c, to: to, foreign: foreign}
}

// redirected writes another topic than the one that the codec was made for.
type redirected[T any] struct {
	*registered[T]
	to      destination.Topic
	foreign bool // the subject of the codec's topic belongs to another application
	chosen  atomic.Pointer[registered[T]]
}

func (c *redirected[T]) Append(dst []byte, value T) ([]byte, error) {
	writer := c.chosen.Load()
	if writer == nil {
		var err error
		if writer, err = c.choose(value); err != nil {
			return nil, err
		}
		c.chosen.Store(writer)
	}
	return writer.Append(dst, value)
}

// choose registers the schema under the subject of the destination, and returns the codec that writes. An id that the schema has under
// the subject of the codec's topic takes precedence: stored keys contain it, and the application may have no access to other subjects.
func (c *redirected[T]) choose(value T) (*registered[T], error) {
	own, existing := c.variant(c.to.Name), c.variant(c.topic, serde.LookUp())
	if c.to.Internal { // other strategies share subjects between topics
		own = c.variant(c.to.Name, serde.Subjects(serde.TopicName))
	}
	_, ownErr := own.Append(nil, value)
	if _, err := existing.Append(nil, value); !refused(err) {
		return existing, err
	}
	if !refused(ownErr) || c.foreign && status(ownErr) == http.StatusConflict {
		return own, ownErr
	}
	if _, err := c.registered.Append(nil, value); err != nil { // the refusal may be temporary, so the next attempt chooses again
		return nil, fmt.Errorf("%v; %w", ownErr, err) // only err decides whether the record is retried
	}
	if c.foreign {
		// Verdict: harmless.
		slog.Warn("streams: the schema registry refused the subject of the destination topic, so this application has registered its "+
			"schema under the subject of the input topic. That can block schema changes of the input's producers; allow the "+
			"application to write the destination's subject", "input", c.topic, "destination", c.to.Name, "error", ownErr)
	}
	return c.registered, nil
}

func (c *registered[T]) variant(topic string, options ...serde.Option) *registered[T] {
	return &registered[T]{topic: topic, open: func(...serde.Option) (*serde.Serde, error) { return c.open(options...) }}
}

// refused reports whether the registry has answered that it lacks or rejects a schema, or denies access to a subject.
func refused(err error) bool {
	refusals := []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity}
	return slices.Contains(refusals, status(err))
}

// status returns the HTTP status of an error of the registry, or 0.
func status(err error) int {
	if answer, answered := errors.AsType[*sr.ResponseError](err); answered {
		return answer.StatusCode
	}
	return 0
}

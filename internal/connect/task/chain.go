package task

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/transform"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/weight"
)

// transform applies the chain of transforms to a record. keep is false if a transform has filtered the record out.
func (s *Spec) transform(ctx context.Context, r *connect.Record) (keep bool, err error) {
	return s.applySteps(ctx, s.Steps, r)
}

// SchemaNeeder is a sink task or a converter whose format stores the types of values, such as Parquet or Avro.
type SchemaNeeder interface {
	NeedsSchemas() bool
}

// AskForSchemas tells the transforms if the destination of their records is a [SchemaNeeder].
func (s *Spec) AskForSchemas(destination any) {
	if named, is := destination.(Named); is {
		destination = named.Converter
	}
	if d, is := destination.(SchemaNeeder); !is || !d.NeedsSchemas() {
		return
	}
	for _, step := range s.Steps {
		if t, can := step.Apply.(interface{ GiveSchemas() }); can {
			t.GiveSchemas()
		}
	}
}

// errPartsRefused is the error for a record that a transform has split, in a connector that cannot write the parts. errors.tolerance applies to
// it.
var errPartsRefused error = &stageError{stageTransform, "the chain of transforms",
	errors.New("the record was split into several, which only the Elasticsearch, HTTP and S3 sinks can write")}

func (s *Spec) applySteps(ctx context.Context, steps []Step, r *connect.Record) (keep bool, err error) {
	topic, truncation := r.Topic, len(steps) > 0 && envelope.IsTruncation(r)
	for i := range steps {
		step := &steps[i]
		if step.If != nil {
			fits := false
			if err := s.attempt(ctx, stageTransform, step.Class, func() error { fits = step.If(r); return nil }); err != nil {
				return false, err
			}
			if fits == step.Negate {
				continue
			}
		}
		err := s.attempt(ctx, stageTransform, step.Class, func() (err error) {
			keep, err = transform.Apply(step.Apply, r)
			return err
		})
		if truncation && err == nil {
			truncation = s.checkTruncation(step, topic, r, keep)
		}
		if err != nil || !keep {
			return false, err
		}
		if len(r.Parts) > 0 {
			return s.applyToParts(ctx, steps[i+1:], r)
		}
	}
	return true, nil
}

// applyToParts applies the rest of the chain to each part of a record. An error of one part is the error of the record.
func (s *Spec) applyToParts(ctx context.Context, steps []Step, r *connect.Record) (keep bool, err error) {
	kept := r.Parts[:0]
	for _, part := range r.Parts {
		switch keep, err := s.applySteps(ctx, steps, &part); {
		case err != nil:
			return false, err
		case len(part.Parts) > 0:
			return false, errors.New("a second transform has split a part of the record again")
		case keep:
			kept = append(kept, part)
		}
	}
	r.Parts = kept
	return len(kept) > 0, nil
}

// scratch is where a converter writes, so that its result takes one allocation of the right size.
type scratch struct {
	headers   []connect.RawHeader // in headerBuf, unless they are many or a converter has replaced them
	headerBuf [8]connect.RawHeader
	bytes     [16 << 10]byte
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// encode turns a record into its bytes.
func (s *Spec) encode(ctx context.Context, r *connect.Record, out *kgo.Record) (err error) {
	if len(r.Parts) > 0 {
		return errPartsRefused
	}
	buffer := scratches.Get().(*scratch)
	defer scratches.Put(buffer)
	convert := func(stage string, c connect.Converter, headers *[]connect.RawHeader, d connect.Datum) (b []byte, err error) {
		err = s.attempt(ctx, stage, class(c), func() (err error) {
			b, err = c.Encode(buffer.bytes[:0], r.Topic, headers, d)
			return err
		})
		if len(b) <= len(buffer.bytes) {
			b = slices.Clone(b)
		}
		return b, err
	}
	buffer.headers = buffer.headerBuf[:0]
	for _, h := range r.Headers {
		value, err := convert(stageHeader, s.Header, nil, h.Value)
		if err != nil {
			return err
		}
		buffer.headers = append(buffer.headers, connect.RawHeader{Key: h.Key, Value: value})
	}
	if out.Key, err = convert(stageKey, s.Key, &buffer.headers, r.Key); err != nil {
		return err
	}
	if out.Value, err = convert(stageValue, s.Value, &buffer.headers, r.Value); err != nil {
		return err
	}
	out.Topic, out.Timestamp, out.Partition = r.Topic, r.Time, -1
	if r.Partition != nil {
		out.Partition = *r.Partition
	}
	if headers := buffer.headers; len(headers) > 0 {
		out.Headers = make([]kgo.RecordHeader, len(headers))
		for i, h := range headers {
			out.Headers[i] = kgo.RecordHeader(h)
		}
	}
	return nil
}

// decode makes a record of its bytes.
func (s *Spec) decode(ctx context.Context, in *kgo.Record, r *connect.SinkRecord) error {
	var headers []connect.RawHeader
	if len(in.Headers) > 0 {
		headers = make([]connect.RawHeader, len(in.Headers))
		for i, h := range in.Headers {
			headers[i] = connect.RawHeader(h)
		}
	}
	err := s.attempt(ctx, stageKey, class(s.Key), func() (err error) {
		r.Key, err = s.Key.Decode(in.Topic, &headers, in.Key)
		return err
	})
	if err != nil {
		return err
	}
	err = s.attempt(ctx, stageValue, class(s.Value), func() (err error) {
		r.Value, err = s.Value.Decode(in.Topic, &headers, in.Value)
		return err
	})
	if err != nil {
		return err
	}
	grown := 0
	for _, h := range headers {
		err := s.attempt(ctx, stageHeader, class(s.Header), func() error {
			d, err := s.Header.Decode(in.Topic, nil, h.Value)
			if grown += weight.Of(d.Value) - len(h.Value); grown > headersGrowth {
				return errHeadersGrew
			}
			if err == nil {
				r.Headers = append(r.Headers, connect.Header{Key: h.Key, Value: d})
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	r.Topic, r.Time = in.Topic, in.Timestamp
	r.LogAppendTime = in.Attrs.TimestampType() == 1
	return nil
}

// Named is a converter that knows the name of its class, for messages about records.
type Named struct {
	connect.Converter
	Class string
}

func class(c connect.Converter) string {
	if n, ok := c.(Named); ok {
		return n.Class
	}
	return "a converter"
}

package task

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/millrace-io/millrace/connect"
)

// UnsignedWriter is a sink task that writes a connect.Uint64Value from 2^63 on with its digits, or fails.
type UnsignedWriter interface{ WritesUnsigned() }

// unsignedGuard lets the converters of a sink read a uint64 from 2^63 on, and stops a record only before a transform or a task that would
// take that number for a negative one. It changes no record.
type unsignedGuard struct {
	// seen says that a converter has read such a number. Until then no record is searched.
	seen atomic.Bool

	transform string // the name of the first one that may misread it; "": none
	writes    bool   // the task is an UnsignedWriter
}

// watch takes the converters and the transforms of a task before its first record.
func (g *unsignedGuard) watch(s *Spec, task connect.SinkTask) {
	for _, converter := range []connect.Converter{s.Key, s.Value} {
		if named, is := converter.(Named); is {
			converter = named.Converter
		}
		if c, can := converter.(interface{ CarryUnsigned(*atomic.Bool) }); can {
			c.CarryUnsigned(&g.seen)
		}
	}
	if at := slices.IndexFunc(s.Steps, mayMisreadUnsigned); at >= 0 {
		g.transform = s.Steps[at].Name
	}
	_, g.writes = task.(UnsignedWriter)
}

// mayMisreadUnsigned is false for the transforms of Kafka and Debezium. They only move such a number, or check for it.
func mayMisreadUnsigned(s Step) bool {
	return !strings.HasPrefix(s.Class, "org.apache.kafka.connect.transforms.") && !strings.HasPrefix(s.Class, "io.debezium.transforms.")
}

const signedAdvice = "set value.converter.uint64.as.signed=true (or key.converter.uint64.as.signed) to get the negative number with the " +
	"same bits"

// beforeTransforms takes a record as the converters have read it.
func (g *unsignedGuard) beforeTransforms(r *connect.Record) error {
	if g.transform == "" || !g.finds(r) {
		return nil
	}
	return fmt.Errorf("the record has a uint64 or fixed64 of 2^63 or more, which the transform %s cannot read. Remove that transform, or %s",
		g.transform, signedAdvice)
}

// beforeTask takes a transformed record.
func (g *unsignedGuard) beforeTask(r *connect.Record) error {
	if g.writes || !g.finds(r) {
		return nil
	}
	return fmt.Errorf("the record has a uint64 or fixed64 of 2^63 or more, which this sink cannot write. Make the field a string with the "+
		"Cast transform, remove it with ReplaceField, or %s", signedAdvice)
}

func (g *unsignedGuard) finds(r *connect.Record) bool {
	return g.seen.Load() && (hasUnsigned(r.Key.Value) || hasUnsigned(r.Value.Value) ||
		slices.ContainsFunc(r.Headers, func(h connect.Header) bool { return hasUnsigned(h.Value.Value) }))
}

func hasUnsigned(v connect.Value) bool {
	_, is := v.Unsigned()
	return is || slices.ContainsFunc(v.StructFields(), hasUnsigned) || slices.ContainsFunc(v.Items(), hasUnsigned) ||
		slices.ContainsFunc(v.Entries(), func(e connect.Entry) bool { return hasUnsigned(e.Key) || hasUnsigned(e.Value) })
}

// prepareRecord applies the transforms of a sink, and the checks around them. The tolerance for errors applies to failed, and not to err.
func (r *sink) prepareRecord(ctx context.Context, columns *withholder, mark connect.Mark, record *connect.Record) (keep bool, failed, err error) {
	if err := r.unsigned.beforeTransforms(record); err != nil {
		return false, nil, r.badRecordError(mark, err)
	}
	if keep, failed, err = columns.apply(ctx, mark, record); keep {
		if err := r.unsigned.beforeTask(record); err != nil {
			return false, nil, r.badRecordError(mark, err)
		}
	}
	return keep, failed, err
}

package query

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/client/scan"
)

// UnknownField is the error of a field that no record has.
type UnknownField struct{ error }

// Probe checks a strict statement against the present records of its topics, before it is stored. It returns a *syntax.Error for a mistake
// in its names or its types, and an UnknownField for a field that no record has. Any other error says why it cannot tell.
//
// A refresh does not repeat the second check, because the last record with a rare field may expire.
func Probe(ctx context.Context, cfg Config, statement string) error {
	cfg.Strict = true
	q, err := Prepare(ctx, cfg, statement)
	if err != nil {
		return err
	}
	meter := cfg.Budget.Start()
	for _, in := range q.topics() {
		if err := in.findFields(ctx, meter); err != nil {
			return err
		}
	}
	return nil
}

// findFields reads the topic until each field that the statement names has occurred. A field that the budget does not reach counts as absent.
func (in *input) findFields(ctx context.Context, meter *scan.Meter) error {
	unknown := in.UnknownFields()
	if len(unknown) == 0 {
		return nil
	}
	ranges, err := in.topic.Ranges(ctx, in.partitions())
	if err != nil {
		return err
	}
	scope := "no record"
	err = in.topic.Scan(ranges, meter).Run(ctx, func(r *scan.Record) error {
		value := in.unwrapped(in.decode(r.Partition, in.visible(r), false, true)).Value
		if unknown = slices.DeleteFunc(unknown, value.Has); len(unknown) == 0 {
			return errEnough
		}
		return nil
	})
	if _, exhausted := errors.AsType[*scan.Exhausted](err); exhausted {
		scope, err = "none of the first and the newest records", nil
	}
	switch {
	case len(unknown) == 0:
		return nil
	case err != nil:
		return err
	}
	return UnknownField{fmt.Errorf("%s of %s has a field %.40q; correct the name, or write value->>'%.40[3]s' for a field that records may lack",
		scope, in.name, unknown[0].Name)}
}

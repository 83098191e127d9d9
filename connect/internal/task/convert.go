package task

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
)

// Convert transforms and serializes one record as a source task does, for callers that produce it themselves.
func (s *Spec) Convert(ctx context.Context, r *connect.Record, out *kgo.Record) (keep bool, err error) {
	keep, err = s.transform(ctx, r)
	if err == nil && keep {
		err = s.encode(ctx, r, out)
	}
	if err != nil && ctx.Err() == nil {
		return false, s.tolerated(err, r.Topic, connect.Mark{}, func() []any { return []any{"topic", r.Topic} })
	}
	return keep, err
}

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

// Decode deserializes and transforms one record as a sink task does, for callers that fetch it themselves.
func (s *Spec) Decode(ctx context.Context, in *kgo.Record, r *connect.SinkRecord) (keep bool, err error) {
	mark := connect.NewMark(&connect.TopicPartition{Topic: in.Topic, Partition: in.Partition}, in.Offset)
	r.Mark, r.Partition = mark, &in.Partition
	if err := s.decode(ctx, in, r); err != nil {
		return false, err
	}
	keep, err = s.transform(ctx, &r.Record)
	r.Mark = mark // whatever a transform did
	if keep && len(r.Parts) > 0 {
		return false, errPartsRefused
	}
	return keep, err
}

package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

// forView returns what the task of a view needs. It reads with the credentials of a consumer of its connector, and writes with those of a producer.
func (r *run) forView(spec *task.Spec, props map[string]string) view.Worker {
	w, name := r.w, r.unit.Connector
	return view.Worker{
		Client: func() (*kgo.Client, error) { return (&api{w}).scanClient(props, "connector-consumer-"+name) },
		Producer: func(more ...kgo.Opt) (*kgo.Client, error) {
			id := fmt.Sprintf("connector-producer-%s-%d", name, r.unit.Task)
			opts, err := w.clients.options(producer, under(props, "producer.override."), id, transactionTimeout)
			if err != nil {
				return nil, err
			}
			return transport.NewClient(append(opts, more...)...)
		},
		Encode: func(ctx context.Context, record *connect.Record, into *kgo.Record) error {
			_, err := spec.Convert(ctx, record, into) // a view has no transforms and tolerates no errors, so it keeps each record
			return err
		},
		Wrote: func(ctx context.Context, topic string, records, bytes int64) error {
			spec.Stats.Polled.Add(records)
			spec.Stats.Written.Add(records)
			spec.Stats.Bytes.Add(bytes)
			return spec.Topic(ctx, topic)
		},
		Owned: func(ctx context.Context) error {
			if r.lease == nil {
				return nil
			}
			return r.owned(ctx)
		},
		Skips: func(p connectors.Position) bool {
			return time.Now().UnixMilli() < w.skipsOf(name).Load(skipKey(p)).Int("until")
		},
		State: w.viewState,
	}
}

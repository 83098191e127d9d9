package worker_test

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// delayed is a source that has no records until a channel is closed.
type delayed struct {
	onePoll
	until <-chan struct{}
}

func (d *delayed) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	select {
	case <-d.until:
		return d.onePoll.Poll(ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestAnIdleExactSourceOutlivesItsTransactionalID(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("transactional.id.expiration.ms", "3000"),
		kafkatest.Property("transaction.remove.expired.transaction.cleanup.interval.ms", "200"))
	c.CreateTopic("t", 1)
	opened, open := context.WithCancel(t.Context())
	defer open()
	expired := make(chan struct{})
	n := start(t, c, shared("exactly.once.source.support", "enabled"), connect.Source{
		Class: "com.example.Quiet", Version: "1", ExactlyOnce: func(connect.Config) bool { return true },
		Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
			open()
			return &delayed{onePoll{[]connect.SourceRecord{{Record: connect.Record{Topic: "t"}}}}, expired}, nil
		},
	})
	n.put("quiet", map[string]string{"connector.class": "Quiet", "errors.restart": "none"})
	admin := kadm.NewClient(c.Client())
	await(t, "the start of the task", func() bool { return opened.Err() != nil })
	await(t, "the expiry of the transactional ids", func() bool {
		all, err := admin.ListTransactions(t.Context(), nil, nil)
		return err == nil && len(all) == 0
	})
	close(expired)
	await(t, "one record and its marker", func() bool {
		ends, _ := admin.ListCommittedOffsets(t.Context(), "t")
		return ends["t"][0].Offset == 2
	})
}

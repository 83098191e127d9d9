package task_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/kafkatest"
)

// receiver has a record in its queue, and gets another one as its goroutine ends.
type receiver struct{ queue []connect.SourceRecord }

func (r *receiver) receive() {
	r.queue = append(r.queue, connect.SourceRecord{Record: connect.Record{Topic: "words", Value: connect.String("line")}})
}

func (r *receiver) Held() []connect.SourceRecord { return r.queue }

func (r *receiver) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	<-ctx.Done()
	return nil, nil
}

func TestAStoppedSourceWritesTheRecordsThatOnlyItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("words", 1)
		ctx, stop := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, stop)
		s := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: positions{}, Class: connect.Source{
			Open: func(_ context.Context, _ connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
				r := &receiver{}
				r.receive()
				t.Go("receive", func(ctx context.Context) error {
					<-ctx.Done()
					time.Sleep(time.Millisecond)
					r.receive()
					return nil
				})
				return r, nil
			},
		}}
		s.Create = func(ctx context.Context, _ string, _ bool) error { return ctx.Err() }
		if err := s.Run(ctx, task.NewControl(false)); err != nil {
			t.Fatal(err)
		}
		ends, err := kadm.NewClient(c.Client()).ListEndOffsets(t.Context(), "words")
		if got := ends["words"][0].Offset; err != nil || got != 2 {
			t.Errorf("%d of 2 records were written: %v", got, err)
		}
	})
}

package task_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/kafkatest"
)

type pollFunc func(context.Context) ([]connect.SourceRecord, error)

func (f pollFunc) Poll(ctx context.Context) ([]connect.SourceRecord, error) { return f(ctx) }

func (f pollFunc) class() connect.Source {
	return connect.Source{Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
		return f, nil
	}}
}

func TestARecordThatIsTooLargeIsNamedAndNoLaterOneIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("documents", 1)
		c.CreateTopic("before", 1)
		c.CreateTopic("after", 1)
		noise := make([]byte, 2<<20)
		rand.Read(noise)
		class := pollFunc(func(context.Context) ([]connect.SourceRecord, error) {
			return []connect.SourceRecord{
				{Record: connect.Record{Topic: "before", Value: connect.String("a")}},
				{Record: connect.Record{Topic: "documents", Key: connect.String("4711"), Value: connect.String(string(noise))}},
				{Record: connect.Record{Topic: "after", Value: connect.String("b")}},
			}, io.EOF
		}).class()
		s := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: positions{}, Class: class}
		failures := []error{s.Run(t.Context(), task.NewControl(false))}
		time.Sleep(time.Minute)
		ends, err := kadm.NewClient(c.Client()).ListEndOffsets(t.Context(), "before", "after")
		if err != nil || ends["before"][0].Offset != 1 || ends["after"][0].Offset != 0 {
			t.Errorf("the topics end at %v: %v", ends, err)
		}
		exact := &task.Exact{Client: c.Client(kgo.TransactionalID("documents")), Batches: &live.Batches{}}
		for _, err := range append(failures, s.RunExact(t.Context(), task.NewControl(false), exact)) {
			if !strings.Contains(fmt.Sprint(err), `the key "4711"; raise max.message.bytes`) {
				t.Errorf("the task has failed with %v", err)
			}
		}
	})
}

func TestTheErrorOfAnInvalidRecordSaysWhereToFindTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		if _, err := kadm.NewClient(c.Client()).CreateTopic(t.Context(), 1, 1, map[string]*string{"contract.mode": new("reject")}, "refunds"); err != nil {
			t.Fatal(err)
		}
		class := pollFunc(func(context.Context) ([]connect.SourceRecord, error) {
			return []connect.SourceRecord{{Record: connect.Record{Topic: "refunds", Value: connect.String("a")}}}, io.EOF
		}).class()
		s := &task.Source{Spec: spec(), Producer: writer(t, c), Offsets: positions{}, Class: class}
		if err := s.Run(t.Context(), task.NewControl(false)); !strings.Contains(fmt.Sprint(err), "`millrace doctor` names the field") {
			t.Errorf("the task has failed with %v", err)
		}
	})
}

func TestAPollThatHangsIsAStallUnlessItMayWait(t *testing.T) {
	for _, neverWaits := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			answers, ended := make(chan struct{}), make(chan error)
			s := &task.Source{Spec: spec(), Offsets: positions{}, Class: pollFunc(func(context.Context) ([]connect.SourceRecord, error) {
				<-answers
				return nil, io.EOF
			}).class()}
			s.Class.NeverWaits = neverWaits
			go func() { ended <- s.Run(ctx, task.NewControl(false)) }()
			shownAfter := func(d time.Duration) bool {
				time.Sleep(d)
				return s.Health.StallCause(time.Now()).Err != nil
			}
			slow, hung := shownAfter(time.Minute), shownAfter(2*time.Minute)
			close(answers)
			if idle := shownAfter(5 * time.Minute); slow || hung != neverWaits || idle {
				t.Errorf("NeverWaits is %v: slow %v, hung %v, idle %v", neverWaits, slow, hung, idle)
			}
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
	}
}

package worker_test

import (
	"context"
	"crypto/rand"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// oneBatch returns its records or its error once.
type oneBatch struct {
	records []connect.SourceRecord
	err     error
}

func (b *oneBatch) Poll(context.Context) ([]connect.SourceRecord, error) {
	was := *b
	*b = oneBatch{err: io.EOF}
	return was.records, was.err
}

func TestASourceDoesNotRestartIntoARecordThatIsTooLarge(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, support := range []string{"disabled", "enabled"} {
		t.Run("exactly-once "+support, func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Start(t)
			c.CreateTopic("t", 1, "max.message.bytes", "10000")
			noise := make([]byte, 30_000)
			rand.Read(noise)
			source := connect.Source{Class: "Large", Open: func(_ context.Context, _ connect.Config, host *connect.SourceContext) (
				connect.SourceTask, error,
			) {
				if host.Connector == "row" {
					return &oneBatch{err: host.NewReservation().Reserve(t.Context(), 1<<50)}, nil
				}
				large := connect.Record{Topic: "t", Value: connect.String(string(noise))}
				return &oneBatch{records: []connect.SourceRecord{{Record: large}}}, nil
			}}
			props := groupWorker()
			props["exactly.once.source.support"] = support
			n := start(t, c, props, source)
			producerConfig := func(name, want string) {
				t.Helper()
				await(t, want, func() bool {
					_, text := n.call("GET", "/connectors/"+name+"/explain", "")
					return strings.Contains(text, want)
				})
			}
			n.put("row", map[string]string{"connector.class": "Large"})
			producerConfig("row", "The task stays failed")
			n.put("record", map[string]string{"connector.class": "Large"})
			producerConfig("record", "once max.message.bytes of the topic has changed")

			admin := kadm.NewClient(c.Client())
			higher := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("100000")}}
			if _, err := admin.AlterTopicConfigs(t.Context(), higher, "t"); err != nil {
				t.Fatal(err)
			}
			await(t, "the record", func() bool {
				ends, err := admin.ListEndOffsets(t.Context(), "t")
				return err == nil && ends["t"][0].Offset > 0
			})
			if _, text := n.call("GET", "/connectors/row/explain", ""); strings.Contains(text, "it starts again") {
				t.Error(text)
			}
		})
	}
}

func TestAFailedLookUpIsNoChangeOfTheLimit(t *testing.T) {
	for now, want := range map[int32]bool{0: false, 10_000: false, 100_000: true} {
		if got := worker.LimitChanged(10_000, now); got != want {
			t.Errorf("from 10000 to %d: %t", now, got)
		}
	}
}

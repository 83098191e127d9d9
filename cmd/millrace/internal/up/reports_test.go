//go:build unix

package up

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAWorkerThatHasNotStartedIsAFindingUntilItDoes(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	d, err := listenServicePort(io.Discard, serviceSpec{flag: "connect", what: "worker"}, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close(log)
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic(upConfigTopic, 1)
		client := c.Client()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: upConfigTopic}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		stalled := func() bool {
			time.Sleep(finding.ServiceStartStalled.Kind().Delay + 20*time.Second)
			report, err := health.Check(t.Context(), client)
			if err != nil || len(report.Services) > 0 {
				t.Fatalf("%v: %+v", err, report)
			}
			return slices.ContainsFunc(report.Findings, func(f finding.Finding) bool { return f.Code == finding.ServiceStartStalled })
		}
		d.open = func(context.Context) (hostedService, error) {
			return nil, errors.New("the topic of offsets has no leader")
		}
		if d.wakeConnect(c.KafkaOpts(), log); !stalled() {
			t.Error("no finding says that the connectors do not run")
		}
		d.open = func(context.Context) (hostedService, error) { return &visitor{}, nil }
		if _, err := d.acquire(t.Context()); err != nil || stalled() {
			t.Errorf("the finding stays after a start: %v", err)
		}
	})
}

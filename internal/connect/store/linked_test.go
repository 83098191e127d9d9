package store_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAWorkerWaitsWhileItsTopicIsALinkedCopy(t *testing.T) {
	source, here := kafkatest.Start(t), kafkatest.Start(t)
	source.CreateTopic("configs", 1, "cleanup.policy", "compact")
	link, err := links.Create(t.Context(), here.Client(), "eu", map[string]string{kafka.LinkServers: source.Addrs()[0], kafka.LinkTopics: ".*"}, false)
	must(t, err)
	testrun.Await(t, time.Minute, "the copy", func() bool {
		copies, _ := link.Topics(t.Context())
		return len(copies) == 1
	})
	_, err = store.OpenTopics(t.Context(), here.KafkaOpts(), false, slog.New(slog.DiscardHandler),
		func(_ context.Context, _ string, step func() error) error { return step() }, &store.Topic{Name: "configs"})
	if !kafkaerr.Starting(err) || !strings.Contains(kafkaerr.Explain(err).Error(), "configs is a read-only copy of the link eu") {
		t.Errorf("the error is %v", err)
	}
}

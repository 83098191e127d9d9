package registry_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan/scantest"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestARegistryStartsOnATopicWhoseRecordsAreCompactedAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		c.CreateTopic("_schemas", 1)
		scantest.CompactEndAway(t, c.Client, "_schemas")
		r, err := registry.New(registry.Config{Kafka: c.KafkaOpts(), URL: "http://127.0.0.1:0"})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.Start(ctx); err != nil {
			t.Fatal(err)
		}
		r.Close()
	})
}

package mirror_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
)

func TestCopiesSurviveTheRestartOfABroker(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.Property("min.insync.replicas", "2"))
	admin := kadm.NewClient(c.Client())
	for _, test := range []struct {
		topic, factor, minInSync string
		want                     int
		warns                    bool
	}{
		{"by-the-cluster", "", "", 3, false},
		{"as-configured", "2", "", 2, true},
		{"by-the-topic", "", "1", 2, false},
		{"too-few-brokers", "", "3", 2, true},
	} {
		var config connect.Config
		if test.factor != "" {
			config = config.With("replication.factor", test.factor)
		}
		settings := map[string]*string{}
		if test.minInSync != "" {
			settings["min.insync.replicas"] = &test.minInSync
		}
		var log strings.Builder
		for range 2 { // the second time it exists
			if err := mirror.CreateCopy(t.Context(), admin, slog.New(slog.NewTextHandler(&log, nil)), config, test.topic, 1, settings); err != nil {
				t.Fatal(err)
			}
		}
		if strings.Contains(log.String(), "no spare replica") != test.warns {
			t.Errorf("%s: the log has %q", test.topic, log.String())
		}
		got := 0
		for got == 0 { // until the broker that is asked knows the topic
			topics, err := kadm.NewClient(c.Client()).ListTopics(t.Context(), test.topic)
			if err != nil {
				t.Fatal(err)
			}
			got = topics[test.topic].Partitions.NumReplicas()
		}
		if got != test.want {
			t.Errorf("%s has %d replicas, want %d", test.topic, got, test.want)
		}
	}
}

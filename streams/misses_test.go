package streams_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/streams"
)

func TestLookupsBeforeANewerRowAreCounted(t *testing.T) {
	for _, route := range []string{"joined", "rekeyed and joined"} {
		t.Run(route, func(t *testing.T) {
			inBubble(t, func(l life) {
				l.CreateTopic("in", 1)
				l.CreateTopic("users", 1)
				l.put("users", "ann=row")
				for _, user := range []string{"ann", "unknown", "ann"} {
					l.send(&kgo.Record{Topic: "in", Key: []byte(user), Value: []byte(user), Timestamp: time.Now().Add(-time.Hour)})
				}
				time.Sleep(time.Second)
				l.put("in", "ann=ann")
				var log strings.Builder
				app, stop := launch(l.T, l.Cluster, func(b *streams.Builder) { routes[route](b).To("out") }, streams.Config{Logger: logTo(&log)})
				defer stop()
				l.results(1)
				stop()
				wantIn(l.T, log.String(), "found no table row", "total=2")
				wantIn(l.T, get(app, "/metrics").Body.String(), `early_lookups_total{application="app"} 2`)
			})
		})
	}
}

package worker_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/s3"
	"github.com/millrace-io/millrace/kafkatest"
)

// The open file has the only copy of its records, so no later owner of the partition can write it.
func TestTheS3SinkStoresTheOpenFileOfAReplacedTopic(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]bool{"it goes on": false, "it stops before it has noticed": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var files sync.Map
			bucket := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if _, err := io.Copy(io.Discard, r.Body); err == nil && r.Method == http.MethodPut {
					files.Store(path.Base(r.URL.Path), true)
				}
			}))
			t.Cleanup(bucket.Close)
			stored := func(name string) func() bool {
				return func() bool { _, is := files.Load(name); return is }
			}
			c := kafkatest.Start(t)
			c.CreateTopic("t", 1)
			producer := c.Client(kgo.DefaultProduceTopic("t"))
			err := producer.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b"), kgo.StringRecord("c")).FirstErr()
			if err != nil {
				t.Fatal(err)
			}
			n := start(t, c, nil, s3.Sink)
			n.put("archive", map[string]string{"connector.class": s3.Sink.Class, "topics": "t", "flush.size": "2",
				"s3.bucket.name": "events", "store.url": bucket.URL, "aws.access.key.id": "me", "aws.secret.access.key": "secret"})
			await(t, "the full file", stored("t+0+0000000000.json"))
			if _, err := kadm.NewClient(producer).DeleteTopic(t.Context(), "t"); err != nil {
				t.Fatal(err)
			}
			c.CreateTopic("t", 1)
			if stop {
				n.Close()
			}
			await(t, "the open file", stored("t+0+0000000002.json"))
		})
	}
}

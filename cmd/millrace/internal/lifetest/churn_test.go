package lifetest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/heap"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// service is a long-lived process under churn.
type service struct {
	meet   func(topics, groups []string) // lets it use these names
	leave  func(topics []string)         // before the topics are deleted; may be nil
	series func() int                    // may be nil
	stop   func()
}

// churned has the services that can run in a bubble. A transactional producer is in live.TestACreatorPurges…, and the metrics of a
// mirror are in mirror.TestTheSeriesOfTopicsAndGroups….
var churned = map[string]func(s *scene, options []kgo.Opt) service{
	"REST proxy": func(s *scene, options []kgo.Opt) service {
		p, err := restproxy.New(restproxy.Config{Kafka: options})
		s.must(err)
		return service{stop: func() { p.Close() }, meet: func(topics, _ []string) {
			for _, name := range topics {
				s.succeeds(p.Handler(), "POST", "/topics/"+name, restJSON, map[string][]restRecord{"records": {{"x"}}})
			}
			m, err := s.admin.BrokerMetadata(s.Context())
			s.must(err)
			s.succeeds(p.Handler(), "GET", "/v3/clusters/"+m.Cluster+"/consumer-groups", "application/json", nil)
		}}
	},
	"console": func(s *scene, options []kgo.Opt) service {
		c, err := console.New(console.Config{Kafka: options})
		s.must(err)
		return service{stop: func() { c.Close() }, meet: func(topics, groups []string) {
			for _, name := range topics {
				s.succeeds(c.Handler(), "POST", "/api/topics/"+name+"/records", "application/json", restRecord{"x"})
			}
			for _, name := range groups { // a list would also begin the history of each group, which stays for a day
				s.succeeds(c.Handler(), "DELETE", "/api/groups/"+name, "application/json", nil)
			}
		}}
	},
	"worker": func(s *scene, options []kgo.Opt) service {
		props := s.properties()
		props["key.converter"], props["value.converter"] = "StringConverter", "StringConverter"
		w, err := worker.New(worker.Config{Address: "localhost:8083", Kafka: options, Properties: props, Log: s.logger()})
		s.must(err)
		s.must(w.Start(s.Context()))
		file := filepath.Join(s.TempDir(), "in")
		s.must(os.WriteFile(file, []byte("x\n"), 0o600))
		add := func(topics, _ []string) {
			for _, name := range topics {
				s.succeeds(w.Handler(), "PUT", "/connectors/"+name+"/config", "application/json",
					settings{"connector.class": "FileStreamSource", "file": file, "topic": name})
			}
		}
		add([]string{topic}, nil) // it keeps the shared producer open
		return service{stop: func() { w.Close() }, meet: add, leave: func(topics []string) {
			for _, name := range topics {
				s.succeeds(w.Handler(), "DELETE", "/connectors/"+name, "application/json", nil)
			}
		}, series: func() int {
			page := httptest.NewRecorder()
			w.Handler().ServeHTTP(page, httptest.NewRequest("GET", "http://localhost/metrics", nil))
			return strings.Count(page.Body.String(), `connector="`)
		}}
	},
	"backup": func(s *scene, options []kgo.Opt) service {
		at, err := store.Open(s.TempDir())
		s.must(err)
		ctx, stop := context.WithCancel(s.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := backup.Run(ctx, backup.Options{Client: options, Store: at, Every: 2 * time.Minute}); err != nil {
				s.Error(err)
			}
		})
		return service{stop: func() { stop(); running.Wait() }, meet: func(_, _ []string) { time.Sleep(3 * time.Minute) }}
	},
}

// footprint is what a service has and does while it is idle.
type footprint struct{ heap, series, metadataRequests int64 }

func TestServicesForgetNamesThatAreGone(t *testing.T) {
	const topics, groups = 60, 4000
	const heapSlack = 250 << 10 // a kept topic takes 10 KB, and a kept group 137 bytes
	for name, start := range churned {
		t.Run(name, func(t *testing.T) {
			if name != "REST proxy" {
				testrun.NeedsWhole(t)
			}
			synctest.Test(t, func(t *testing.T) {
				s := newScene(t, row{}, column{})
				base, after := s.churn(start, "few", 1, 1), s.churn(start, "many", topics, groups)
				t.Logf("after few names: %+v; after many: %+v", base, after)
				if after.heap > base.heap+heapSlack || after.series != base.series {
					t.Error("it keeps names that are gone")
				}
				if after.metadataRequests > min(base.metadataRequests+10, 200) {
					t.Error("it keeps requesting metadata")
				}
			})
		})
	}
}

// churn runs a service while names come and go. The service's heap is what its stop frees, because the cluster is in this process too.
func (s *scene) churn(start func(*scene, []kgo.Opt) service, prefix string, topicCount, groupCount int) (f footprint) {
	requests := new(metadataCount)
	running := start(s, s.options(kgo.WithHooks(requests)))
	topics, groups := numberedNames(prefix+"-topic", topicCount), numberedNames(prefix+"-group", groupCount)
	created, err := s.admin.CreateTopics(s.Context(), 1, -1, nil, topics...)
	s.must(err)
	s.must(created.Error())
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, 0, -1)
	s.must(parallel.Each(s.Context(), groups, parallel.Requests, func(ctx context.Context, group string) error {
		return s.admin.CommitAllOffsets(ctx, group, offsets)
	}))
	running.meet(topics, groups)
	time.Sleep(10 * time.Second)
	if running.leave != nil {
		running.leave(topics)
	}
	_, err = s.admin.DeleteTopics(s.Context(), topics...)
	s.must(err)
	_, err = s.admin.DeleteGroups(s.Context(), groups...)
	s.must(err)

	time.Sleep(20 * time.Minute) // the longest that a service keeps a name
	before := requests.Load()
	time.Sleep(time.Minute)
	f.metadataRequests = requests.Load() - before
	if running.series != nil {
		f.series = int64(running.series())
	}
	grown := heap.Watch()
	running.stop()
	time.Sleep(time.Second)
	f.heap = -grown()
	return f
}

func numberedNames(prefix string, count int) (names []string) {
	for n := range count {
		names = append(names, fmt.Sprintf("%s-%030d", prefix, n))
	}
	return names
}

func (s *scene) succeeds(h http.Handler, method, path, media string, body any) {
	if status := s.call(h, method, path, media, body, nil); status >= 300 {
		s.Errorf("%s %s: status %d", method, path, status)
	}
}

// metadataCount is a hook that counts Metadata requests.
type metadataCount struct{ atomic.Int64 }

func (c *metadataCount) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Metadata {
		c.Add(1)
	}
}

package view_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
)

// stage is a cluster with a worker and a registry.
type stage struct {
	*testing.T
	cluster      *kafkatest.Cluster
	cfg          query.Config
	admin        *kadm.Client
	worker       *worker.Worker
	props        map[string]string // of the worker
	registry     string
	registryDown atomic.Bool
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newStage(t *testing.T, ofWorker map[string]string, options ...kafkatest.Option) *stage {
	t.Parallel()
	s := &stage{T: t, cluster: kafkatest.Start(t, options...)}
	r := must(registry.New(registry.Config{Kafka: s.cluster.KafkaOpts(), URL: "http://127.0.0.1:0"}))
	must(0, r.Start(t.Context()))
	t.Cleanup(func() { r.Close() })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if s.registryDown.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		r.Handler().ServeHTTP(w, request)
	}))
	t.Cleanup(server.Close)
	s.registry = server.URL
	s.cfg = query.Config{Client: s.cluster.Client(kgo.MetadataMinAge(10 * time.Millisecond)), Schemas: must(serde.Open(server.URL)).ParseID}
	s.admin = kadm.NewClient(s.cfg.Client)
	s.props = map[string]string{"bootstrap.servers": strings.Join(s.cluster.Addrs(), ","), "offset.flush.interval.ms": "50",
		"key.converter": "StringConverter", "value.converter": "StringConverter",
		"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets")}
	maps.Copy(s.props, ofWorker)
	s.startWorker()
	t.Cleanup(func() { s.worker.Close() })
	return s
}

func (s *stage) startWorker() {
	s.worker = must(worker.New(worker.Config{Properties: s.props, Address: "localhost:8083", Kafka: []kgo.Opt{kgo.Dialer(s.cluster.Dialer())}}))
	must(0, s.worker.Start(s.Context()))
}

func (s *stage) call(method, path, body string) (status int, answer string) {
	request, response := httptest.NewRequest(method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	request.Header.Set("Content-Type", "application/json")
	s.worker.Handler().ServeHTTP(response, request)
	return response.Code, response.Body.String()
}

// spec takes columns of the form "NAME TYPE". The first is the key.
func (s *stage) spec(name, statement string, columns ...string) view.Spec {
	spec := view.Spec{Name: name, Query: statement, Every: 100 * time.Millisecond, Config: map[string]string{view.RegistryKey: s.registry}}
	for _, column := range columns {
		name, typeName, _ := strings.Cut(column, " ")
		spec.Columns = append(spec.Columns, view.Column{Name: name, Type: typeName})
	}
	spec.Key = []string{spec.Columns[0].Name}
	return spec
}

func (s *stage) try(props map[string]string) (status int, answer string) {
	return s.call("PUT", "/connectors/"+props["name"]+"/config", string(must(json.Marshal(props))))
}

func (s *stage) put(spec view.Spec) {
	s.Helper()
	if status, answer := s.try(spec.Props()); status >= 300 {
		s.Fatal(answer)
	}
}

// change writes change events. Each is "KEY ROW", or "KEY" for a deletion.
func (s *stage) change(topic string, events ...string) {
	var records []*kgo.Record
	for _, e := range events {
		key, row, has := strings.Cut(e, " ")
		value := `{"op":"d","after":null}`
		if has {
			value = `{"op":"u","after":` + row + `}`
		}
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)})
	}
	s.produce(records...)
}

// produce uses a new client, since the topic may have been created again.
func (s *stage) produce(records ...*kgo.Record) {
	client := s.cluster.Client()
	defer client.Close()
	must(0, client.ProduceSync(s.Context(), records...).FirstErr())
}

func (s *stage) answer(statement string) string {
	q, err := query.Prepare(s.Context(), s.cfg, statement)
	if err != nil {
		return err.Error()
	}
	a, err := q.Collect(s.Context())
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(a.Rows) + strings.Join(a.Incomplete, " ")
}

// await waits until get returns a text that contains want.
func (s *stage) await(want string, get func() string) {
	s.Helper()
	var last string
	defer func() {
		if !strings.Contains(last, want) {
			s.Logf("got %s", last)
		}
	}()
	testrun.Await(s, time.Minute, want, func() bool {
		last = get()
		return strings.Contains(last, want)
	})
}

func (s *stage) awaitRows(statement, rows string) {
	s.Helper()
	s.await(rows+".", func() string { return s.answer(statement) + "." })
}

func (s *stage) awaitExplained(name, want string) {
	s.Helper()
	s.await(want, func() string {
		_, answer := s.call("GET", "/connectors/"+name+"/explain", "")
		return answer
	})
}

func (s *stage) end(topic string) int64 {
	return must(view.Extents(s.Context(), s.cfg.Client, topic))[topic].End
}

// refuses checks that a view has written nothing from before a mishap until it has missed three refreshes for a reason.
func (s *stage) refuses(name, reason string, mishap func()) {
	s.Helper()
	before := s.end(name)
	mishap()
	s.awaitExplained(name, reason)
	s.awaitExplained(name, "The view has had no complete refresh since")
	if after := s.end(name); after != before {
		s.Fatalf("the view has written %d records, although %s", after-before, reason)
	}
}

// awaitRefreshes waits until a view has begun and completed some more refreshes.
func (s *stage) awaitRefreshes(name string, count int) {
	s.Helper()
	for range count {
		since := time.Now().UnixMilli()
		testrun.Await(s, time.Minute, "a refresh", func() bool {
			var answer struct {
				Offsets []struct {
					Offset struct {
						At int64 `json:"at_ms"`
					}
				}
			}
			_, text := s.call("GET", "/connectors/"+name+"/offsets", "")
			return json.Unmarshal([]byte(text), &answer) == nil && len(answer.Offsets) == 1 && answer.Offsets[0].Offset.At > since
		})
	}
}

func (s *stage) trim(topic string, before int64) { s.trimPartition(topic, 0, before) }

func (s *stage) trimPartition(topic string, partition int32, before int64) {
	var at kadm.Offsets
	at.AddOffset(topic, partition, before, -1)
	must(0, must(s.admin.DeleteRecords(s.Context(), at)).Error())
}

const (
	paidQuery = "select id, amount from captured(orders) where status = 'paid'"
	paidRows  = "select id, amount from table(paid) order by 1"
)

func order(id int, status, amount string) string {
	return fmt.Sprintf(`%d {"id":%[1]d,"status":%q,"amount":%s}`, id, status, amount)
}

// paid starts a view with two rows.
func (s *stage) paid(format string) view.Spec {
	s.Helper()
	s.cluster.CreateTopic("orders", 1)
	s.change("orders", order(1, "paid", "1.50"), order(2, "paid", "2"), order(3, "new", "3"))
	spec := s.spec("paid", paidQuery, "id bigint", "amount numeric(6,2)")
	spec.Format = format
	s.put(spec)
	s.awaitRows(paidRows, "[[1 1.50] [2 2.00]]")
	s.awaitRefreshes("paid", 2)
	return spec
}

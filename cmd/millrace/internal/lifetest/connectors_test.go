package lifetest_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/icebergtest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/elasticmock"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
	"github.com/millrace-io/millrace/mirror"
)

// withoutRow says why a connector has no row.
var withoutRow = map[string]string{
	"Postgres":         "it needs PostgreSQL, which has no mock; conformance/capture runs it",
	"MySql":            "as Postgres",
	"MariaDb":          "as Postgres",
	"Datagen":          "it makes up its records at its own pace, so the ledger cannot number them",
	"MaterializedView": "it writes results and copies no records; its own tests replace a source and stop a leader",
	"StoredView":       "as MaterializedView; its own tests also crash it, and restore its topics to different moments",
	"MirrorHeartbeat":  "it writes only the time, so the ledger cannot number its records",
	"MirrorCheckpoint": "it moves offsets and no records; the tests of mirror judge them in topics that are created again",
}

func TestEachConnectorHasARowOrAReason(t *testing.T) {
	s := newScene(t, row{realTime: true}, column{})
	w := s.worker(nil)
	defer w.Close()
	var plugins []struct{ Class string }
	s.call(w.Handler(), "GET", "/connector-plugins", "application/json", nil, &plugins)
	unknown := maps.Clone(withoutRow)
	for _, p := range plugins {
		class := strings.TrimSuffix(p.Class[strings.LastIndexByte(p.Class, '.')+1:], "Connector")
		if slices.ContainsFunc(rows, func(r row) bool { return r.class == class }) == (withoutRow[class] != "") {
			t.Errorf("%s needs either a row or a reason in withoutRow", class)
		}
		delete(unknown, class)
	}
	for class := range unknown {
		t.Errorf("withoutRow names %s, which is no connector", class)
	}
}

// worker starts a worker with the plugins of the binary. Without inGroup, it has the offsets of sources only in memory.
func (s *scene) worker(more settings) *worker.Worker {
	props := s.properties()
	props["offset.flush.interval.ms"], props["key.converter"], props["value.converter"] = "1000", "StringConverter", "StringConverter"
	maps.Copy(props, more)
	w, err := worker.New(worker.Config{Address: "localhost:8083", Kafka: []kgo.Opt{kgo.Dialer(s.dial)}, Properties: props,
		Plugins: mirror.Classes(nil), Log: s.logger()})
	s.must(err)
	s.must(w.Start(s.Context()))
	return w
}

// connector runs a worker with a connector of the row's class. ofWorker may be nil.
func (s *scene) connector(config, ofWorker settings) {
	config["connector.class"] = s.row.class
	s.run(func() func() {
		w := s.worker(ofWorker)
		status := s.call(w.Handler(), "PUT", "/connectors/c/config", "application/json", config, nil)
		if status != http.StatusCreated && status != http.StatusOK { // a group of workers keeps the connector over a restart
			w.Close()
			s.FailNow()
		}
		return func() { w.Close() }
	})
}

// source appends to a file, whose name the connector gets under a key.
func source(key string, more, ofWorker settings) func(*scene) flow {
	return func(s *scene) flow {
		file, err := os.Create(filepath.Join(s.TempDir(), "in"))
		s.must(err)
		s.Cleanup(func() { file.Close() })
		config := settings{key: file.Name(), "topic": topic}
		maps.Copy(config, more)
		s.connector(config, ofWorker)
		return flow{send: func(values []string) []string {
			_, err := file.WriteString(strings.Join(values, "\n") + "\n")
			s.must(err)
			return nil
		}}
	}
}

// listening runs a source that listens, and a sender that repeats each batch on a new connection until deliver succeeds.
func (s *scene) listening(config settings, prefix string, deliver func(net.Conn, []string) error) flow {
	address := testrun.Address(s)
	config[prefix+"host"], config[prefix+"port"], _ = net.SplitHostPort(address)
	config["topic"] = topic
	s.connector(config, nil)
	ctx := s.Context()
	try := func(values []string) error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		return deliver(conn, values)
	}
	var senders sync.WaitGroup
	s.Cleanup(senders.Wait)
	return flow{send: func(values []string) []string {
		senders.Go(func() {
			for ctx.Err() == nil && try(values) != nil {
				time.Sleep(200 * time.Millisecond)
			}
		})
		return nil
	}}
}

func beatsSource(s *scene) flow {
	return s.listening(settings{}, "", func(conn net.Conn, values []string) error {
		number := func(to []byte, n int) []byte { return binary.BigEndian.AppendUint32(to, uint32(n)) }
		frames := number([]byte("2W"), len(values))
		for i, v := range values {
			event := fmt.Sprintf(`{"message":%q}`, v)
			frames = append(number(number(append(frames, "2J"...), i+1), len(event)), event...)
		}
		_, err := conn.Write(frames)
		for ack := make([]byte, 6); err == nil && !slices.Equal(ack, number([]byte("2A"), len(values))); {
			_, err = io.ReadFull(conn, ack)
		}
		return err
	})
}

func httpSource(s *scene) flow {
	return s.listening(settings{"protocol": "http"}, "", func(conn net.Conn, values []string) error {
		body := `[{"message":"` + strings.Join(values, `"},{"message":"`) + `"}]`
		fmt.Fprintf(conn, "POST / HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			len(body), body)
		_, err := fmt.Fscanf(conn, "HTTP/1.0 200")
		return err
	})
}

func syslogSource(s *scene) flow {
	return s.listening(settings{"syslog.listener": "TCP"}, "syslog.", func(conn net.Conn, values []string) error {
		const head = "<14>1 - host app - - - "
		_, err := io.WriteString(conn, head+strings.Join(values, "\n"+head)+"\n")
		return err
	})
}

// deadLetters is a sink that can convert none of its records.
func deadLetters(s *scene) flow {
	s.connector(settings{"file": filepath.Join(s.TempDir(), "out"), "topics": "input", "value.converter": "JsonConverter",
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic}, nil)
	return flow{send: s.toInput}
}

func sink(more settings) func(*scene) flow {
	return func(s *scene) flow {
		name := filepath.Join(s.TempDir(), "out")
		config := settings{"file": name}
		maps.Copy(config, more)
		s.connector(config, nil)
		return flow{received: func() []string {
			text, _ := os.ReadFile(name) // the task creates it
			return wholeLines(string(text))
		}}
	}
}

func s3Sink(s *scene) flow {
	bucket := s3mock.New(s.T)
	s.connector(settings{"topics": topic, "s3.bucket.name": "events", "store.url": bucket.URL, "aws.access.key.id": "me",
		"aws.secret.access.key": "secret", "flush.size": "1"}, nil)
	return flow{received: func() []string {
		_, content := bucket.List()
		return wholeLines(content)
	}}
}

const pausesAtNewTopic = "its table has the offsets of the former topic, so it pauses; its own tests check that"

func icebergSink(s *scene) flow {
	lake := s.TempDir()
	s.connector(settings{"topics": topic, "iceberg.catalog.warehouse": lake, "iceberg.tables": "t", "iceberg.tables.auto-create-enabled": "true",
		"iceberg.control.commit.interval-ms": "500", "iceberg.tables.maintenance-enabled": "false"}, nil)
	return flow{received: func() []string { return icebergtest.Open(s.T, lake, "t").Column("value") }}
}

func elasticSink(s *scene) flow {
	search := elasticmock.New(s.T, 0)
	s.connector(settings{"topics": topic, "connection.url": search.URL, "key.ignore": "true", "schema.ignore": "true", "transforms": "wrap",
		"transforms.wrap.type": "org.apache.kafka.connect.transforms.HoistField$Value", "transforms.wrap.field": "message"}, nil)
	return flow{received: func() []string { return slices.Collect(maps.Values(search.Texts(topic))) }}
}

func httpSink(s *scene) flow {
	bodies := &terminal{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			fmt.Fprintf(bodies, "%s\n", body)
		}
	}))
	s.Cleanup(server.Close)
	s.connector(settings{"topics": topic, "http.api.url": server.URL}, nil)
	return flow{received: bodies.lines}
}

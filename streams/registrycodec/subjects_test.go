package registrycodec_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/registry/serde"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/internal/destination"
	"github.com/millrace-io/millrace/streams/registrycodec"
)

// everyWriter has each operator that encodes keys or values.
func everyWriter(b *streams.Builder) {
	first := func(a, _ Order) Order { return a }
	in := streams.StreamFrom[Order, Order](b, "in").Repartition(streams.Topic("rekeyed"))
	table := in.ToTable(streams.Store("rows"))
	streams.GroupTable(table, func(k, v Order) (Order, Order) { return k, v }).Reduce(first, first)
	streams.JoinForeign(table, in.ToTable(), first, first)
	streams.Join(in, in, streams.Within(time.Second), first)
	streams.UntilClosed(streams.Window(in.GroupByKey(), streams.Tumbling(time.Second)).Reduce(first))
	streams.CountSessions(streams.Session(in.GroupByKey(), streams.Inactivity(time.Second))).ToStream().Repartition()
	in.ToTopics(func(streams.Record[Order, Order]) string { return "routed" })
	in.To("out")
}

func TestSubjects(t *testing.T) {
	const noLeader = "no leader"
	for name, c := range map[string]struct {
		topic    string
		existing string // the subject that has the schema, with the id 1; a registration gives the id 2
		writable string // the prefix of the subjects that the application may change
		id       byte
		want     []string
	}{
		"a reader":                      {"in", "", "", 2, []string{"out-value", "test-rekeyed-repartition-value", "test-rows-changelog-value"}},
		"stored keys keep their id":     {"in", "in-value", "", 1, []string{"test-rows-changelog-value"}},
		"access only to the input":      {"in", "in-value", "in-", 1, nil},
		"no leader for new subjects":    {"in", "in-value", noLeader, 1, nil},
		"access only to the output":     {"out", "", "out-", 2, []string{"out-value"}},
		"a subject that is not a topic": {"shared", "", "", 2, []string{"shared-value", "test-rows-changelog-value"}},
	} {
		t.Run(name, func(t *testing.T) {
			var registered []string
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				subject, registers := strings.CutSuffix(strings.TrimPrefix(r.URL.Path, "/subjects/"), "/versions")
				switch {
				case r.Method == http.MethodGet || !registers && subject == c.existing:
					fmt.Fprintf(w, `{"id":1,"schema":%q}`, orderSchema)
				case !registers:
					http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
				case strings.HasPrefix(subject, c.writable):
					registered = append(registered, subject)
					fmt.Fprint(w, `{"id":2}`)
				case c.writable == noLeader:
					http.Error(w, `{"error_code":50004}`, http.StatusInternalServerError)
				default:
					http.Error(w, `{"error_code":40301}`, http.StatusForbidden)
				}
			}))
			defer server.Close()
			registry, err := serde.Open(server.URL)
			if err != nil {
				t.Fatal(err)
			}
			orders, err := registrycodec.New[Order](registry, c.topic, serde.Schema{Type: serde.Avro, Text: orderSchema})
			if err != nil {
				t.Fatal(err)
			}
			d, err := streams.NewDriver(func(b *streams.Builder) {
				streams.Use(b, orders)
				everyWriter(b)
			})
			if err != nil {
				t.Fatal(err)
			}
			order := []byte("\x00\x00\x00\x00\x01\x04o1")
			for range 2 {
				if err := d.Put("in", order, order, 0); err != nil {
					t.Fatal(err)
				}
			}
			server.Close()
			missing := slices.ContainsFunc(c.want, func(subject string) bool { return !slices.Contains(registered, subject) })
			if id := d.Read("rows-changelog", 0)[0].Key[4]; missing || slices.Contains(registered, "in-value") || id != c.id {
				t.Errorf("keys have the id %d, and the schema was registered under %v", id, registered)
			}
		})
	}
}

func TestTheSubjectOfAnInputIsTheLastResort(t *testing.T) {
	for name, c := range map[string]struct {
		strategy      serde.Subject
		internal      bool
		input, others int    // the status of a registration during the first attempt; the second attempt is allowed everything
		want          string // the only subject that is changed
	}{
		"access only to the input":   {serde.TopicName, true, 200, 403, "in-value"},
		"only the input is writable": {serde.TopicName, false, 200, 422, "in-value"},
		"an incompatible schema":     {serde.TopicName, true, 200, 409, "own-value"},
		"an outage":                  {serde.TopicName, true, 200, 500, "own-value"},
		"an outage after a refusal":  {serde.TopicName, true, 503, 422, "own-value"},
		"an expired password":        {serde.TopicName, true, 401, 401, "own-value"},
		"a read-only registry":       {serde.TopicName, true, 422, 422, "own-value"},
		"RecordName in a store":      {serde.RecordName, true, 200, 200, "own-value"},
		"RecordName in an output":    {serde.RecordName, false, 200, 200, "Order"},
	} {
		t.Run(name, func(t *testing.T) {
			var repaired atomic.Bool
			var registered []string
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				subject, registers := strings.CutSuffix(strings.TrimPrefix(r.URL.Path, "/subjects/"), "/versions")
				status := c.others
				if subject == "in-value" {
					status = c.input
				}
				switch {
				case !registers:
					http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
				case status == http.StatusOK || repaired.Load():
					registered = append(registered, subject)
					fmt.Fprint(w, `{"id":2}`)
				default:
					http.Error(w, fmt.Sprintf(`{"error_code":%d}`, status), status)
				}
			}))
			defer server.Close()
			registry, err := serde.Open(server.URL)
			if err != nil {
				t.Fatal(err)
			}
			orders, err := registrycodec.New[Order](registry, "in", serde.Schema{Type: serde.Avro, Text: orderSchema}, serde.Subjects(c.strategy))
			if err != nil {
				t.Fatal(err)
			}
			orders = destination.Bind(orders, destination.Topic{
				Name: "own", Internal: c.internal,
				Inputs:  func(topic string) bool { return topic == "in" },
				Outputs: func(topic string) bool { return topic == "own" },
			})
			if _, err = orders.Append(nil, Order{}); err != nil {
				if cause, is := errors.AsType[*sr.ResponseError](err); !is || c.input != http.StatusOK && cause.StatusCode != c.input {
					t.Errorf("the error does not wrap the last answer: %v", err)
				}
				repaired.Store(true)
				_, err = orders.Append(nil, Order{})
			}
			server.Close()
			if err != nil || !slices.Equal(registered, []string{c.want}) {
				t.Errorf("the schema was registered under %v: %v", registered, err)
			}
		})
	}
}

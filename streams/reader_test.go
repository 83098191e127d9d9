package streams_test

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/streams"
)

// fleet delivers the requests between instances to their handlers.
type fleet map[string]*streams.App

func (f fleet) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f[r.URL.Host].Handler().ServeHTTP(w, r)
	return w.Result(), nil
}

func keysOf(t *testing.T, entries iter.Seq2[streams.Entry[string, string], error]) (keys []string) {
	for e, err := range entries {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, e.Key)
	}
	return keys
}

func TestQueriesReachEveryInstance(t *testing.T) {
	inBubble(t, func(l life) {
		l.CreateTopic("in", 2)
		define := func(b *streams.Builder) {
			in := text(b, "in")
			in.ToTable(streams.Store("rows")).ToStream().To("out")
			streams.Window(in.GroupByKey(), streams.Tumbling(time.Minute).Retention(time.Hour)).Count(streams.Store("windows"))
			streams.CountSessions(streams.Session(in.GroupByKey(), streams.Inactivity(time.Second).Retention(time.Hour)), streams.Store("sessions"))
		}
		apps, ctx := fleet{}, l.Context()
		for _, address := range []string{"a", "b"} {
			app, stop := launch(l.T, l.Cluster, define, streams.Config{Address: address, QueryClient: &http.Client{Transport: apps}})
			defer stop()
			apps[address] = app
			l.awaitReady(apps["a"], app)
		}
		start, value := time.Now().Truncate(time.Hour), strings.Repeat("x", 50_000) // a scan takes several pages
		var keys []string
		for n := range 20 {
			keys = append(keys, fmt.Sprintf("%02d", n))
			l.send(&kgo.Record{Topic: "in", Key: []byte(keys[n]), Value: []byte(value), Timestamp: start.Add(time.Duration(n) * time.Minute)})
		}
		l.results(len(keys))
		time.Sleep(time.Second) // the stores commit after the transaction
		for _, app := range apps {
			awaitTasks(l.T, app, 1)
			for _, body := range []string{`{"Scan":true}`, `{"Scan":true,"Token":"wrong"}`} {
				w := httptest.NewRecorder()
				app.Handler().ServeHTTP(w, httptest.NewRequest("POST", "/stores/rows/query", strings.NewReader(body)))
				if w.Code != http.StatusForbidden {
					l.Errorf("the scan %s from outside the group has the status %d", body, w.Code)
				}
			}
			rows := streams.Query[string, string](app, "rows")
			if all, some := keysOf(l.T, rows.All(ctx)), keysOf(l.T, rows.Range(ctx, "03", "17")); !slices.Equal(all, keys) || !slices.Equal(some, keys[3:18]) {
				l.Errorf("All has %v, and Range has %v", all, some)
			}
			for key, want := range map[string]string{"07": value, "absent": ""} {
				if got, err := rows.Get(ctx, key); err != nil || got.V != want || got.Valid != (want != "") {
					l.Errorf("%s has %d bytes: %v", key, len(got.V), err)
				}
			}
			for store, size := range map[string]int64{"windows": 60_000, "sessions": 0} {
				at := start.UnixMilli()
				got, err := streams.Query[string, int64](app, store).Windows(ctx, "00", 0, math.MaxInt64)
				if !slices.Equal(got, []streams.Entry[string, int64]{{Key: "00", Value: 1, Time: at, Start: at, End: at + size}}) {
					l.Errorf("%s has %v: %v", store, got, err)
				}
			}
			for store, want := range map[string]string{"rows": "other types", "windows": "is a window store", "none": "no store"} {
				_, err := streams.Query[string, int64](app, store).Get(ctx, "00")
				wantIn(l.T, fmt.Sprint(err), want)
			}
		}
		idle := streams.New(define, streams.Config{})
		_, err := streams.Query[string, string](idle, "rows").Get(ctx, "00")
		if !errors.Is(err, streams.ErrNotReady) || get(idle, "/ready").Code != 503 || get(apps["a"], "/ready").Code != 200 {
			l.Errorf("only the instance that does not run must be unready: %v", err)
		}
	})
}

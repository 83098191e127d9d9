package convert

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestOnlyAnErrorAboutTheSchemaBlamesTheRecord(t *testing.T) {
	for _, test := range []struct {
		status    int // 0: no answer
		body      string
		retriable bool
	}{
		{0, "", true}, {503, "", true}, {401, "", true}, {403, "", true}, {200, "<html>", true},
		{404, `{"error_code":40403}`, false}, {200, `{"schema":"\"no such type\""}`, false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if test.status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(test.status)
			fmt.Fprint(w, test.body)
		}))
		_, err := newAvro(t, server.URL).Decode("orders", nil, []byte{0, 0, 0, 0, 1, 0})
		if server.Close(); err == nil || errors.Is(err, connect.ErrRetriable) != test.retriable {
			t.Errorf("%d %s: %v; want retriable=%t", test.status, test.body, err, test.retriable)
		}
	}
}

func TestAnIDThatMeansAnotherSchemaInAMirroredTopicStopsTheTask(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("subject") {
		case "eu.orders-value":
			http.Error(w, `{"error_code":41201}`, http.StatusPreconditionFailed)
		case "renamed-value": // as within a context
			http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
		default:
			fmt.Fprint(w, `{"schema":"\"long\""}`)
		}
	}))
	defer server.Close()
	converter := newAvro(t, server.URL)
	for _, topic := range []string{"refunds", "eu.orders", "renamed"} {
		_, err := converter.Decode(topic, nil, []byte{0, 0, 0, 0, 1, 0})
		if refused := topic == "eu.orders"; (err != nil) != refused || errors.Is(err, connect.ErrFatal) != refused {
			t.Errorf("%s: %v", topic, err)
		}
	}
}

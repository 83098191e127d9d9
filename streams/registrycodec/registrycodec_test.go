package registrycodec_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/millrace-io/millrace/registry/serde"
	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/registrycodec"
)

type Order struct {
	ID string `avro:"id"`
}

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"string"}]}`

// copyOrder passes a record with the schema id 1 through a topology, whose registry always gives one answer.
func copyOrder[T any](t *testing.T, status int, answer string) ([]streams.Output, error) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if status == 0 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
		fmt.Fprint(w, answer)
	}))
	defer server.Close()
	registry, err := serde.Open(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	orders, err := registrycodec.New[T](registry, "out", serde.Schema{Type: serde.Avro, Text: orderSchema})
	if err != nil {
		t.Fatal(err)
	}
	d, err := streams.NewDriver(func(b *streams.Builder) {
		streams.Use(b, orders)
		streams.StreamFrom[string, T](b, "in").To("out")
	})
	if err != nil {
		t.Fatal(err)
	}
	err = d.Put("in", nil, []byte("\x00\x00\x00\x00\x01\x04o1"), 0)
	return d.Read("out", 0), err
}

func TestStructsAndPointers(t *testing.T) {
	for _, run := range []func(*testing.T, int, string) ([]streams.Output, error){copyOrder[Order], copyOrder[*Order]} {
		out, err := run(t, http.StatusOK, fmt.Sprintf(`{"id":2,"schema":%q}`, orderSchema))
		if err != nil || string(out[0].Value) != "\x00\x00\x00\x00\x02\x04o1" {
			t.Errorf("the results are %v: %v", out, err)
		}
	}
}

func TestOnlyAnUnknownSchemaIsTheFaultOfTheRecord(t *testing.T) {
	for _, c := range []struct {
		status int
		answer string
		outage bool
	}{
		{0, "", true}, {503, "", true}, {500, `{"error_code":50001}`, true}, {429, "", true}, {401, "", true}, {403, "", true},
		{404, "no backend", true}, {200, "<html>", true}, {404, `{"error_code":40403}`, false},
	} {
		if _, err := copyOrder[Order](t, c.status, c.answer); err == nil || errors.Is(err, streams.ErrRetry) != c.outage {
			t.Errorf("%d %s gives %v", c.status, c.answer, err)
		}
	}
}

func TestAnIDThatMeansAnotherSchemaInTheInputPausesTheTask(t *testing.T) {
	if _, err := copyOrder[Order](t, http.StatusPreconditionFailed, `{"error_code":41201}`); !errors.Is(err, serde.ErrMirroredID) ||
		!errors.Is(err, streams.ErrRetry) {
		t.Errorf("got %v", err)
	}
}

func ExampleNew() {
	registry, err := serde.Open("http://localhost:8081")
	if err != nil {
		panic(err)
	}
	orders, err := registrycodec.New[Order](registry, "valid-orders", serde.Schema{Type: serde.Avro, Text: orderSchema})
	if err != nil {
		panic(err)
	}
	err = streams.Run(context.Background(), func(b *streams.Builder) {
		streams.Use(b, orders)
		streams.StreamFrom[string, Order](b, "orders").Filter(func(_ string, o Order) bool { return o.ID != "" }).To("valid-orders")
	}, streams.Config{ApplicationID: "validator"})
	fmt.Println(err)
}

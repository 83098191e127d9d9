package streamstest

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
)

// Registry starts an empty schema registry in memory, for the codecs of the package registrycodec. It is Millrace's own registry, so it
// assigns ids and checks compatibility as in production. It opens no port, and stops when the test ends.
func Registry(t testing.TB) *serde.Registry {
	t.Helper()
	const address = "http://registry.test:80"
	server, err := registry.New(registry.Config{Kafka: kafkatest.Start(t, kafkatest.InMemory()).KafkaOpts(), URL: address})
	if err == nil {
		err = server.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	client, err := sr.NewClient(sr.URLs(address), sr.HTTPClient(&http.Client{Transport: handlerTransport{server.Handler()}}))
	if err != nil {
		t.Fatal(err)
	}
	return serde.With(client)
}

// handlerTransport passes requests to a handler in the same process.
type handlerTransport struct{ handler http.Handler }

func (h handlerTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Body == nil { // a server's request always has a body
		request = request.Clone(request.Context())
		request.Body = http.NoBody
	}
	defer request.Body.Close()
	response := httptest.NewRecorder()
	h.handler.ServeHTTP(response, request)
	return response.Result(), nil
}

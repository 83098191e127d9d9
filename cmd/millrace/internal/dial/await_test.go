package dial_test

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
)

// Waiting does not make a certificate trusted: Kafka's clients give up at once, too.
func TestNobodyWaitsForTrust(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	p := dial.Properties{"bootstrap.servers": s.Listener.Addr().String(), "security.protocol": "SSL"}
	client, err := dial.Await(t.Context(), p, 2*time.Second, func(why error) { t.Errorf("it waits: %v", why) })
	if err == nil {
		client.Close()
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
		t.Errorf("it ends with %v", err)
	}
}

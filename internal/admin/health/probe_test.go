package health_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/kafkatest"
)

// The certificate is that of a proxy, so the node knows nothing of it.
func TestCheckValidatesTheCertificateThatAClientGets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory())
		text, err := keystore.Issue(&x509.Certificate{}, nil, 10*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair([]byte(text), []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		throughProxy := func(ctx context.Context, network, address string) (net.Conn, error) {
			node, err := c.Dialer()(ctx, network, address)
			if err != nil {
				return nil, err
			}
			near, far := net.Pipe()
			proxy := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true})
			go io.Copy(proxy, node)
			go func() {
				io.Copy(node, proxy)
				node.Close()
				far.Close()
			}()
			conn := tls.Client(near, &tls.Config{InsecureSkipVerify: true})
			return conn, conn.HandshakeContext(ctx)
		}
		report, err := health.Check(t.Context(), c.Client(kgo.Dialer(throughProxy)))
		if err != nil || len(report.Findings) != 1 || report.Findings[0].Code != finding.AccessCertificateExpires {
			t.Errorf("%+v, %v", report, err)
		}
	})
}

package restore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/serve"
)

// source is the server that the link reads.
type source struct {
	*serve.Server
	settings map[string]string // of the link
	// loss is the first damaged or missing object, and storeErr the last other error of the store.
	loss, storeErr atomic.Pointer[error]
}

// certificateValidity outlasts a run. Each run has its own certificates.
const certificateValidity = 365 * 24 * time.Hour

// openSource starts the server for the restore point, and has a broker test the link in a dry run.
func (r *Restore) openSource(ctx context.Context) error {
	if r.o.offsetsAlone() {
		return nil
	}
	for i, t := range r.topics {
		r.view.Topics[i] = t.served()
	}
	r.view.HorizonMs = time.Now().Add(tombstonesKept).UnixMilli()
	secure, settings, err := mutualTLS()
	if err != nil {
		return err
	}
	l, advertised, err := r.listen(ctx)
	if err != nil {
		return err
	}
	maps.Copy(settings, map[string]string{kafka.LinkServers: advertised, kafka.LinkTopics: ".*",
		kafka.LinkGroups: skippedOf(r.view.Index.Holes).groups(),
		kafka.LinkWrites: "refuse"}) // a producer that waited for the promotion would bring an id of the old cluster
	if r.o.Rate > 0 {
		settings[kafka.LinkRate] = strconv.FormatInt(r.o.Rate, 10)
	}
	s := &source{settings: settings}
	if s.Server, err = serve.Start(r.view, tls.NewListener(l, secure), advertised, s.failed); err != nil {
		return err
	}
	r.source = s
	if _, err = r.storeLink(ctx, true); errors.Is(err, kerr.InvalidConfig) {
		r.Plan.refuse("the brokers must reach this command at %s, which --listen and --advertise change: %v", advertised, err)
		return nil
	}
	return err
}

func (s *source) failed(err error) {
	switch format.StateOf(err) {
	case format.Lost, format.Archived:
		s.loss.CompareAndSwap(nil, &err)
	case format.Unreadable: // the brokers ask again until the restore's timeout ends
		s.storeErr.Store(new(fmt.Errorf("%w; %s", err, pastDamage(err))))
	default:
		s.storeErr.Store(&err)
	}
}

// listen opens the port, and returns its address for the brokers.
func (r *Restore) listen(ctx context.Context) (_ net.Listener, advertised string, _ error) {
	host, _, _ := net.SplitHostPort(r.o.Listen)
	if host == "" || net.ParseIP(host).IsUnspecified() {
		c, err := r.metadata(ctx)
		if err != nil {
			return nil, "", err
		}
		route, err := new(net.Dialer).DialContext(ctx, "udp", c.address) // sends nothing
		if err != nil {
			return nil, "", fmt.Errorf("the address of this machine is unknown, so give --listen: %w", err)
		}
		defer route.Close()
		host, _, _ = net.SplitHostPort(route.LocalAddr().String())
	}
	l, err := openPort(ctx, cmp.Or(r.o.Listen, net.JoinHostPort(host, "0")))
	if err != nil {
		return nil, "", err
	}
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return l, cmp.Or(r.o.Advertise, net.JoinHostPort(host, port)), nil
}

// mutualTLS makes a certificate for the server and one for the link. Each side trusts only the other's, so names do not matter.
func mutualTLS() (server *tls.Config, link map[string]string, err error) {
	var texts [2]string
	var pairs [2]tls.Certificate
	for i, name := range []string{"Millrace restore", "Millrace link"} {
		if texts[i], err = keystore.Issue(&x509.Certificate{Subject: pkix.Name{CommonName: name}}, nil, certificateValidity); err != nil {
			return nil, nil, err
		}
		if pairs[i], err = tls.X509KeyPair([]byte(texts[i]), []byte(texts[i])); err != nil {
			return nil, nil, err
		}
	}
	server = &tls.Config{Certificates: pairs[:1], ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	server.ClientCAs.AddCert(pairs[1].Leaf)
	_, trusted := pem.Decode([]byte(texts[0]))
	key, chain := pem.Decode([]byte(texts[1]))
	return server, map[string]string{
		"security.protocol": "SSL", "ssl.endpoint.identification.algorithm": "",
		"ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(trusted),
		"ssl.keystore.type": "PEM", "ssl.keystore.key": string(pem.EncodeToMemory(key)), "ssl.keystore.certificate.chain": string(chain),
	}, nil
}

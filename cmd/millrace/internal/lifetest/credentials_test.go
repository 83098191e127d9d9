package lifetest_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client"
	services "github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/internal/network/expiry"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/network/oauth"
	"github.com/millrace-io/millrace/kafkatest"
)

// credential is a file that a long-lived process uses. It has a first and a second generation.
type credential struct {
	content func(generation string) string
	// use starts the file's user, and returns a function that reports whether a generation is in use.
	use func(s *scene, file string) (inUse func(generation string) bool)
	// setting is a name under which the finding about certificates looks at the file; "" for none.
	setting string
}

// TestEveryCredentialFileIsReloaded has the table of docs/operate/security-changes.md. Keytabs need a KDC, and are in
// server/internal/login.
func TestEveryCredentialFileIsReloaded(t *testing.T) {
	ca := authorities{"first": certs.NewAuthority(t), "second": certs.NewAuthority(t)}
	table := map[string]credential{
		"passwords of a service": {content: passwordLine, use: servicePasswords},
		"passwords of a worker":  {content: passwordLine, use: workerPasswords},
		"token":                  {content: tokenOf, use: tokenFile},
		"assertion":              {content: tokenOf, use: assertionFile},
		"JWKS":                   {content: keySetOf, use: keySetFile},
	}
	for name, start := range tlsServers {
		table["keystore of "+name], table["truststore of "+name] = ca.ofServer(start)
	}
	for _, name := range []string{"keystore of a node", "truststore of a node"} { // the finding asks the listener
		table[name] = credential{content: table[name].content, use: table[name].use}
	}
	for name, start := range tlsClients {
		table["keystore of "+name], table["truststore of "+name] = ca.ofClient(start)
	}
	var cells sync.WaitGroup // they mostly wait
	defer cells.Wait()
	for name, c := range table {
		cells.Go(func() { t.Run(name, func(t *testing.T) { c.rotate(newScene(t, row{realTime: true}, column{})) }) })
	}
}

func (c credential) rotate(s *scene) {
	file := s.file(c.content("first"))
	inUse := c.use(s, file)
	expect := func(when, used, unused string) {
		testrun.Await(s, time.Minute, "the "+used+" credential "+when, func() bool { return inUse(used) })
		if inUse(unused) {
			s.Errorf("%s, the %s credential is in use too", when, unused)
		}
	}
	expect("at the start", "first", "second")
	s.must(os.WriteFile(file, []byte("half"), 0o600))
	expect("while the file is invalid", "first", "second")
	if c.setting != "" {
		if _, unreadable := expiry.Read("it", settings{c.setting: file}); unreadable != nil {
			s.Errorf("the finding looks at the file, and not at what is in use: %s", unreadable)
		}
	}
	s.must(os.WriteFile(file, []byte(c.content("second")), 0o600))
	expect("after the change", "second", "first")
}

func (s *scene) file(content string) string {
	name := filepath.Join(s.TempDir(), "credential")
	s.must(os.WriteFile(name, []byte(content), 0o600))
	return name
}

func stores(keystore, truststore string) settings {
	return settings{"ssl.keystore.type": "PEM", "ssl.keystore.location": keystore, "ssl.truststore.type": "PEM",
		"ssl.truststore.location": truststore}
}

func lookup(in settings) func(string) (string, bool) {
	return func(key string) (string, bool) { return in[key], in[key] != "" }
}

// tlsServer starts a server that requires mTLS, and returns its address.
type tlsServer func(s *scene, keystore, truststore string) string

var tlsServers = map[string]tlsServer{
	"a node": func(s *scene, keystore, truststore string) string {
		address := testrun.Address(s)
		options := []kafkatest.Option{
			kafkatest.Property("listeners", "PLAINTEXT://127.0.0.1:0,SSL://"+address), kafkatest.Property("ssl.client.auth", "required"),
		}
		for key, value := range stores(keystore, truststore) {
			options = append(options, kafkatest.Property(key, value))
		}
		kafkatest.Start(s, options...)
		return address
	},
	"an HTTP listener": func(s *scene, keystore, truststore string) string {
		all := stores(keystore, truststore)
		all["ssl.client.auth"] = "required"
		addresses, err := httpserver.Addresses("listeners", "https://127.0.0.1:0", lookup(all))
		s.must(err)
		return s.serveTLS(addresses[0].TLS, func(http.ResponseWriter, *http.Request) {})
	},
	"a network source": func(s *scene, keystore, truststore string) string {
		address := testrun.Address(s)
		_, port, _ := net.SplitHostPort(address)
		s.row.class = "ListenSource"
		s.connector(settings{"topic": topic, "protocol": "http", "port": port, "ssl.certificate.location": keystore,
			"ssl.client.ca.location": truststore}, nil)
		return address
	},
}

// tlsClient returns a function that makes a long-lived client open a connection and send a request.
type tlsClient func(s *scene, stores settings, address string) (connect func())

var tlsClients = map[string]tlsClient{
	"a Kafka client": func(s *scene, stores settings, address string) func() {
		stores["bootstrap.servers"], stores["security.protocol"] = address, "SSL"
		options, err := client.Properties(stores).Options()
		s.must(err)
		c, err := kgo.NewClient(options...)
		s.must(err)
		s.Cleanup(c.Close)
		dial := c.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
		return func() {
			if conn, err := dial(s.Context(), "tcp", address); err == nil {
				defer conn.Close()
				io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
				io.Copy(io.Discard, conn)
			}
		}
	},
	"a client of a service": func(s *scene, stores settings, address string) func() {
		properties := settings{"schema.registry.url": "https://" + address}
		for key, value := range stores {
			properties["schema.registry."+key] = value
		}
		registry, err := services.Open(properties, "schema.registry")
		s.must(err)
		return func() {
			if response, err := registry.Client.Get("https://" + address); err == nil {
				response.Body.Close()
			}
		}
	},
	"a client of an identity provider": func(s *scene, stores settings, address string) func() {
		stores["clientId"], stores["clientSecret"] = "app", "secret"
		source, err := oauth.New(lookup(settings{oauth.EndpointKey: "https://" + address, "sasl.login.retry.backoff.max.ms": "0"}), stores)
		s.must(err)
		return func() { source.Message(s.Context()) } // the server gives no token, so each call asks again
	},
}

func (s *scene) serveTLS(config *tls.Config, handler http.HandlerFunc) (address string) {
	l, err := tls.Listen("tcp", "127.0.0.1:0", config)
	s.must(err)
	server := &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)}
	server.SetKeepAlivesEnabled(false)
	go server.Serve(l)
	s.Cleanup(func() { server.Close() })
	return l.Addr().String()
}

// authorities has the CA of each generation.
type authorities map[string]*certs.Authority

func (ca authorities) keystore(generation string) string {
	return certs.PEM(ca[generation].Sign("app"))
}
func (ca authorities) truststore(generation string) string {
	return certs.PEM(ca[generation].Cert, nil)
}

// peer returns the other side's settings. It shows a certificate of one generation, and trusts those of another.
func (ca authorities) peer(shows, trusts string) *tls.Config {
	c := ca[shows].Client("peer")
	c.RootCAs = x509.NewCertPool()
	c.RootCAs.AddCert(ca[trusts].Cert)
	c.ClientCAs, c.ClientAuth = c.RootCAs, tls.RequireAndVerifyClientCert
	c.MaxVersion = tls.VersionTLS12 // so that a client learns of a refusal in the handshake
	return c
}

// both returns the rows of a program's two stores. One is rotated, while the other stays in its first generation.
func (ca authorities) both(start func(s *scene, keystore, truststore string) (connects func(peer *tls.Config) bool)) (keys, trust credential) {
	keys = credential{ca.keystore, func(s *scene, file string) func(string) bool {
		connects := start(s, file, s.file(ca.truststore("first")))
		return func(generation string) bool { return connects(ca.peer("first", generation)) }
	}, "ssl.keystore.location"}
	trust = credential{ca.truststore, func(s *scene, file string) func(string) bool {
		connects := start(s, s.file(ca.keystore("first")), file)
		return func(generation string) bool { return connects(ca.peer(generation, "first")) }
	}, "ssl.truststore.location"}
	return keys, trust
}

func (ca authorities) ofServer(start tlsServer) (keys, trust credential) {
	return ca.both(func(s *scene, keystore, truststore string) func(*tls.Config) bool {
		address := start(s, keystore, truststore)
		return func(peer *tls.Config) bool {
			conn, err := tls.Dial("tcp", address, peer)
			if err == nil {
				conn.Close()
			}
			return err == nil
		}
	})
}

func (ca authorities) ofClient(start tlsClient) (keys, trust credential) {
	return ca.both(func(s *scene, keystore, truststore string) func(*tls.Config) bool {
		var config atomic.Pointer[tls.Config]
		var reached atomic.Bool
		config.Store(ca.peer("first", "first"))
		address := s.serveTLS(&tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return config.Load(), nil }},
			func(http.ResponseWriter, *http.Request) { reached.Store(true) })
		connect := start(s, stores(keystore, truststore), address)
		return func(peer *tls.Config) bool {
			config.Store(peer)
			reached.Store(false)
			connect()
			return reached.Load()
		}
	})
}

func passwordLine(generation string) string { return "ada=" + generation }

func admits(h http.Handler) func(password string) bool {
	return func(password string) bool {
		request, response := httptest.NewRequest("GET", "http://localhost/connectors", nil), httptest.NewRecorder()
		request.SetBasicAuth("ada", password)
		h.ServeHTTP(response, request)
		return response.Code == http.StatusOK
	}
}

func servicePasswords(s *scene, file string) func(string) bool {
	login, err := httpserver.ReadLogin(settings{"authentication.method": "BASIC", httpserver.AuthenticationFile: file})
	s.must(err)
	return admits(login.Guard(httpserver.Config{Log: s.logger()}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
}

func workerPasswords(s *scene, file string) func(string) bool {
	w := s.worker(settings{"rest.extension.classes": "BasicAuthSecurityRestExtension", "rest.basic.auth.file": file})
	s.Cleanup(func() { w.Close() })
	return admits(w.Handler())
}

// tokenOf returns a token that is valid until 2100.
func tokenOf(generation string) string {
	return "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"exp":4102444800}`)) + "." + generation
}

func tokenFile(s *scene, file string) func(string) bool {
	source, err := oauth.New(lookup(settings{oauth.EndpointKey: "file://" + file}), nil)
	s.must(err)
	return func(generation string) bool {
		message, _ := source.Message(s.Context())
		return strings.Contains(string(message), tokenOf(generation))
	}
}

func assertionFile(s *scene, file string) func(string) bool {
	var sent atomic.Value
	provider := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { sent.Store(r.FormValue("client_assertion")) }))
	s.Cleanup(provider.Close)
	source, err := oauth.New(lookup(settings{oauth.EndpointKey: provider.URL, "sasl.oauthbearer.assertion.file": file}), nil)
	s.must(err)
	return func(generation string) bool {
		sent.Store("")
		source.Message(s.Context()) // the provider gives no token, so each call asks again
		return sent.Load() == tokenOf(generation)
	}
}

func keySetOf(generation string) string {
	return fmt.Sprintf(`{"keys":[{"kty":"oct","k":"AA","kid":%q}]}`, generation)
}

func keySetFile(s *scene, file string) func(string) bool {
	set := oauth.NewKeySet(&url.URL{Scheme: "file", Path: file}, time.Hour, nil)
	return func(generation string) bool {
		_, err := set.Find(s.Context(), generation)
		return err == nil
	}
}

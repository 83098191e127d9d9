package tenancytest

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/network/keystore"
)

// Credential is a way to authenticate.
type Credential string

// The kinds of credentials.
const (
	Password    Credential = "password"
	Token       Credential = "token"
	Certificate Credential = "certificate"
)

// MappingRules turn the certificates of this package into user names.
const MappingRules = "RULE:^CN=(.*)$/$1/"

var encode = base64.RawURLEncoding.EncodeToString

func (c *Cluster) write(name, text string) string {
	path := filepath.Join(c.dir, name)
	c.Must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *Cluster) issue(name string, template *x509.Certificate, by *tls.Certificate) tls.Certificate {
	template.Subject = pkix.Name{CommonName: name}
	text, err := keystore.Issue(template, by, time.Hour)
	c.Must(err)
	path := c.write(name+".pem", text)
	pair, err := tls.LoadX509KeyPair(path, path)
	c.Must(err)
	return pair
}

// TLS returns the configuration of a client with a user's certificate, or with none for "".
func (c *Cluster) TLS(user string) *tls.Config {
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AddCert(c.authority.Leaf)
	if user != "" {
		cfg.Certificates = []tls.Certificate{c.issue(user, &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}, &c.authority)}
	}
	return cfg
}

// ListenerSettings returns the ssl.* settings of a service that has admin's certificate, and asks its clients for theirs.
func (c *Cluster) ListenerSettings() map[string]string {
	c.TLS("admin")
	key, err := os.ReadFile(filepath.Join(c.dir, "admin.pem"))
	c.Must(err)
	trusted := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.authority.Leaf.Raw})
	return map[string]string{"ssl.client.auth": "requested", "ssl.keystore.type": "PEM", "ssl.keystore.location": c.write(rand.Text(), string(key)),
		"ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(trusted)}
}

// Serve runs an HTTPS server with the handler that open returns for its URL.
func (c *Cluster) Serve(open func(url string) http.Handler) string {
	all, err := httpserver.Addresses("listeners", "https://127.0.0.1:0", httpserver.Settings(c.ListenerSettings()))
	c.Must(err)
	c.Must(httpserver.Bind(all))
	address := "https://" + all[0].Listener.Addr().String()
	server := httpserver.New(httpserver.Config{Guarded: true}, open(address))
	server.Serve(all[0].Listener, all[0].TLS)
	c.t.Cleanup(func() { server.Close(time.Millisecond) })
	return address
}

// Token returns a signed JWT. more has further members, such as `,"email":"a"`.
func (c *Cluster) Token(user, audience string, expires time.Time, more string) string {
	claims := fmt.Sprintf(`{"sub":%q,"iss":"provider","aud":%q,"exp":%d%s}`, user, audience, expires.Unix(), more)
	text := encode([]byte(`{"alg":"ES256","kid":"k"}`)) + "." + encode([]byte(claims))
	sum := sha256.Sum256([]byte(text))
	r, s, err := ecdsa.Sign(rand.Reader, c.authority.PrivateKey.(*ecdsa.PrivateKey), sum[:])
	c.Must(err)
	return text + "." + encode(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
}

// HTTP returns a client with a user's certificate, or with none for "".
func (c *Cluster) HTTP(user string) *http.Client {
	if c.clients[user] == nil {
		c.clients[user] = &http.Client{Transport: &http.Transport{TLSClientConfig: c.TLS(user)}, Timeout: time.Minute}
		c.t.Cleanup(c.clients[user].CloseIdleConnections)
	}
	return c.clients[user]
}

// Call sends a request such as "GET /subjects" as a user, or without credentials for "". headers alternate names and values.
func (c *Cluster) Call(base, user string, by Credential, request, body string, headers ...string) (status int, responseBody string) {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), method, base+path, strings.NewReader(body))
	c.Must(err)
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	client := c.HTTP("")
	switch {
	case user == "":
	case by == Password:
		r.SetBasicAuth(user, user+"-password")
	case by == Token:
		if c.tokens[user] == "" {
			c.tokens[user] = c.Token(user, "kafka", time.Now().Add(time.Hour), "")
		}
		r.Header.Set("Authorization", "Bearer "+c.tokens[user])
	default:
		client = c.HTTP(user)
	}
	response, err := client.Do(r)
	c.Must(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	c.Must(err)
	return response.StatusCode, string(text)
}

// Expect is Call with a password, and fails the test at another status.
func (c *Cluster) Expect(want int, base, user, request, body string, headers ...string) string {
	c.t.Helper()
	status, response := c.Call(base, user, Password, request, body, headers...)
	if status != want {
		c.t.Errorf("%s by %q: %d %.300s; want %d", request, user, status, response, want)
	}
	return response
}

package login

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/network/certname"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// TLS has the current TLS settings of a listener, or of this node's connections to others. Changed files and settings apply to new
// connections; open ones are not affected.
type TLS struct {
	get  Get
	read func(keystore.Reader) (state, error)
	log  *slog.Logger
	// use is what the certificate must be fit for. Guarded by mu.
	use keystore.Use

	// changed is set by SettingsChanged, which must not wait for mu while files are read.
	changed atomic.Bool

	mu        sync.Mutex
	lastCheck time.Time
	sign      string // the fingerprint of the settings and files from which state was built
	refused   string // the fingerprint of a later change that was refused
	refusal   error  // why that change was refused
	state     state
}

type state struct {
	config   *tls.Config
	identity keystore.Identity
	mutual   bool             // the listener asks for the certificates of its clients
	rules    certname.Rules   // of a listener
	client   *keystore.Client // for connections to other nodes; config then has only the versions and suites
}

// checkInterval is how often settings and files are compared with what was read.
const checkInterval = time.Second

// NewTLS reads the ssl.* keys of a listener. The error names the key that is wrong.
func NewTLS(get Get, log *slog.Logger) (*TLS, error) { return newTLS(get, read, log) }

func newTLS(get Get, read func(keystore.Reader) (state, error), log *slog.Logger) (*TLS, error) {
	t := &TLS{get: get, read: read, log: log, lastCheck: time.Now()}
	t.sign = t.fingerprint()
	var err error
	t.state, err = read(keystore.Reader{Get: keystore.Get(get), Log: log})
	return t, err
}

// SetHost names the host that clients connect to. A new certificate must still name it.
func (t *TLS) SetHost(host string) { t.need(func(u *keystore.Use) { u.Host = host }) }

// BetweenNodes says that the other side is a node of this cluster. A new certificate must then still be trusted by the truststore.
func (t *TLS) BetweenNodes() { t.need(func(u *keystore.Use) { u.SharedTrust = true }) }

func (t *TLS) need(change func(*keystore.Use)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.use)
}

// Config returns the configuration for a connection that begins now.
func (t *TLS) Config() *tls.Config { return t.now().config }

// Principal returns the principal of a client's certificate.
func (t *TLS) Principal(c *x509.Certificate) (string, error) {
	name, err := certname.Distinguished(c.RawSubject)
	if err != nil {
		return "", err
	}
	mapped, err := t.now().rules.Map(name)
	if err != nil {
		return "", err
	}
	return "User:" + mapped, nil
}

// Refresh compares settings and files with what was read, without waiting for the next connection.
func (t *TLS) Refresh() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refresh()
}

// SettingsChanged makes the next connection compare settings and files, however recent the last comparison is.
func (t *TLS) SettingsChanged() { t.changed.Store(true) }

func (t *TLS) now() state {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := time.Now(); t.changed.Swap(false) || now.Sub(t.lastCheck) >= checkInterval {
		t.lastCheck = now
		t.refresh()
	}
	return t.state
}

// refresh reads everything again if anything has changed. What cannot be used changes nothing: it may be half written.
func (t *TLS) refresh() {
	sign := t.fingerprint()
	if sign == t.sign {
		return
	}
	var next state
	var err error
	read := func() { next, err = t.read(keystore.Reader{Get: keystore.Get(t.get), Log: t.log}) }
	if _, unchanged := smallfile.ReadSettled(read, t.files()...); !unchanged {
		return
	}
	if err == nil {
		err = t.mayReplace(next)
	}
	if err != nil {
		if sign != t.refused {
			t.refused, t.refusal = sign, err
			// Verdict: harmless.
			t.log.Error("the new TLS settings cannot be used, so the previous ones stay in effect; correct the keystore, the truststore "+
				"or the ssl.* settings", logged.HasOwnFinding, "err", err)
		}
		return
	}
	t.state, t.sign, t.refused = next, sign, ""
	attrs := []any{}
	if len(next.config.Certificates) > 0 {
		attrs = append(attrs, "certificate", next.config.Certificates[0].Leaf.Subject, "until", next.config.Certificates[0].Leaf.NotAfter)
	}
	t.log.Info("new TLS settings apply to new connections", attrs...)
}

// mayReplace returns why connections that work now would fail with the next state.
func (t *TLS) mayReplace(next state) error {
	use := t.use
	use.Server = next.client == nil
	use.Client = use.Client || use.SharedTrust && next.mutual
	return next.identity.MayReplace(t.state.identity, use)
}

// files returns the paths of the stores.
func (t *TLS) files() []string {
	keys, _ := t.get("ssl.keystore.location")
	trusted, _ := t.get("ssl.truststore.location")
	return []string{strings.TrimSpace(keys), strings.TrimSpace(trusted)}
}

// fingerprint returns a fingerprint of the settings and of the files that they name.
func (t *TLS) fingerprint() string {
	var b strings.Builder
	for _, k := range BrokerKeys() {
		value, _ := t.get(k.Name)
		fmt.Fprintf(&b, "%q ", value)
		if strings.HasSuffix(k.Name, ".location") && value != "" {
			if info, err := os.Stat(strings.TrimSpace(value)); err == nil {
				fmt.Fprint(&b, info.Size(), info.ModTime().UnixNano(), " ")
			}
		}
	}
	return b.String()
}

func read(r keystore.Reader) (s state, err error) {
	rules, _ := r.Get("ssl.principal.mapping.rules")
	if s.rules, err = certname.ParseRules(rules); err != nil {
		return s, fmt.Errorf("ssl.principal.mapping.rules: %w", err)
	}
	if s.config, err = r.Server(); err != nil {
		return s, err
	}
	s.mutual = s.config.ClientAuth != tls.NoClientCert
	s.identity, err = r.Identity(s.config.Certificates)
	return s, err
}

// Package keystore makes the TLS settings of servers and clients from Kafka's ssl.* keys, with stores in PEM, PKCS#12 and Java's
// own format.
//
// A store or a list is refused only if nothing in it can be used; a warning names what was left out. Old algorithms are accepted
// where Java 17 with its default settings accepts them, and nowhere else.
package keystore

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Get returns a setting, and whether it is set.
type Get func(key string) (string, bool)

// Reader reads the ssl.* settings.
type Reader struct {
	Get Get
	// Log gets the warnings. Without it each is written once to the default logger.
	Log *slog.Logger
}

func (r Reader) text(key string) string { value, _ := r.Get(key); return value }
func (r Reader) word(key string) string { return strings.TrimSpace(r.text(key)) }

// warned has the warnings that went to the default logger: a program makes many clients of the same settings.
var warned sync.Map

func (r Reader) warn(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if r.Log != nil {
		// Verdict: harmless.
		r.Log.Warn(text)
	} else if _, before := warned.LoadOrStore(text, true); !before {
		// Verdict: harmless.
		slog.Warn(text)
	}
}

// contents holds the entries of a keystore or truststore, whatever its file format.
type contents struct {
	keys    []keyEntry
	trusted []certificateEntry
	skipped []error // what could not be read, other than keys
}

type keyEntry struct {
	name  string
	chain [][]byte // the key's own certificate first
	open  func(password string) (crypto.PrivateKey, error)
}

type certificateEntry struct {
	name string
	der  []byte
}

// hasKeys reports whether a key store is set.
func (r Reader) hasKeys() bool {
	return r.word("ssl.keystore.location") != "" || r.text("ssl.keystore.key") != "" || r.text("ssl.keystore.certificate.chain") != ""
}

// keys reads the program's own keys and certificates: ssl.keystore.* and ssl.key.password. Expired certificates come last.
func (r Reader) keys() ([]tls.Certificate, error) {
	what, store, err := r.keyStore()
	if err != nil {
		return nil, err
	}
	var all []tls.Certificate
	var failed []error
	for _, entry := range store.keys {
		c, err := entry.certificate(r.text("ssl.key.password"), r.text("ssl.keystore.password"))
		if err == nil {
			all = append(all, c)
		} else if entry.name == "" {
			failed = append(failed, err)
		} else {
			failed = append(failed, fmt.Errorf("the key %q: %w", entry.name, err))
		}
	}
	if err := r.settle(what, len(all), append(failed, store.skipped...), "there is no private key in it"); err != nil {
		return nil, err
	}
	now := time.Now()
	lapsed := func(c tls.Certificate) int {
		if now.Before(c.Leaf.NotBefore) || now.After(c.Leaf.NotAfter) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b tls.Certificate) int { return lapsed(a) - lapsed(b) })
	return all, nil
}

// settle refuses a store without a usable entry, and otherwise warns of the entries that were left out.
func (r Reader) settle(what string, usable int, failed []error, empty string) error {
	switch {
	case usable == 0 && len(failed) == 0:
		return fmt.Errorf("%s: %s", what, empty)
	case usable == 0:
		return fmt.Errorf("%s: %w", what, failed[0])
	}
	for _, err := range failed {
		r.warn("%s: ignoring an entry: %v", what, err)
	}
	return nil
}

func (r Reader) keyStore() (what string, store contents, err error) {
	kind := strings.ToUpper(cmp.Or(r.word("ssl.keystore.type"), "JKS"))
	location, chain, key := r.word("ssl.keystore.location"), r.text("ssl.keystore.certificate.chain"), r.text("ssl.keystore.key")
	switch {
	case chain == "" && key == "" && location == "":
		err = errors.New("ssl.keystore.location is not set; TLS needs a key and certificates of the node")
	case chain == "" && key == "":
		return readStore("ssl.keystore", kind, location, r.text("ssl.keystore.password"), true)
	case kind != "PEM":
		err = fmt.Errorf("ssl.keystore.key and ssl.keystore.certificate.chain are PEM text, but ssl.keystore.type is %s; set it to PEM", kind)
	case location != "":
		err = errors.New("ssl.keystore.location and ssl.keystore.key are both set; set only one of them")
	case key == "" && strings.Contains(chain, "PRIVATE KEY"): // the chain may include the key, as a file does
		return "ssl.keystore.certificate.chain", readPEM([]byte(chain)), nil
	case chain == "" || key == "":
		err = errors.New("ssl.keystore.key and ssl.keystore.certificate.chain go together, and one of them is missing")
	default:
		return "ssl.keystore.key", readPEM([]byte(key + "\n" + chain)), nil
	}
	return "", store, err
}

// certificate decrypts the key, and checks that it belongs to the first certificate.
func (e keyEntry) certificate(keyPassword, storePassword string) (c tls.Certificate, err error) {
	if c.PrivateKey, err = e.open(cmp.Or(keyPassword, storePassword)); err != nil && keyPassword != "" && storePassword != "" {
		// keytool ignores -keypass for PKCS#12, and the properties may have one all the same.
		if key, again := e.open(storePassword); again == nil {
			c.PrivateKey, err = key, nil
		}
	}
	if err != nil {
		return c, err
	}
	if c.Certificate = e.chain; len(e.chain) == 0 {
		return c, errors.New("there is no certificate in it")
	}
	if c.Leaf, err = x509.ParseCertificate(e.chain[0]); err != nil {
		return c, err
	}
	signer, signs := c.PrivateKey.(crypto.Signer)
	if !signs {
		return c, fmt.Errorf("a key of the type %T cannot sign", c.PrivateKey)
	}
	if own, ok := c.Leaf.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); !ok || !own.Equal(signer.Public()) {
		return c, fmt.Errorf("the private key is not that of the first certificate (%s)", c.Leaf.Subject)
	}
	return c, nil
}

// trust reads the certificates that the other side is trusted by, ssl.truststore.*.
func (r Reader) trust() (t trust, err error) {
	kind := strings.ToUpper(cmp.Or(r.word("ssl.truststore.type"), "JKS"))
	location, inline := r.word("ssl.truststore.location"), r.text("ssl.truststore.certificates")
	what, store := "ssl.truststore.certificates", contents{}
	switch {
	case inline != "" && kind != "PEM":
		return t, fmt.Errorf("ssl.truststore.certificates is PEM text, but ssl.truststore.type is %s; set it to PEM", kind)
	case inline != "" && location != "":
		return t, errors.New("ssl.truststore.location and ssl.truststore.certificates are both set; set only one of them")
	case inline != "":
		store = readPEM([]byte(inline))
	case location == "":
		return t, nil
	default:
		if what, store, err = readStore("ssl.truststore", kind, location, r.text("ssl.truststore.password"), false); err != nil {
			return t, err
		}
	}
	for _, key := range store.keys { // as in Java: the certificate of a key is trusted, the rest of its chain is not
		if kind != "PEM" && len(key.chain) > 0 {
			store.trusted = append(store.trusted, certificateEntry{key.name, key.chain[0]})
		}
	}
	var roots []*x509.Certificate
	for _, entry := range store.trusted {
		if c, err := x509.ParseCertificate(entry.der); err != nil {
			store.skipped = append(store.skipped, fmt.Errorf("the certificate %q: %w", entry.name, err))
		} else {
			roots = append(roots, c)
		}
	}
	if err := r.settle(what, len(roots), store.skipped, "there is no trusted certificate in it"); err != nil {
		return t, err
	}
	return trust{roots, poolOf(roots...)}, nil
}

var errPassword = errors.New("the password is wrong, or the file is damaged")

// readStore reads the file of ssl.keystore or ssl.truststore. Without a password the integrity of a trust store is not checked,
// as in Java.
func readStore(prefix, kind, path, password string, forKeys bool) (what string, store contents, err error) {
	data, err := smallfile.Read(path)
	if err != nil {
		return "", store, fmt.Errorf("%s.location: %w", prefix, err)
	}
	what = prefix + ".location: " + path
	switch checked := forKeys || password != ""; {
	case kind == "PEM":
		store = readPEM(data)
	case kind != "JKS" && kind != "PKCS12":
		return "", store, fmt.Errorf("%s.type is %s; want PEM, PKCS12 or JKS", prefix, kind)
	case bytes.HasPrefix(data, jksMagic): // Java reads either format under either name
		store, err = readJKS(data, password, checked)
	case bytes.Contains(data, []byte("-----BEGIN ")):
		err = fmt.Errorf("the file is PEM text; set %s.type=PEM", prefix)
	default:
		store, err = readPKCS12(data, password, checked)
	}
	if err != nil {
		return "", store, fmt.Errorf("%s: %w", what, err)
	}
	return what, store, nil
}

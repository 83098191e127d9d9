package login

import "github.com/millrace-io/millrace/internal/network/expiry"

// Stores returns the certificates that apply to new connections. It looks at the files, as a new connection does.
func (t *TLS) Stores(owner string) expiry.Stores {
	id := t.now().identity
	return expiry.Stores{Owner: owner, Chain: id.Chain(), Trusted: id.Trusted()}
}

// Refusal returns why the present settings and files are not in use, or nil.
func (t *TLS) Refusal() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refused != "" && t.refused == t.fingerprint() {
		return t.refusal
	}
	return nil
}

// TLS returns the TLS settings of the connections, or nil. The entry may be nil.
func (e *Entry) TLS() *TLS {
	if e == nil {
		return nil
	}
	return e.tls
}

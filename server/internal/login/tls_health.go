package login

import "crypto/x509"

// Health returns the chain of certificates that new connections get, and why the present settings and files are not in use, if they
// are not. It looks at the files, as a new connection does.
func (t *TLS) Health() (chain []*x509.Certificate, refusal error) {
	if certificates := t.now().config.Certificates; len(certificates) > 0 {
		for _, der := range certificates[0].Certificate {
			if c, err := x509.ParseCertificate(der); err == nil {
				chain = append(chain, c)
			}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refused != "" && t.refused == t.look() {
		refusal = t.refusal
	}
	return chain, refusal
}

package finding

import (
	"crypto/x509"
	"time"
)

// certificateWarning is how long before its end a certificate is a finding. One that is valid for hours or weeks is renewed by a program,
// commonly after two thirds of its validity, so it is a finding only in its last quarter.
const certificateWarning = 30 * 24 * time.Hour

// FirstToExpire returns the certificate of a chain that ends first, and whether it should be replaced now. An issuer that has expired
// does not count: clients may know another path. The chain must not be empty.
func FirstToExpire(chain []*x509.Certificate, now time.Time) (first *x509.Certificate, soon bool) {
	first = chain[0]
	for _, c := range chain[1:] {
		if c.NotAfter.After(now) && c.NotAfter.Before(first.NotAfter) {
			first = c
		}
	}
	return first, first.NotAfter.Sub(now) < min(certificateWarning, first.NotAfter.Sub(first.NotBefore)/4)
}

package accept

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"github.com/millrace-io/millrace/internal/keystore"
	"github.com/millrace-io/millrace/internal/smallfile"
)

// Certificates names the PEM files of a server.
type Certificates struct {
	Prefix      string   // of the keys ssl.*, for errors
	Chain       string   // the certificate of the server, and those that have signed it
	Key         string   // "": in Chain
	Password    string   // of the key
	Authorities []string // of the certificates of senders; none: senders need none
	Optional    bool     // a sender may come without a certificate all the same
}

// Load reads the files.
func (c Certificates) Load() (*tls.Config, error) {
	pair, err := c.keyPair()
	if err != nil {
		return nil, fmt.Errorf("%sssl.certificate.location: %w", c.Prefix, err)
	}
	t := &tls.Config{Certificates: []tls.Certificate{pair}}
	if len(c.Authorities) == 0 {
		return t, nil
	}
	if t.ClientCAs, t.ClientAuth = x509.NewCertPool(), tls.RequireAndVerifyClientCert; c.Optional {
		t.ClientAuth = tls.VerifyClientCertIfGiven
	}
	for _, file := range c.Authorities {
		text, err := smallfile.Read(file)
		if err == nil && !t.ClientCAs.AppendCertsFromPEM(text) {
			err = fmt.Errorf("%s has no certificate in PEM", file)
		}
		if err != nil {
			return nil, fmt.Errorf("%sssl.client.ca.location: %w", c.Prefix, err)
		}
	}
	return t, nil
}

func (c Certificates) keyPair() (pair tls.Certificate, err error) {
	chain, err := smallfile.Read(c.Chain)
	if err != nil {
		return pair, err
	}
	private, err := keystore.PrivateKey(cmp.Or(c.Key, c.Chain), c.Password)
	if err != nil {
		return pair, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return pair, err
	}
	return tls.X509KeyPair(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})) // checks that they belong together
}

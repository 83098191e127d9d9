package accept

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Certificates names the PEM files of a server.
type Certificates struct {
	Prefix      string   // of the keys ssl.*, for errors
	Chain       string   // the certificate of the server, and those that have signed it
	Key         string   // "": in Chain
	Password    string   // of the key
	Authorities []string // the CAs of client certificates; if empty, senders need no certificate
	Optional    bool     // a sender may come without a certificate all the same
}

// Load reads the files. When they change, they apply to new connections.
func (c Certificates) Load() (*tls.Config, error) {
	keys, err := keystore.WatchKeys(c.keyPair, keystore.Use{Server: true}, nil, c.Chain, cmp.Or(c.Key, c.Chain))
	if err != nil {
		return nil, fmt.Errorf("%sssl.certificate.location: %w", c.Prefix, err)
	}
	t := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &keys.Current()[0], nil }}
	if len(c.Authorities) == 0 {
		return t, nil
	}
	files, err := smallfile.Watch(func(senderCAs) (senderCAs, error) { return c.senderCAs() }, c.Authorities...)
	if err != nil {
		return nil, fmt.Errorf("%sssl.client.ca.location: %w", c.Prefix, err)
	}
	setting := strings.Join(c.Authorities, ",")
	trusted := keystore.Watch(keystore.Trusted, setting, files, func(s senderCAs) []*x509.Certificate { return s.all }, nil)
	t.ClientAuth = tls.RequireAndVerifyClientCert
	if c.Optional {
		t.ClientAuth = tls.VerifyClientCertIfGiven
	}
	t.SessionTicketsDisabled = true // so that a sender whose CA was removed cannot resume its session
	t.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := t.Clone()
		now.ClientCAs = trusted.Current().pool
		return now, nil
	}
	return t, nil
}

// senderCAs is the content of the files in Authorities.
type senderCAs struct {
	all  []*x509.Certificate
	pool *x509.CertPool
}

func (c Certificates) senderCAs() (senderCAs, error) {
	s := senderCAs{pool: x509.NewCertPool()}
	for _, file := range c.Authorities {
		text, err := smallfile.Read(file)
		if err != nil {
			return s, err
		}
		before := len(s.all)
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if ca, err := x509.ParseCertificate(block.Bytes); err == nil && block.Type == "CERTIFICATE" {
				s.all = append(s.all, ca)
				s.pool.AddCert(ca)
			}
		}
		if len(s.all) == before {
			return s, fmt.Errorf("%s has no certificate in PEM", file)
		}
	}
	return s, nil
}

func (c Certificates) keyPair() ([]tls.Certificate, error) {
	chain, err := smallfile.Read(c.Chain)
	if err != nil {
		return nil, err
	}
	private, err := keystore.PrivateKey(cmp.Or(c.Key, c.Chain), c.Password)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})) // checks that they belong together
	return []tls.Certificate{pair}, err
}

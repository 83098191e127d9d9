package login

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// A node logs in as other clients do, and believes a server alone that knows its password.
func TestNodesLogIn(t *testing.T) {
	for _, mechanism := range []string{plain, scramSHA256, scramSHA512} {
		jaas := map[string]string{plain: strings.ReplaceAll(users, `username="admin" password="x"`, `username="alice" password="se=c;r'et"`)}[mechanism]
		if jaas == "" {
			jaas = `ScramLoginModule required username="alice,=" password="wonder";`
		}
		try := func(jaas string, spoil bool) error {
			set := map[string]string{enabledKey: mechanism, "how": mechanism, strings.ToLower(mechanism) + "." + jaasKey: jaas}
			client, err := (&Entry{get: settings(set), mechanism: "how"}).begin(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			server := known(t, set).Begin(mechanism)
			for answer := []byte(nil); ; {
				say, over, err := client.next(answer)
				if say == nil {
					return err
				}
				if answer, _, err = server.Next(say); err != nil || over {
					return err
				}
				if spoil && bytes.HasPrefix(answer, []byte("v=")) {
					answer[2] ^= 1
				}
			}
		}
		if err := try(jaas, false); err != nil {
			t.Errorf("%s: %v", mechanism, err)
		}
		if err := try(strings.NewReplacer(`"wonder"`, `"other"`, ` password="se=c;`, ` password="other;`).Replace(jaas), false); err == nil {
			t.Errorf("%s: a wrong password is taken", mechanism)
		}
		if mechanism != plain && try(jaas, true) == nil {
			t.Errorf("%s: a server that does not know the password is believed", mechanism)
		}
	}
	if _, err := NewEntry(settings(map[string]string{"how": plain, jaasKey: `PlainLoginModule required user_a="b";`}), false, "how", nil); err == nil || !strings.Contains(err.Error(), "username") {
		t.Errorf("a login without a user: %v", err)
	}
}

func selfSigned(t *testing.T, template *x509.Certificate) *x509.Certificate {
	t.Helper()
	cert, _ := certs.SelfSigned(t, template)
	return cert
}

// The certificate of another node names its host, as an alternative name or, where it has none, as its common name.
func TestHostsOfNodes(t *testing.T) {
	for _, test := range []struct {
		common string
		names  []string
		host   string
		good   bool
	}{
		{"node-1", nil, "node-1", true}, {"node-1", nil, "node-2", false}, {"x", []string{"node-1"}, "node-1", true}, {"node-2", []string{"node-1"}, "node-2", false},
	} {
		der := selfSigned(t, &x509.Certificate{Subject: pkix.Name{CommonName: test.common}, DNSNames: test.names})
		verify := func(trusted *x509.Certificate, algorithm string) error {
			e, err := NewEntry(settings(map[string]string{"ssl.endpoint.identification.algorithm": algorithm, "ssl.truststore.type": "PEM",
				"ssl.truststore.certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: trusted.Raw}))}), true, "", nil)
			if err != nil {
				t.Fatal(err)
			}
			return e.tls.now().client.For(test.host).VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{der}})
		}
		if err := verify(der, "https"); (err == nil) != test.good {
			t.Errorf("%s for the host %s: %v", test.names, test.host, err)
		}
		if err := verify(der, ""); err != nil {
			t.Errorf("without a look at the name: %v", err)
		}
		if verify(selfSigned(t, &x509.Certificate{}), "") == nil {
			t.Error("a certificate of an unknown authority is trusted")
		}
	}
}

package ssl

import (
	"crypto/tls"
	"testing"
)

func TestVersions(t *testing.T) {
	// A stored configuration may name versions that are refused today. It runs with the default.
	for protocols, least := range map[string]uint16{"TLSv1.3": tls.VersionTLS13, "TLSv1.1": tls.VersionTLS12, "": tls.VersionTLS12} {
		c, err := Keys("a.").Parse(map[string]string{"a.ssl.enabled.protocols": protocols, "other": "key"})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Config(c, "a."); err != nil || got.MinVersion != least {
			t.Errorf("%q: the lowest version is not %x: %v", protocols, least, err)
		}
	}
}

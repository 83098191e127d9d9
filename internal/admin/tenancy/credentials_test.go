package tenancy

import (
	"strings"
	"testing"
)

func FuzzCredentials(f *testing.F) {
	f.Add("Basic YTpi")
	f.Add("Basic YQBiOmM=")
	f.Add("Bearer eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhIiwiZXhwIjoxfQ.eA")
	f.Add("Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIiwiZXhwIjoxfQ.")
	f.Fuzz(func(t *testing.T, header string) {
		c, err := parseCredentials(header, "sub")
		if err == nil && (c.user == "" || strings.ContainsAny(c.user+c.secret, "\x00\x01") || c.isToken() && strings.HasSuffix(c.secret, ".")) {
			t.Errorf("%q gives the user %q with the secret %q", header, c.user, c.secret)
		}
	})
}

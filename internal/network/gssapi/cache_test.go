package gssapi

import (
	"os"
	"testing"

	"github.com/millrace-io/millrace/internal/network/gssapi/kdctest"
)

func FuzzCache(f *testing.F) {
	whole, err := os.ReadFile(kdctest.Start(f, "alice").Cache(f, "alice"))
	if err != nil {
		f.Fatal(err)
	}
	if c, err := parseCache(whole); err != nil || len(c.Credentials) != 1 || c.GetClientPrincipalName().PrincipalNameString() != "alice" {
		f.Fatalf("%+v, %v", c, err)
	}
	for end := range whole { // every part of it but the head alone is damaged
		if c, err := parseCache(whole[:end]); err == nil && len(c.Credentials) > 0 {
			f.Errorf("the first %d bytes have a ticket", end)
		}
	}
	f.Add(whole)
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := parseCache(b); err == nil && len(c.Credentials) > len(b) {
			t.Errorf("%d tickets in %d bytes", len(c.Credentials), len(b))
		}
	})
}

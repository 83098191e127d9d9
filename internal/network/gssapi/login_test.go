package gssapi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/network/gssapi/kdctest"
)

func service(key string) (string, bool) {
	return map[string]string{"sasl.kerberos.service.name": "kafka"}[key], key == "sasl.kerberos.service.name"
}

func TestTickets(t *testing.T) {
	k := kdctest.Start(t, "alice", "kafka/localhost")
	l, err := New(service, map[string]string{"useKeyTab": "true", "keyTab": k.Keytab(t, "alice"), "principal": "alice@TEST"})
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"localhost", "LOCALHOST.", "127.0.0.1"} {
		e, err := l.Begin(host)
		if err != nil {
			t.Fatalf("%s: %v", host, err)
		}
		if say, over, err := e.Next(nil); len(say) == 0 || over || err != nil {
			t.Errorf("%s: the client begins with %x, %v, %v", host, say, over, err)
		}
		if _, _, err := e.Next([]byte("no signature")); err == nil {
			t.Error("a node that cannot read the ticket is believed")
		}
	}
	l, err = New(service, map[string]string{"useTicketCache": "true", "ticketCache": k.Cache(t, "alice")})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Begin("localhost"); err != nil {
		t.Errorf("with the tickets of kinit: %v", err)
	}
	if _, err := l.Begin("elsewhere"); err == nil || !strings.Contains(err.Error(), "no ticket for kafka/elsewhere") {
		t.Errorf("a host that the KDC does not know: %v", err)
	}
	l, err = New(service, map[string]string{"keyTab": k.Keytab(t, "bob"), "principal": "bob"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Begin("localhost"); err == nil || !strings.Contains(err.Error(), "bob@TEST cannot log in") {
		t.Errorf("a user that the KDC does not know: %v", err)
	}
}

func TestWhatThereIsToLogInWith(t *testing.T) {
	t.Setenv("KRB5CCNAME", "KCM:")
	damaged := filepath.Join(t.TempDir(), "cache")
	if err := os.WriteFile(damaged, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		want    string
		options map[string]string
	}{
		{"nothing to log in with", nil},
		{"names no principal", map[string]string{"useKeyTab": "true", "keyTab": "x"}},
		{"the key table x cannot be read", map[string]string{"keyTab": "x", "principal": "alice"}},
		{"the cache of tickets is KCM:", map[string]string{"useTicketCache": "true"}},
	} {
		if _, err := New(service, c.options); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %s", c.options, err, c.want)
		}
	}
	if _, err := New(func(string) (string, bool) { return "", false }, map[string]string{"useTicketCache": "true"}); err == nil || !strings.Contains(err.Error(), "sasl.kerberos.service.name is not set") {
		t.Error(err)
	}
	kdctest.Start(t)
	for file, want := range map[string]string{damaged: "it is damaged", "/no/such": "no such file"} {
		l, err := New(service, map[string]string{"useTicketCache": "true", "ticketCache": file})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.Begin("localhost"); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "kinit") {
			t.Errorf("%s: %v, want %s", file, err, want)
		}
	}
}

package login

import (
	"fmt"
	"os"
	"testing"

	"github.com/millrace-io/millrace/internal/network/gssapi/kdctest"
)

func TestChangedKeytabsApplyToTheNextLogin(t *testing.T) {
	k := kdctest.Start(t, "alice", "kafka/localhost")
	module := func(file, principal string) map[string]string {
		return map[string]string{enabledKey: gssapi, "sasl.kerberos.service.name": "kafka", jaasKey: fmt.Sprintf(
			`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=%q principal="%s@%s";`, file, principal, kdctest.Realm)}
	}
	nodeFile := k.Keytab(t, "kafka/former")
	node := known(t, module(nodeFile, "kafka/localhost"))
	accepts := func() error {
		client, err := newGSSClient(settings(module(k.Keytab(t, "alice"), "alice")), "localhost")
		if err != nil {
			t.Fatal(err)
		}
		ticket, _, _ := client.next(nil)
		_, _, err = node.Begin(gssapi).Next(ticket)
		return err
	}
	if accepts() == nil {
		t.Fatal("a node without the key accepts the ticket")
	}
	if err := os.Rename(k.Keytab(t, "kafka/localhost"), nodeFile); err != nil {
		t.Fatal(err)
	}
	if err := accepts(); err != nil {
		t.Errorf("with the new keytab: %v", err)
	}
	if err := os.WriteFile(nodeFile, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := accepts(); err != nil {
		t.Errorf("while the keytab is invalid: %v", err)
	}
}

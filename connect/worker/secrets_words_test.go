package worker

import (
	"testing"
)

func TestAnOrdinaryWordIsHiddenOnlyIfItMayBeASecret(t *testing.T) {
	const text, hidden = `the connector reconnects as connect, a\nconnect`, `the connector reconnects as ${r}, a\n${r}`
	for _, c := range []struct{ key, value, want string }{
		{"connection.user", "connect", text},
		{"database.dbname", "connect", text},
		{"sasl.jaas.config", `Module required username="connect" password="connect-secret";`, text},
		{"sasl.jaas.config", `Module required username="connect" password="connect";`, hidden},
		{"connection.password", "connect", hidden},
		{"pin", "connect", hidden},
	} {
		var s secrets
		s.learn(nil, map[string]string{c.key: "${r}"}, map[string]string{c.key: c.value})
		if got := s.hide(text); got != c.want {
			t.Errorf("%s=%s: %s", c.key, c.value, got)
		}
	}
}

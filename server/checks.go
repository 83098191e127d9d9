package server

import (
	"net"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/expiry"
	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/login"
)

// Checks implements observe.Node.
func (s *instance) Checks() finding.Checks {
	if !s.Serving() {
		return nil
	}
	checks := finding.Checks{
		finding.CheckTLS: nil, finding.CheckAuthentication: nil, finding.CheckAuthorizer: auth.Weaknesses(s.cfg.Static()),
		finding.CheckReplication: nil, finding.CheckSnapshots: nil, finding.CheckCertificates: nil,
	}
	s.checkListeners(checks)
	s.checkDurability(checks)
	return checks
}

// authenticates reports whether every client of a listener must prove its identity.
func (l Listener) authenticates(get login.Get) bool {
	clientAuth, _ := login.For(l.Name, get)("ssl.client.auth")
	return l.logsIn() || l.encrypts() && strings.TrimSpace(clientAuth) == "required"
}

func (s *instance) checkListeners(checks finding.Checks) {
	for _, k := range s.sockets {
		switch {
		case k.cfg.encrypts():
		case k.sasl != nil && slices.Contains(k.sasl.Mechanisms(), "PLAIN"):
			checks.Fail(finding.CheckTLS, "the listener %s accepts PLAIN passwords without TLS", k.cfg.Name)
		default:
			checks.Fail(finding.CheckTLS, "the listener %s uses %s", k.cfg.Name, k.cfg.Protocol)
		}
		if !k.cfg.authenticates(s.setting(s.node)) {
			checks.Fail(finding.CheckAuthentication, "the listener %s accepts unauthenticated connections", k.cfg.Name)
		}
		if k.sasl != nil && k.sasl.Unsigned() {
			checks.Fail(finding.CheckAuthentication, "the listener %s accepts unsigned OAUTHBEARER tokens", k.cfg.Name)
		}
	}
	host, _, _ := net.SplitHostPort(s.cfg.HTTP)
	if s.cfg.HTTP != "" && !s.cfg.httpTLS && !ownMachine(host) && slices.ContainsFunc(s.cfg.Listeners, Listener.logsIn) {
		checks.Fail(finding.CheckTLS, "http.listeners accepts the passwords of Kafka users without TLS")
	}
}

func (s *instance) checkDurability(checks finding.Checks) {
	get := s.setting(s.node)
	atLeast := func(key string, least int64) {
		value, _ := get(key)
		if n, _ := config.ParseInt64(value); n < least {
			checks.Fail(finding.CheckReplication, "%s is %d", key, n)
		}
	}
	const factor, trust = "default.replication.factor", "unclean.shutdown.trust.enable"
	if s.cfg.Controller || s.cfg.Static()[factor] != "" { // a broker without the setting leaves the choice to the controller
		atLeast(factor, 3)
	}
	if !s.cfg.Broker {
		return
	}
	atLeast("min.insync.replicas", 2)
	if value, _ := get(trust); config.IsTrue(value) {
		checks.Fail(finding.CheckSnapshots, "%s is true", trust)
	}
}

// HTTPStores implements observe.Node.
func (s *instance) HTTPStores(owner string) []expiry.Stores {
	settings := make(map[string]string)
	for key, value := range s.cfg.Static() {
		if s.cfg.httpTLS && strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "confluent.ssl.truststore.") {
			settings[key] = value
		}
	}
	stores, _ := expiry.Read(owner, settings) // the start, or schema validation, reports a store that cannot be read
	return stores
}

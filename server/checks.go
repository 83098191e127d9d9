package server

import (
	"net"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/expiry"
	"github.com/millrace-io/millrace/internal/rules/finding"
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
		finding.CheckReplication: nil, finding.CheckDurability: nil, finding.CheckSnapshots: nil, finding.CheckCertificates: nil,
	}
	s.checkListeners(checks)
	s.checkReplication(checks)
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
	s.checkHostNames(checks)
	host, _, _ := net.SplitHostPort(s.cfg.HTTP)
	if s.cfg.HTTP != "" && !s.cfg.httpTLS && !ownMachine(host) && slices.ContainsFunc(s.cfg.Listeners, Listener.logsIn) {
		checks.Fail(finding.CheckTLS, "http.listeners accepts the passwords of Kafka users without TLS")
	}
}

// checkHostNames fails if this node accepts any certificate of its CA, such as a client's, from the nodes that it connects to.
func (s *instance) checkHostNames(checks finding.Checks) {
	const key = "ssl.endpoint.identification.algorithm"
	for _, l := range s.cfg.Listeners {
		algorithm, _ := login.For(l.Name, s.setting(s.node))(key)
		if l.encrypts() && (l.Controller || l.Name == s.cfg.InterBroker) && strings.TrimSpace(algorithm) == "" {
			checks.Fail(finding.CheckTLS, "host names are not verified on the listener %s, because %s is empty", l.Name, key)
		}
	}
}

// checkReplication checks that the topics which will be created tolerate the loss of a broker, including the internal ones.
func (s *instance) checkReplication(checks finding.Checks) {
	const defaultFactor, defaultMinISR = "default.replication.factor", "min.insync.replicas"
	number := func(key string) int64 {
		value, _ := s.setting(s.node)(key)
		n, _ := config.ParseInt64(value)
		return n
	}
	checkFactor := func(factorKey, minISRKey string) {
		switch factor, minISR := number(factorKey), number(minISRKey); {
		case factor < 3:
			checks.Fail(finding.CheckReplication, "%s is %d", factorKey, factor)
		case minISR >= factor:
			checks.Fail(finding.CheckReplication, "%s is %d and %s is %d, so writes fail while one broker is down",
				minISRKey, minISR, factorKey, factor)
		}
	}
	if s.cfg.Controller || s.cfg.Static()[defaultFactor] != "" { // a broker without the setting leaves the choice to the controller
		checkFactor(defaultFactor, defaultMinISR)
	}
	if !s.cfg.Broker {
		return
	}
	for _, keys := range []struct{ factor, minISR string }{
		{"offsets.topic.replication.factor", defaultMinISR},
		{"transaction.state.log.replication.factor", "transaction.state.log.min.isr"},
		{"share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr"},
	} {
		checkFactor(keys.factor, keys.minISR)
		if n := number(keys.minISR); n < 2 {
			checks.Fail(finding.CheckReplication, "%s is %d", keys.minISR, n)
		}
	}
}

// checkDurability checks the defaults, which no topic may show yet. A controller elects by its own, which no topic ever shows.
func (s *instance) checkDurability(checks finding.Checks) {
	const unclean, durability, trust = "unclean.leader.election.enable", "log.durability", "unclean.shutdown.trust.enable"
	get := s.setting(s.node)
	if value, _ := get(unclean); config.IsTrue(value) {
		checks.Fail(finding.CheckDurability, "%s is true", unclean)
	}
	if !s.cfg.Broker {
		return
	}
	if value, _ := get(durability); strings.TrimSpace(value) == "cache" {
		checks.Fail(finding.CheckDurability, "%s is cache", durability)
	}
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

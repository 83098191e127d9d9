package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/server/internal/audit"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// encrypts reports whether connections to a listener speak TLS.
func (l Listener) encrypts() bool { return l.Protocol == "SSL" || l.Protocol == "SASL_SSL" }

// logsIn reports whether the clients of a listener authenticate with SASL.
func (l Listener) logsIn() bool { return l.Protocol == "SASL_PLAINTEXT" || l.Protocol == "SASL_SSL" }

// secure loads the SASL and TLS settings of the listeners. Only the properties file applies until the metadata is loaded.
func (s *instance) secure(n *node) error {
	var open []string
	for _, l := range s.cfg.Listeners {
		if !l.Controller && !l.authenticates(s.setting(n)) && !ownMachine(l.Host) {
			open = append(open, l.String())
		}
	}
	if len(open) > 0 {
		// Verdict: exception: A listener keeps its address, because loopback would cut its clients off while local probes pass.
		s.log.Warn("a listener accepts unauthenticated connections from other machines; use SASL or mTLS on it, or bind it to a "+
			"loopback address", "listeners", strings.Join(open, ","))
	}
	for _, k := range s.sockets {
		var err error
		var alone []string
		if k.cfg.logsIn() {
			alone = []string{"ssl.client.auth"} // as in Kafka: elsewhere a login is enough (KIP-684)
			if k.sasl, err = login.NewSASL(s.withJAASFile(n, k.cfg.Name), func(user string, mechanism int8) *metadata.ScramCredential {
				return n.loader.Image().ScramCredential(user, mechanism)
			}); err != nil {
				return fmt.Errorf("the SASL settings of the listener %s: %w", k.cfg.Name, err)
			}
			k.sasl.Tokens = func(id string) *metadata.DelegationToken { return n.loader.Image().DelegationToken(id) }
			if k.cfg.Controller || k.cfg.Name == s.cfg.InterBroker {
				k.sasl.BetweenNodes()
			}
			if err := k.sasl.BearerDisabled(); err != nil {
				// Verdict: harmless.
				s.log.Warn("a listener refuses all logins by OAUTHBEARER; set sasl.oauthbearer.jwks.endpoint.url", logged.OAuthLoginsRefused,
					"listener", k.cfg.Name, "err", err)
			}
			if k.sasl.Unsigned() {
				// Verdict: exception: Unsigned tokens are accepted only if the listener's login module asks for them.
				s.log.Warn("clients log in by OAUTHBEARER with unsigned tokens, which anybody can forge; set "+
					"sasl.oauthbearer.jwks.endpoint.url", logged.UnsignedTokensAccepted, "listener", k.cfg.Name)
			}
		}
		if k.cfg.encrypts() {
			if k.tls, err = login.NewTLS(login.For(k.cfg.Name, s.setting(n), alone...), s.log.With("listener", k.cfg.Name)); err != nil {
				return fmt.Errorf("the TLS settings of the listener %s: %w", k.cfg.Name, err)
			}
			n.encrypted = append(n.encrypted, k.tls)
			k.tls.SetHost(s.cfg.dialedHost(k.cfg))
			if k.cfg.Controller || k.cfg.Name == s.cfg.InterBroker {
				k.tls.BetweenNodes()
			}
		}
	}
	return nil
}

// checkMechanisms refuses SASL mechanisms with which the node would not start, so that `millrace assess` finds them too.
func (c *Config) checkMechanisms() error {
	get := func(key string) (string, bool) {
		if value, set := c.values.set[key]; set || strings.HasPrefix(key, "listener.name.") {
			return value, set
		}
		return c.values.lookup(key)
	}
	for _, l := range c.Listeners {
		if !l.logsIn() {
			continue
		}
		if err := login.CheckMechanisms(login.For(l.Name, get)); err != nil {
			return fmt.Errorf("the SASL settings of the listener %s: %w", l.Name, err)
		}
	}
	return nil
}

// dialedHost returns the host by which others connect to a listener, or "" if it is not known.
func (c *Config) dialedHost(l Listener) string {
	for _, v := range c.Voters {
		if v.ID == c.NodeID && l.Name == c.ControllerListener {
			return v.Host
		}
	}
	return cmp.Or(l.Advertise.Host, l.Host)
}

// withJAASFile returns the settings of a listener with logins, including the JAAS file that KAFKA_OPTS names. A file that cannot
// be read does not end the start, since the properties may have every login module that is needed.
func (s *instance) withJAASFile(n *node, listener string) login.Get {
	file, err := jaas.KafkaProperties().File()
	if err != nil {
		// Verdict: harmless.
		s.log.Warn("ignoring the JAAS file of KAFKA_OPTS, because it cannot be read; correct java.security.auth.login.config, or set "+
			"sasl.jaas.config", logged.JAASFileIgnored, "listener", listener, "err", err)
	}
	return login.WithFile(login.For(listener, s.setting(n), "ssl.client.auth"), listener, file, s.log)
}

// plainPassword says where the settings of the listeners have a PLAIN password of a user, or returns "".
func (s *instance) plainPassword(n *node, user string) string {
	var sources []string
	for _, k := range s.sockets {
		if k.sasl == nil || !k.sasl.PlainUser(user) {
			continue
		}
		get := login.For(k.cfg.Name, s.setting(n))
		_, ofMechanism := get("plain.sasl.jaas.config")
		if _, ofListener := get("sasl.jaas.config"); ofMechanism || ofListener {
			sources = append(sources, "the brokers' sasl.jaas.config for the listener "+k.cfg.Name)
		} else {
			file, _ := jaas.KafkaProperties().File() // it was read at the start
			sources = append(sources, "the brokers' JAAS file "+file.Path)
		}
	}
	return strings.Join(slices.Compact(sources), " and in ")
}

// ownMachine reports whether a host to bind is reached from this machine alone.
func ownMachine(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// entry returns how this node enters a listener of the others; nil where it is PLAINTEXT.
func (s *instance) entry(n *node, name, mechanism string) (func(context.Context, net.Conn, peer.Endpoint) (net.Conn, time.Time, error), error) {
	of := Listener{Name: name, Protocol: s.cfg.protocols[name]}
	if !of.encrypts() && !of.logsIn() {
		return nil, nil
	}
	get := login.For(name, s.setting(n))
	if of.logsIn() {
		get = s.withJAASFile(n, name)
	} else {
		mechanism = ""
	}
	e, err := login.NewEntry(get, of.encrypts(), mechanism, s.log.With("listener", name, "of", "the other nodes"))
	if err != nil {
		if err = fmt.Errorf("this node cannot connect to the listener %s of the others: %w", name, err); len(s.cfg.Voters) > 1 {
			return nil, err
		}
		return func(context.Context, net.Conn, peer.Endpoint) (net.Conn, time.Time, error) { // there may never be others
			return nil, time.Time{}, err
		}, nil
	}
	e.BetweenNodes()
	if e.TLS() != nil {
		n.outgoing = append(n.outgoing, observe.ListenerTLS{Name: name, TLS: e.TLS()})
	}
	return func(ctx context.Context, nc net.Conn, at peer.Endpoint) (net.Conn, time.Time, error) {
		return e.Enter(ctx, nc, at.Host)
	}, nil
}

// setting returns what broker settings are at the time of the call: those of a listener may change while the node runs.
func (s *instance) setting(n *node) login.Get {
	return func(key string) (string, bool) {
		if n.loader == nil {
			if _, declared := s.cfg.values.table.Lookup(key); !declared {
				return "", false
			}
			return s.cfg.values.lookup(key)
		}
		return s.cfg.values.table.Effective(key, n.layers(n.loader.Image())...)
	}
}

// secureKeys are the settings of the listeners that do more than PLAINTEXT, each with keys of its own.
func secureKeys(names []string, protocols string) (groups [][]config.Key) {
	for _, name := range names {
		protocol := name // as the default of the map has it
		for _, item := range splitList(protocols) {
			if of, given, _ := strings.Cut(item, ":"); strings.EqualFold(strings.TrimSpace(of), name) {
				protocol = strings.ToUpper(strings.TrimSpace(given))
			}
		}
		if _, known := protocolIDs[protocol]; known && protocol != "PLAINTEXT" {
			groups = append(groups, login.KeysOf(name))
		}
	}
	return groups
}

// audits reports whether decisions are written to a topic.
func (c *Config) audits() bool {
	return c.Broker && strings.TrimSpace(c.values.text("audit.topic")) != "" && strings.TrimSpace(c.values.text("authorizer.class.name")) != ""
}

// startAudit starts the writer of the audit log, if the node has one.
func (s *instance) startAudit(n *node) {
	if !s.cfg.audits() || n.authorizer == nil {
		return
	}
	n.audit = &audit.Writer{NodeID: s.cfg.NodeID, Authorizer: n.authorizer, Broker: n.broker, Brokers: n.brokers, Log: s.log}
	s.background("the log of decisions", func(ctx context.Context) { n.audit.Run(ctx, s.Serving) })
}

// auditAtClose adds a step to a stop, which writes all decisions so far if wanted returns true then.
func (s *instance) auditAtClose(n *node, what string, wanted func() bool) {
	if n.audit == nil {
		return
	}
	s.onClose(what, func(ctx context.Context) error {
		if wanted() {
			n.audit.Flush(ctx)
		}
		return nil
	})
}

package server

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/observe/endpoint"
	"github.com/millrace-io/millrace/server/internal/observe/metrics"
)

// Parts implements observe.Node.
func (s *instance) Parts() *observe.Parts { return s.parts.Load() }

// Serving implements observe.Node.
func (s *instance) Serving() bool { return s.phaseNow() == serving }

// StartStep implements observe.Node.
func (s *instance) StartStep() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loading
}

// publishParts lets monitoring read the components that exist so far. Only the goroutine that starts the node calls it.
func (s *instance) publishParts(n *node) {
	p := &observe.Parts{
		Options: observe.Options{
			NodeID: s.cfg.NodeID, Version: s.version, KafkaLevel: KafkaLevel, IsBroker: s.cfg.Broker, IsController: s.cfg.Controller,
			LogDirs: s.cfg.LogDirs, MetadataLogDir: s.cfg.MetadataLogDir, PartitionMetrics: s.cfg.Metrics.Partitions,
			Static: s.cfg.Static(), ClockOffset: s.around.clockOffset, FS: s.fs, Log: s.log, Board: s.board,
		},
		Started: n.started, Stage: n.stage, Budget: n.budget, Authorizer: n.authorizer, Listeners: slices.Clone(n.listeners),
		Controllers: n.controllers, Brokers: n.brokers, Remotes: n.remotes, Active: s.active(n),
		Quorum: n.quorum, Loader: n.loader, Controller: n.controller, TopicKeys: n.topicKeys, BrokerKeys: n.brokerKeys,
		Broker: n.broker, Replicas: n.replicas, Groups: n.groups, Txns: n.txns, Hanging: n.hanging,
		ShareStates: n.shareStates, Shares: n.shares, DeadLetters: n.deadLetters, Letters: n.letters,
		Configs: n.configs, Links: n.links, Census: n.census, Schemas: n.schemas,
	}
	if n.dirs != nil {
		p.MetadataDirID, p.UnusableDirs = n.dirs.metadata, maps.Clone(n.dirs.unusable)
	}
	for _, k := range s.sockets {
		if k.tls != nil {
			p.Certificates = append(p.Certificates, observe.ListenerTLS{Name: k.cfg.Name, TLS: k.tls})
		}
	}
	p.Certificates = append(p.Certificates, n.outgoing...) // a broker has settings for the controller listener, but no such socket
	s.parts.Store(p)
}

// startMonitoring creates the metrics, and opens the HTTP port if the node has one.
func (s *instance) startMonitoring(n *node) error {
	s.publishParts(n)
	n.metrics = metrics.New(s, n.findings.Findings, n.findings.Progress, n.findings.Mutes)
	if s.cfg.HTTP == "" && s.around.http == nil {
		return nil
	}
	certificate, err := s.cfg.certificate()
	if err != nil {
		return err
	}
	l, err := s.httpSocket()
	if err != nil {
		return err
	}
	s.endpoint = endpoint.Serve(l, endpoint.Options{
		Node: s, Metrics: n.metrics, Findings: n.findings.ReportNow, Users: s.users(), Certificate: certificate,
		Connections: httpConnections, Memory: httpserver.NewMemory(s.cfg.MemoryBudget/8, n.budget), Log: s.log,
	})
	s.onClose("the HTTP port", closing(s.endpoint))
	return nil
}

// users returns the login of a node whose clients log in or need rights: that of its Kafka users. Nil: everybody may see all.
func (s *instance) users() *httpserver.Login {
	if !slices.ContainsFunc(s.cfg.Listeners, Listener.logsIn) && strings.TrimSpace(s.cfg.values.text("authorizer.class.name")) == "" {
		return nil
	}
	return &httpserver.Login{Realm: "Millrace", Message: "The names of groups need a login: that of a Kafka user with a password, who may describe them.", Check: func(_ *http.Request, name, password string) bool {
		return slices.ContainsFunc(s.sockets, func(k *socket) bool { return k.sasl != nil && k.sasl.Password(name, password) })
	}}
}

// certificate returns what the HTTP port shows, the node's own; nil: it does not speak TLS.
func (c *Config) certificate() (*tls.Config, error) {
	if !c.httpTLS {
		return nil, nil
	}
	static := c.Static()
	own, err := keystore.Renewed(func(key string) (string, bool) {
		text, set := static[key]
		return text, set && key != "ssl.client.auth"
	})
	if err != nil {
		return nil, fmt.Errorf("the TLS settings of http.listeners: %w", err)
	}
	return own, nil
}

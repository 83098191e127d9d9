package link

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/peer"
)

const (
	// dialTimeout allows for a distant source, TLS and an identity provider.
	dialTimeout = 10 * time.Second
	// requestTimeout bounds a request to the source that does not wait for records.
	requestTimeout = 20 * time.Second
	// viewLane is the connection for users' queries, and roundLane the one for the rounds. Responses to users may be large, and must not delay
	// the responses that the copies wait for.
	viewLane  peer.Lane = 50
	roundLane peer.Lane = 51
)

// source is the connections of this broker to the source of one link.
type source struct {
	o        *Options
	log      *slog.Logger
	settings map[string]string // those of connectionOf
	seeds    []peer.Endpoint   // seed i is node -1-i
	pool     *peer.Pool
	// withoutIDs is set once the source has described a topic without an id.
	withoutIDs atomic.Bool
	aliases    aliases
	recent     recentTopics

	mu      sync.Mutex
	brokers map[int32]peer.Endpoint
	good    int32 // the node that last answered Metadata
	// probed is when another broker was last asked about a silent one, and probeResponded when one last answered (silent.go).
	probed, probeResponded time.Time
	// entry does the TLS handshake and the authentication. It was built from the settings in resolved, and is nil for PLAINTEXT.
	entry    *login.Entry
	resolved map[string]string
}

// connectionOf returns the settings of a link that its connections depend on.
func connectionOf(keys *config.Table, settings map[string]string) map[string]string {
	connection := make(map[string]string)
	for k := range keys.All() {
		if value, set := settings[k.Name]; set && (k.Name == kafka.LinkClusterID || !strings.HasPrefix(k.Name, "link.")) {
			connection[k.Name] = value
		}
	}
	return connection
}

// newSource checks the settings of a connection. It does not connect before the first request.
func newSource(o *Options, name string, connection map[string]string) (*source, error) {
	s := &source{o: o, log: o.Log.With("link", name), settings: connection, good: -1}
	var err error
	if s.seeds, err = parseServers(connection[kafka.LinkServers]); err != nil {
		return nil, kafka.InvalidConfig.Errorf("%s: %v", kafka.LinkServers, err)
	}
	if _, err := s.currentEntry(); err != nil {
		return nil, kafka.InvalidConfig.Errorf("%v", err)
	}
	// The pool logs nothing: the callers report what fails.
	s.pool = peer.New(peer.Options{NodeID: o.NodeID, ClusterID: connection[kafka.LinkClusterID], ClientID: linkproto.ClientID(name),
		DialTimeout: dialTimeout, StallLimit: stallLimit, Network: o.Network, Locate: s.locate, Enter: s.enter, Lend: o.Lend})
	return s, nil
}

// currentEntry resolves the settings again, so that a password that has changed in its file serves for the next connection.
func (s *source) currentEntry() (*login.Entry, error) {
	resolved, err := s.o.Confinement.resolve(s.o.Keys, s.settings)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resolved != nil && maps.Equal(resolved, s.resolved) {
		return s.entry, nil
	}
	entry, err := newEntry(s.o.Keys, resolved, s.log)
	if err == nil {
		s.entry, s.resolved = entry, resolved
	}
	return entry, err
}

// effective returns the settings of a link with their defaults.
func effective(keys *config.Table, settings map[string]string) login.Get {
	return func(key string) (string, bool) {
		return keys.Effective(key, config.Layer{Source: config.SourceTopic, Values: settings})
	}
}

func newEntry(keys *config.Table, settings map[string]string, log *slog.Logger) (*login.Entry, error) {
	get := effective(keys, settings)
	protocol, _ := get(protocolKey)
	protocol = strings.ToUpper(strings.TrimSpace(protocol))
	encrypts, logsIn := strings.HasSuffix(protocol, "SSL"), strings.HasPrefix(protocol, "SASL")
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		// An identity provider may be reached by TLS where the brokers are not.
		unusedTLS := strings.HasPrefix(key, "ssl.") && !encrypts && settings[login.ClientMechanism] != "OAUTHBEARER"
		if unusedTLS || strings.HasPrefix(key, "sasl.") && !logsIn {
			return nil, fmt.Errorf("%s has no effect with %s=%s", key, protocolKey, protocol)
		}
	}
	switch {
	case logsIn && settings[jaasKey] == "":
		return nil, fmt.Errorf("%s=%s needs %s", protocolKey, protocol, jaasKey)
	case logsIn:
		return login.NewEntry(get, encrypts, login.ClientMechanism, log)
	case encrypts:
		return login.NewEntry(get, true, "", log)
	}
	return nil, nil
}

func (s *source) enter(ctx context.Context, nc net.Conn, at peer.Endpoint) (net.Conn, time.Time, error) {
	entry, err := s.currentEntry()
	if entry == nil || err != nil {
		return nc, time.Time{}, err
	}
	return entry.Enter(ctx, nc, at.Host)
}

func (s *source) locate(node int32) (peer.Endpoint, bool) {
	if i := -1 - int(node); i >= 0 && i < len(s.seeds) {
		return s.seeds[i], true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	at, known := s.brokers[node]
	return at, known
}

// candidates returns the nodes to ask for metadata: the last that answered, the seeds, the brokers.
func (s *source) candidates() []int32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []int32
	for i := range s.seeds {
		all = append(all, int32(-1-i))
	}
	all = append(all, slices.Sorted(maps.Keys(s.brokers))...)
	first := max(0, slices.Index(all, s.good))
	return slices.Concat(all[first:], all[:first])
}

// metadata asks any broker about topics, about all for nil, and notes where the brokers are. It returns the node that answered.
func (s *source) metadata(ctx context.Context, lane peer.Lane, topics []string) (*wire.MetadataResponse, int32, error) {
	request := wire.NewMetadataRequest()
	request.AllowAutoTopicCreation, request.Topics = false, nil
	if topics != nil {
		request.Topics = make([]wire.MetadataRequestTopics, len(topics))
		for i := range topics {
			request.Topics[i].Name = &topics[i]
		}
	}
	var first error
	for _, node := range s.candidates() {
		s.mu.Lock()
		s.good = node // if the time runs out, the next call does not begin with nodes that have failed
		s.mu.Unlock()
		response, err := call[*wire.MetadataResponse](ctx, s, node, lane, request)
		if err == nil {
			err = s.take(response)
		}
		if err == nil {
			err = s.dropStaleEpochs(ctx, node, lane, response)
		}
		if err == nil {
			return response, node, nil
		}
		if first = cmp.Or(first, err); ctx.Err() != nil {
			s.skip()
			break
		}
	}
	return nil, kafka.NoNode, first
}

// skip has the next request for metadata begin with the next node.
func (s *source) skip() {
	all := s.candidates()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.good = all[1%len(all)]
}

// take checks that metadata is that of the source, and notes its brokers.
func (s *source) take(r *wire.MetadataResponse) error {
	if r.ErrorCode != kafka.None || len(r.Brokers) == 0 {
		return kafka.BrokerNotAvailable.Errorf("the source names no brokers")
	}
	if want := s.settings[kafka.LinkClusterID]; want != "" && clusterOf(r) != want {
		return kafka.InconsistentClusterID.Errorf("the cluster at %s has the id %s, and the source has %s (%s)",
			s.settings[kafka.LinkServers], clusterOf(r), want, kafka.LinkClusterID)
	}
	if slices.ContainsFunc(r.Topics, func(t wire.MetadataResponseTopics) bool { return t.ErrorCode == kafka.None && t.TopicID.IsZero() }) {
		s.withoutIDs.Store(true)
	}
	brokers := make(map[int32]peer.Endpoint, len(r.Brokers))
	for _, b := range r.Brokers {
		if b.NodeID >= 0 {
			brokers[b.NodeID] = peer.Endpoint{Host: b.Host, Port: int(b.Port)}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokers = brokers
	return nil
}

func clusterOf(r *wire.MetadataResponse) string { return deref(r.ClusterID) }

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// call sends a request to a node of the source.
func call[R wire.Message](ctx context.Context, s *source, node int32, lane peer.Lane, request wire.Message) (response R, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ctx, end := s.whileListed(ctx, node, request)
	defer end()
	m, err := s.pool.Call(ctx, node, lane, s.workable(request))
	if err != nil {
		return response, err
	}
	return m.(R), nil
}

// atOnce is how many requests of one kind are under way at a time. The connections of package peer allow 64.
const atOnce = 16

// each calls f for the numbers below n, atOnce at a time, and waits.
func each(n int, f func(i int)) { parallel.Do(n, atOnce, f) }

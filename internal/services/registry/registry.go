// Package registry is a schema registry. It serves the REST API of Confluent Schema Registry, stores its state in a topic in the same way,
// and connects to any Kafka cluster as a client.
package registry

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/registry/election"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// Config configures a registry instance. Only Kafka and URL have no default.
type Config struct {
	Kafka             []kgo.Opt     // the client options for the Kafka cluster
	URL               string        // where the other instances reach this one, such as http://host:8081
	Topic             string        // the schemas topic; _schemas by default
	ReplicationFactor int           // for creating the topic; by default 3, or the number of brokers if that is lower
	Group             string        // the group in which the instances elect their leader; schema-registry by default
	Follower          bool          // this instance is not eligible to be the leader
	Compatibility     string        // the default compatibility level; BACKWARD if empty
	FixedModes        bool          // modes cannot be changed
	AnyTopic          bool          // accept a schemas topic that is not compacted
	TLS               *tls.Config   // for connections to other instances whose URLs are https
	Timeout           time.Duration // the time limit of a write; 10 s by default
	SessionTimeout    time.Duration // the time until an unresponsive leader is replaced; 10 s by default
	Version           string        // what /v1/metadata/version says
	Log               *slog.Logger
	// Transport is used for requests to the other instances instead of a transport made from TLS. It may be nil.
	Transport http.RoundTripper
}

// Registry is one instance.
type Registry struct {
	cfg       Config
	identity  election.Identity
	instance  string // names the instance in the log
	log       *journal
	schemas   *schemas
	leader    atomic.Pointer[leader]
	elected   chan struct{} // closed when a first leader is known
	changes   chan *change
	forwards  *http.Client
	handler   http.Handler
	clusterID string
	examined  sync.Map // the Protobuf versions that warnOfIndexes has seen, by subject and id
	audited   parseAudit

	stop context.CancelFunc
	done sync.WaitGroup
}

// leader identifies the current leader.
type leader struct {
	url  string // "" if there is no leader
	self bool
}

// New creates an instance. It connects to nothing until Start is called.
func New(cfg Config) (*Registry, error) {
	if cfg.Topic == "" {
		cfg.Topic = "_schemas"
	}
	if cfg.Group == "" {
		cfg.Group = "schema-registry"
	}
	if cfg.Compatibility == "" {
		cfg.Compatibility = "BACKWARD"
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = 10 * time.Second
	}
	if cfg.SessionTimeout == 0 {
		cfg.SessionTimeout = 10 * time.Second
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	level, ok := levelOf(cfg.Compatibility)
	if !ok {
		return nil, fmt.Errorf("the compatibility level %q is none of %v", cfg.Compatibility, format.Levels)
	}
	cfg.Compatibility = string(level)
	identity, err := election.NewIdentity(cfg.URL, !cfg.Follower)
	if err != nil {
		return nil, fmt.Errorf("the URL %q of the registry has no host and port: %w", cfg.URL, err)
	}
	if cfg.Transport == nil {
		cfg.Transport = &http.Transport{TLSClientConfig: cfg.TLS, MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute}
	}
	r := &Registry{
		cfg: cfg, identity: identity, instance: strconv.FormatUint(rand.Uint64(), 36),
		schemas: newSchemas(), elected: make(chan struct{}), changes: make(chan *change),
		forwards: &http.Client{Transport: cfg.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }},
	}
	r.leader.Store(&leader{})
	r.handler = r.routes()
	return r, nil
}

// Start reads the topic, which it makes when there is none, and returns when requests can be answered. When it fails
// nothing is left of the instance, and Start may be called again.
func (r *Registry) Start(ctx context.Context) error {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	r.stop = stop
	err := r.open(ctx, running)
	if err != nil {
		r.Close()
	}
	return err
}

func (r *Registry) open(ctx, running context.Context) error {
	var err error
	if r.log, err = openJournal(ctx, &r.cfg); err != nil {
		return err
	}
	r.clusterID, r.log.mine = r.log.clusterID, r.instance
	r.done.Go(func() { r.log.read(running) })
	if err := r.log.catchUp(ctx); err != nil {
		return err
	}
	member := &election.Member{
		Client: r.log.client, Group: r.cfg.Group, Self: r.identity, Log: r.cfg.Log,
		Session: r.cfg.SessionTimeout, Interval: r.cfg.SessionTimeout / 4, Changed: r.lead,
	}
	r.done.Go(func() { member.Run(running) })
	r.done.Go(func() { r.write(running) })
	return nil
}

// lead takes note of who leads.
func (r *Registry) lead(url string, self bool) {
	if was := r.leader.Swap(&leader{url, self}); was.url != url {
		r.cfg.Log.Info("the leader of the schema registry has changed", "leader", url, "this instance", self)
	}
	if url == "" {
		return
	}
	select {
	case <-r.elected:
	default:
		close(r.elected)
	}
}

// Close leaves the group and returns when nothing of the instance is left.
func (r *Registry) Close() error {
	if r.stop == nil {
		return errors.New("the registry has not been started")
	}
	r.stop()
	r.done.Wait()
	if r.log != nil {
		r.log.close()
	}
	r.forwards.CloseIdleConnections()
	return nil
}

// Handler answers the REST API, between Start and Close.
func (r *Registry) Handler() http.Handler { return r.handler }

func (r *Registry) now() *state.Snapshot { return r.log.snapshot.Load() }

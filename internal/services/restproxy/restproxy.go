// Package restproxy serves the HTTP API of Confluent's REST Proxy, versions 2 and 3, for any Kafka cluster: programs without a Kafka client
// write, read and administer through it.
//
// All requests write through one client, which joins their records into batches. Each consumer instance of version 2 has clients of its
// own, since it is a member of a group. Every request is bounded (Limits). When callers authenticate as Kafka users, each principal gets
// its own set of these clients (tenants.go).
package restproxy

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/registry/serde"
)

// Config configures a proxy. Only Kafka has no default.
type Config struct {
	Kafka    []kgo.Opt       // the client options for the Kafka cluster
	Producer []kgo.Opt       // further options for the producer
	Consumer []kgo.Opt       // further options for each consumer instance
	Registry *sr.Client      // the schema registry; nil for none
	Serde    *serde.Registry // has the settings with which records are decoded; nil for the defaults
	ID       string          // is a part of the names that consumer instances get
	URLs     []string        // how clients reach the proxy, one for each scheme; if empty, the address of each request is used
	Limits   Limits
	Log      *slog.Logger

	Rounding    Rounding
	RawDecimals bool // a string for an Avro decimal is its raw bytes even if it looks like a number, such as "12.50"

	// These apply to the consumer instances whose clients do not choose.
	OffsetReset       string // auto.offset.reset: earliest, latest (the default) or none
	DisableAutoCommit bool
}

// Limits bound what clients can ask for. Zero stands for the default.
type Limits struct {
	Body             int64         // bytes of a request, and of one record of a stream; 32 MiB
	Memory           int64         // bytes of all requests that are read at once; 256 MiB
	Records          int           // records of a request of version 2; 100,000
	Entries          int           // entries of a request to records:batch; 1000
	MaxResponseBytes int64         // bytes of keys and values in an answer; 16 MiB
	Consumers        int           // consumer instances; 256
	Idle             time.Duration // after which an unused consumer instance is removed; 5 minutes
	Wait             time.Duration // how long a request waits for records at most; 1 second
	MinBytes         int           // bytes of records that a request waits for; 0: it returns when no more follow at once
}

// hosts are the names by which clients reach the proxy.
func (c *Config) hosts() (names []string) {
	for _, text := range c.URLs {
		if u, err := url.Parse(text); err == nil {
			names = append(names, u.Hostname())
		}
	}
	return names
}

func (l *Limits) fill() {
	l.Body = cmp.Or(l.Body, 32<<20)
	l.Memory = cmp.Or(l.Memory, 256<<20)
	l.Records = cmp.Or(l.Records, 100_000)
	l.Entries = cmp.Or(l.Entries, 1000)
	l.MaxResponseBytes = cmp.Or(l.MaxResponseBytes, 16<<20)
	l.Consumers = cmp.Or(l.Consumers, 256)
	l.Idle = cmp.Or(l.Idle, 5*time.Minute)
	l.Wait = cmp.Or(l.Wait, time.Second)
}

// callTimeout bounds a request to the cluster that neither writes nor reads records.
const callTimeout = 30 * time.Second

// Proxy is a proxy. Its clients connect with the first request.
type Proxy struct {
	cfg    Config
	admin  *kadm.Client
	client *kgo.Client // of admin
	// groupClient sends the requests that name a group.
	groupClient *live.GroupClient
	writer      *live.Writer
	schemas     *schemas // nil without a registry
	handler     http.Handler
	cluster     atomic.Pointer[string] // its id, once it is known
	memory      *httpserver.Memory     // of the requests that are being served

	instances *atomic.Int64        // the consumer instances of all principals
	tenants   tenancy.Pool[*Proxy] // a proxy for each Kafka principal; empty in such a proxy
	api       http.Handler         // the routes, with this proxy's clients

	streams    context.Context // ends the streams of records
	endStreams context.CancelFunc

	mu        sync.Mutex
	consumers map[member]*instance
	closed    bool
	leaving   sync.WaitGroup // instances that are being closed because they were idle
}

// New makes a proxy.
func New(cfg Config) (*Proxy, error) {
	cfg.Limits.fill()
	cfg.OffsetReset = cmp.Or(cfg.OffsetReset, "latest")
	if _, known := resets[cfg.OffsetReset]; !known {
		return nil, fmt.Errorf("auto.offset.reset is %q; it must be earliest, latest or none", cfg.OffsetReset)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	p := &Proxy{cfg: cfg, instances: new(atomic.Int64), memory: httpserver.NewMemory(2*cfg.Limits.Memory, nil)}
	p.streams, p.endStreams = context.WithCancel(context.Background())
	if cfg.Registry != nil {
		p.schemas = newSchemas(cfg.Registry, &cfg)
	}
	if err := p.poolTenants(); err != nil {
		return nil, err
	}
	if err := p.open(); err != nil {
		return nil, err
	}
	p.handler = p.entrance()
	return p, nil
}

// open makes the clients and the routes.
func (p *Proxy) open() error {
	cfg := &p.cfg
	p.consumers = make(map[member]*instance)
	common := append([]kgo.Opt{kgo.MetadataMinAge(100 * time.Millisecond)}, cfg.Kafka...) // what was created a moment ago is there
	var err error
	if p.client, err = transport.NewClient(common...); err != nil {
		return err
	}
	p.groupClient = live.NewGroupClient(p.client)
	p.admin = kadm.NewClient(p.client)
	p.admin.SetTimeoutMillis(int32(callTimeout / time.Millisecond))
	options := append(append([]kgo.Opt{}, common...), kgo.MaxBufferedBytes(64<<20), kgo.ProducerLinger(0))
	// The library would count the delivery timeout from the time that a record says; the context of each record bounds it instead.
	options = append(append(options, cfg.Producer...), kgo.RecordDeliveryTimeout(0), kgo.RecordPartitioner(partitioner{kgo.StickyKeyPartitioner(nil)}))
	if p.writer, err = live.NewWriter(live.WriterConfig{Options: options, Create: true}); err != nil {
		p.client.Close()
		return err
	}
	// Verdict: harmless.
	p.writer = p.writer.For(live.Owner{Notify: func(n live.Notice) { cfg.Log.Warn(n.String()) }})
	p.api = p.routes()
	return nil
}

func (p *Proxy) groupAdmin() *kadm.Client { return kadm.NewClient(p.groupClient.Client()) }

// Handler answers clients, until Close.
func (p *Proxy) Handler() http.Handler { return p.handler }

// EndStreams ends the streams of records. http.Server.Shutdown would wait for them.
func (p *Proxy) EndStreams() { p.endStreams() }

// Busy reports whether there are consumer instances, which need the proxy while no request is under way.
func (p *Proxy) Busy() bool { return p.instances.Load() > 0 }

func (p *Proxy) hasConsumers() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.consumers) > 0
}

// Close ends the proxy and its consumer instances.
func (p *Proxy) Close() error {
	p.endStreams()
	p.tenants.Close()
	p.mu.Lock()
	p.closed = true
	all := p.consumers
	p.instances.Add(-int64(len(all)))
	p.consumers = make(map[member]*instance)
	p.mu.Unlock()
	var ending sync.WaitGroup
	for _, i := range all {
		i.idle.Stop()
		ending.Go(func() { i.close(true) })
	}
	ending.Wait()
	p.leaving.Wait()
	p.writer.Close()
	p.groupClient.Close()
	p.client.Close()
	return nil
}

// Package console is a web console for any Kafka cluster, its schema registry and its Connect workers: an HTTP API, and the pages
// that use it.
//
// All browsers share one Kafka client per cluster. A rights file limits each user's permissions (permit.go, masking.go). site.go shows the
// path of a request. Users who are Kafka principals have clients of their own instead (tenants.go).
//
// Lists come from a short-lived cache (cache.go). A search through records is bounded in records, bytes and time
// (search.go), and ends when the browser disconnects.
package console

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/admin/usage"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/services/console/signon"
	"github.com/millrace-io/millrace/registry/serde"
)

// Config configures a console. Only Kafka has no default.
type Config struct {
	Name     string                 // the cluster's display name; "" for none
	Kafka    []kgo.Opt              // the options of the Kafka client
	Registry *Service               // the schema registry; nil for none
	Connect  []Service              // workers, each of another Connect cluster
	ReadOnly bool                   // refuses every change
	Viewer   func(user string) bool // reports whether a logged-in user is read-only; nil: no user is

	// Nodes has the comma-separated HTTP addresses of Millrace nodes, which report why a group has rebalanced. It may be nil.
	Nodes *Service
	// Flows measures the flows of a mirror. Nil: the console finds the flows into the cluster by their heartbeats.
	Flows func(context.Context) ([]Flow, error)
	// Failover says for each region of that mirror whether clients can fail over to it. Nil: the console does not say.
	Failover func(context.Context) ([]Failover, error)
	// Backup is the location of the cluster's backup: a directory or s3://BUCKET/PREFIX; "" for none. The console only reads it.
	Backup string

	// Clusters replaces Name, Kafka, Registry, Connect, Nodes, Flows, Failover and Backup in a console of several clusters.
	Clusters []Cluster

	// Login is set where a handler in front of the console authenticates browsers. Without it the console refuses requests whose Host is
	// neither an IP address, nor localhost, nor one of Hosts: DNS rebinding would give other sites access.
	Login bool
	Hosts []string

	URL          string         // where browsers find the console, such as https://tools.example.com/kafka; "" for the root of any host
	SignOn       *signon.Config // OpenID Connect sign-on; needs URL and RightsFile. Nil for none
	RightsFile   string         // defines roles and masks, and is reloaded; "": every user has all permissions
	ViewerGroups []string       // the users of these groups are read-only

	// Profiles serves Go's profiles of the process below /debug/pprof/. With a login, the caller needs the right to manage every
	// cluster. Without one, the caller must be on this machine.
	Profiles bool

	UI  fs.FS // the pages; nil for the API alone
	Log *slog.Logger
}

// Cluster is one of several clusters. Its fields are those of Config.
type Cluster struct {
	ID       string // in paths and in the rights file
	Name     string
	Kafka    []kgo.Opt
	Registry *Service
	Connect  []Service
	Nodes    *Service
	Flows    func(context.Context) ([]Flow, error)
	Failover func(context.Context) ([]Failover, error)
	ReadOnly bool
	Backup   string
}

// Of returns the configuration of a console of that cluster alone.
func (cfg Config) Of(k Cluster) Config {
	cfg.Name, cfg.Kafka, cfg.Registry, cfg.Connect, cfg.Nodes, cfg.Flows = k.Name, k.Kafka, k.Registry, k.Connect, k.Nodes, k.Flows
	cfg.Failover, cfg.Backup, cfg.ReadOnly, cfg.Clusters = k.Failover, k.Backup, cfg.ReadOnly || k.ReadOnly, nil
	return cfg
}

// clusterIDs checks Clusters, and returns their ids.
func (cfg Config) clusterIDs() (ids []string, err error) {
	for _, k := range cfg.Clusters {
		switch {
		case cfg.Name != "" || cfg.Kafka != nil || cfg.Registry != nil || cfg.Connect != nil || cfg.Nodes != nil || cfg.Flows != nil,
			cfg.Failover != nil || cfg.Backup != "":
			return nil, errors.New("a console has Clusters, or the fields of one cluster")
		case !isSegment(k.ID) || strings.Contains(k.ID, "."):
			return nil, fmt.Errorf("the id of a cluster is %q; it has letters, digits, '-' and '_'", k.ID)
		case slices.Contains(ids, k.ID):
			return nil, errors.New("two clusters have the id " + k.ID)
		}
		ids = append(ids, k.ID)
	}
	return ids, nil
}

// Service is an HTTP API that accompanies the cluster.
type Service struct {
	Name           string       // of a Connect cluster, as browsers see it
	URL            string       // such as http://127.0.0.1:8083, or a comma-separated list whose addresses are tried in turn
	Client         *http.Client // nil for one with Go's defaults
	User, Password string       // "" for no login
}

// The bounds of what browsers can ask for at once.
const (
	maxCalls    = 64 // API calls
	maxSearches = 8  // searches through records
	maxTails    = 64 // pages that follow a topic
)

// Console is a console. The client of a cluster connects with the first request for it.
//
// Each cluster has a value of its own. New returns the first one, whose exported methods act on all.
type Console struct {
	site   *site
	id     string // of the cluster; "" for the only one
	cfg    Config
	tenant *tenancy.Tenant // whose credentials the clients have; nil for the console's own
	client *kgo.Client
	writer *live.Writer
	admin  *kadm.Client
	// groupClient sends the requests that name a group.
	groupClient *live.GroupClient
	examiner    *health.Examiner
	reach       *reachability
	registry    *registry // nil for none
	workers     map[string]*service
	handler     http.Handler // of this cluster

	calls, searches, tails chan struct{}

	metadata  cached[kadm.Metadata]
	offsets   cached[*logBounds]
	disks     cached[[]moves.Dir]
	retention cached[map[string]retention]
	groups    cached[[]*group]
	quorum    cached[quorum]
	report    cached[*health.Report]
	connect   cached[[]workerReport]
	backup    cached[backupStatus]
	backedUp  cached[backedUpTopics]
	clients   cached[*usage.Census]
	watch     watch
	jobs      *jobs

	refreshes *background // of what browsers share
	streams   *background // whose context ends answers that last
	closing   sync.Once
}

// New makes a console. It reaches nothing yet.
func New(cfg Config) (*Console, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s, err := newSite(cfg)
	if err != nil {
		return nil, err
	}
	if len(cfg.Clusters) == 0 {
		err = s.open("", cfg)
	}
	for _, k := range cfg.Clusters {
		if err = s.open(k.ID, cfg.Of(k)); err != nil {
			err = fmt.Errorf("the cluster %s: %w", k.ID, err)
			break
		}
	}
	if err == nil {
		s.handler, err = s.routes()
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s.clusters[0], nil
}

// open adds a cluster.
func (s *site) open(id string, cfg Config) error {
	c := &Console{site: s, id: id, cfg: cfg, jobs: &jobs{},
		calls: make(chan struct{}, maxCalls), searches: make(chan struct{}, maxSearches), tails: make(chan struct{}, maxTails)}
	if err := c.open(); err != nil {
		return err
	}
	s.clusters = append(s.clusters, c)
	return nil
}

// open makes the clients.
func (c *Console) open() (err error) {
	cfg := c.cfg
	c.reach, c.workers = &reachability{}, make(map[string]*service)
	c.refreshes, c.streams = newBackground(), newBackground()
	if cfg.Registry != nil {
		if c.registry, err = openRegistry(*cfg.Registry); err != nil {
			return err
		}
	}
	for _, w := range cfg.Connect {
		if w.Name == "" {
			return errors.New("a Connect cluster needs a name")
		}
		if c.workers[w.Name] != nil {
			return errors.New("two Connect clusters are called " + w.Name)
		}
		if c.workers[w.Name], err = openService("the Connect worker", errWorker, w); err != nil {
			return err
		}
	}
	software := []kgo.Opt{kgo.SoftwareNameAndVersion("millrace", "1")} // for the private tags; cfg.Kafka may name another
	common := slices.Concat(software, cfg.Kafka, []kgo.Opt{
		kgo.WithHooks(c.reach),
		kgo.MetadataMinAge(100 * time.Millisecond), // what was created a moment ago is there
	})
	if c.client, err = transport.NewClient(common...); err != nil {
		return err
	}
	c.writer, err = live.NewWriter(live.WriterConfig{Options: append(common,
		kgo.RecordPartitioner(partitioner{kgo.StickyKeyPartitioner(nil)}),
		// This timeout would count from the timestamp, which a resend may keep. Each write has a deadline instead.
		kgo.RecordDeliveryTimeout(0),
		kgo.ProducerBatchMaxBytes(maxBody), kgo.ProducerBatchCompression(kgo.NoCompression()), // max.message.bytes decides
	)})
	if err != nil {
		c.client.Close()
		return err
	}
	c.groupClient = live.NewGroupClient(c.client)
	c.examiner = health.NewExaminer(c.client, nodeTimeout)
	c.admin = kadm.NewClient(c.client)
	c.admin.SetTimeoutMillis(int32(callTimeout / time.Millisecond))
	return nil
}

func (c *Console) groupAdmin() *kadm.Client { return kadm.NewClient(c.groupClient.Client()) }

// Handler answers browsers, until Close.
func (c *Console) Handler() http.Handler { return c.site.handler }

// EndStreams ends the event streams. http.Server.Shutdown would wait for them.
func (c *Console) EndStreams() {
	for _, one := range slices.Concat(c.site.clusters, c.site.tenants.All()) {
		one.streams.cancel()
	}
}

// Close ends the console.
func (c *Console) Close() error {
	c.site.close()
	return nil
}

func (s *site) close() {
	s.tenants.Close()
	for _, c := range s.clusters {
		c.close()
	}
}

// closeGrace is how long a resend may await what it has sent when the console closes.
const closeGrace = 5 * time.Second

func (c *Console) close() {
	c.closing.Do(func() {
		late := time.AfterFunc(closeGrace, c.writer.Close)
		c.streams.close()
		late.Stop()
		c.refreshes.close()
		c.examiner.Close()
		c.writer.Close()
		c.groupClient.Close()
		c.client.Close()
		if c.registry != nil {
			c.registry.close()
		}
		for _, w := range c.workers {
			w.close()
		}
	})
}

// changed empties the caches after a change.
func (c *Console) changed() {
	c.metadata.forget()
	c.offsets.forget()
	c.disks.forget()
	c.retention.forget()
	c.groups.forget()
}

// decoder reads records that have a schema; nil without a registry.
func (c *Console) decoder() *serde.Registry {
	if c.registry == nil {
		return nil
	}
	return c.registry.schemas
}

// writerUnless returns the writer of a resend; nil for a dry run.
func (c *Console) writerUnless(dryRun bool) *live.Writer {
	if dryRun {
		return nil
	}
	return c.writer
}

// Package worker runs connectors, either standalone with a file for their offsets, or distributed over the workers of a group, as Kafka Connect does.
//
// A program embeds a worker with New, Start, Handler and Close, or calls Main to be a worker with additional connectors.
package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/rest"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/cdc/verify"
	"github.com/millrace-io/millrace/internal/connectors/file"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Config has the settings and dependencies of a worker.
type Config struct {
	// Properties are those of Kafka Connect's worker configuration. With group.id and the three internal topics, the worker runs in
	// distributed mode.
	Properties map[string]string
	// Plugins are classes in addition to those that every worker has: connect.Source, connect.Sink, connect.ConverterClass, connect.TransformClass and
	// connect.PredicateClass. One with a known name replaces the built-in class.
	Plugins []any
	Log     *slog.Logger // nil: none
	// Client translates the properties of a connection: bootstrap.servers, security.protocol, ssl.*, sasl.* and the like. Nil: as Kafka's clients.
	Client func(properties map[string]string) ([]kgo.Opt, error)
	// Kafka is added to the options of every client.
	Kafka []kgo.Opt
	// Address is where other workers and users reach the handler, as HOST:PORT. It is the worker's id.
	Address string
	// Metrics writes more lines for GET /metrics, in the format of Prometheus: those of plugins. May be nil.
	Metrics func(io.Writer)
	// CrashFile is where a worker that runs alone in its group counts crashes of the process. A connector that was running during several
	// consecutive crashes starts paused. If it is empty, worker.crash.file applies, if that is set.
	CrashFile string
	// Report sends the worker's findings to its cluster, where `millrace doctor` shows them. Serve always does.
	Report bool
	// TypedJSON is for a worker whose default converters write plain JSON, as in `millrace up`. New JDBC and CDC sources then write envelopes
	// with schemas, and sinks read both forms. A connector's own schemas.enable=false turns that off.
	TypedJSON bool
}

// Worker runs connectors.
type Worker struct {
	config    Config
	props     map[string]string
	providers []string
	settings  connect.Config
	plugins   *plugin.Set
	log       *slog.Logger
	verifying verify.Pool
	levels    levels
	clients   clients
	memory    *task.Memory  // that tasks reserve
	viewState *work.Pool    // the memory that views keep between their refreshes
	overrides plugin.Policy // which client properties connectors may override
	own       secrets       // passwords that the worker's file takes from config providers

	reporter *reporter.Reporter
	starting atomic.Pointer[string] // what the startup is waiting for; nil before and after the startup
	applied  atomic.Int64           // how many records of the internal topics have been read

	crashes   *crashCounts
	statuses  *store.Statuses
	offsets   *store.Offsets
	topics    *store.Topics // the internal topics; nil in standalone mode
	configs   configLog
	leading   *leaderLog // nil: the leader writes without transactions
	group     membership
	shared    bool          // the worker runs in distributed mode
	waits     bool          // Start waits for a cluster that is not ready
	localOnly bool          // Serve has bound the default address, which only this machine may use
	gate      *tenancy.Gate // nil unless the REST API applies Kafka's users and ACLs
	handler   http.Handler
	profiles  http.Handler
	peers     *http.Client // reaches other workers

	pluginChecks map[string]pluginCheck // by connector; only the goroutine of the group's member uses it

	ctx    context.Context
	cancel context.CancelFunc
	loops  sync.WaitGroup

	mu     sync.Mutex // protects herder
	herder *herder.Herder
	ready  chan struct{}

	queue           queue
	pendingRequests sync.Map // maps the id of a request to its chan herder.Outcome
	nextID          sync.Mutex
	lastID          int64

	fencing  sync.Mutex
	joinedMu sync.Mutex
	joined   chan struct{} // see joinedGroup

	ending  map[store.Unit]time.Time // since when the leader has waited for each removed task to stop; the loop owns it
	resweep *time.Timer              // schedules the next check of ending

	replays replayLocks

	runsMu  sync.Mutex
	runs    map[herder.Unit]*run
	history map[herder.Unit]*unitHistory
}

// configLog is the topic of configurations, or its replacement in memory. What is appended comes back as herder.Read events.
type configLog interface {
	Append(ctx context.Context, records []herder.Record) (last int64, err error)
}

// membership determines which connectors and tasks a worker may run.
type membership interface {
	// Join joins, or joins again, and returns at once. A herder.Joined or herder.Lost event follows.
	Join(herder.Join)
	Close()
}

// New checks the configuration of a worker.
func New(c Config) (*Worker, error) {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Client == nil {
		c.Client = func(properties map[string]string) ([]kgo.Opt, error) { return client.Properties(properties).Options() }
	}
	elsewhere := providers(c.Properties)
	props, err := expand(elsewhere, c.Properties)
	if err != nil {
		return nil, err
	}
	parsed, err := settings.Parse(props)
	if err != nil {
		return nil, err
	}
	shared, err := distributed(parsed)
	if err != nil {
		return nil, err
	}
	overrides, err := plugin.NewPolicy(keyOverridePolicy.Get(parsed), keyOverrideList.Get(parsed))
	if err != nil {
		return nil, err
	}
	plugins, err := plugin.NewSet(append(builtin(file.Directories.Get(parsed)), c.Plugins...)...)
	if err != nil {
		return nil, err
	}
	w := &Worker{
		config: c, props: maps.Clone(props), providers: elsewhere, settings: parsed, plugins: plugins, shared: shared, overrides: overrides,
		statuses: store.NewStatuses(), offsets: store.NewOffsets(), ready: make(chan struct{}),
		runs: map[herder.Unit]*run{}, history: map[herder.Unit]*unitHistory{}, memory: task.NewMemory(keyMemory.Get(parsed)),
		viewState: work.NewPool(keyViewState.Get(parsed), nil),
	}
	if w.props["bootstrap.servers"] == "" {
		w.props["bootstrap.servers"] = keyBootstrap.Get(parsed)
	}
	passwords := maps.Clone(c.Properties)
	maps.DeleteFunc(passwords, func(key, _ string) bool { return !redact.IsSecret(key) }) // others, such as a host name, stay visible
	w.own.learn(elsewhere, passwords, props)
	w.log = slog.New(levelHandler{redact.Log{Handler: c.Log.Handler(), Hide: w.own.hide}, &w.levels.level})
	w.clients.w, w.crashes = w, openCrashes(cmp.Or(c.CrashFile, keyCrashFile.Get(parsed)), w.log)
	w.config.Kafka = transport.LogTimeouts(c.Kafka, w.log)
	w.reporter = w.newReporter()
	w.queue.posted = make(chan struct{}, 1)
	w.herder = herder.New(keyMaxDelay.Get(parsed))
	w.ctx, w.cancel = context.WithCancel(context.Background())
	for key, use := range map[string]connect.Use{"key.converter": connect.ForKey, "value.converter": connect.ForValue, "header.converter": connect.ForHeader} {
		if w.props[key] == "" && use != connect.ForHeader {
			return nil, fmt.Errorf("Missing required configuration %q which has no default value.", key)
		}
		if _, _, err := plugins.MakeConverter(key, use, w.props, w.props); err != nil {
			return nil, err
		}
	}
	w.logFindings(plugins.ReviewConverters(w.props), &w.own)
	if path := keyPluginPath.Get(parsed); path != "" {
		// Verdict: harmless.
		w.log.Warn("plugin.path has no effect: this worker loads no Java plugins; see docs/connect/java.md", "plugin.path", path)
	}
	if w.peers, err = peerClient(props); err != nil {
		return nil, err
	}
	if err := w.secure(); err != nil {
		return nil, err
	}
	if w.handler, err = w.guard(w.afterStart(rest.Handler(redactingWorker{&api{w}}, w.peers, w.store(), w.log))); err != nil {
		return nil, err
	}
	if w.profiles, err = w.profileHandler(); err != nil {
		return nil, err
	}
	return w, nil
}

// Start reads what is configured and runs it. It returns when requests can be answered.
func (w *Worker) Start(ctx context.Context) error {
	w.startReports()
	err := w.begin(ctx)
	if err != nil {
		w.reporter.Stop(err)
	}
	w.starting.Store(nil)
	return err
}

func (w *Worker) begin(ctx context.Context) error {
	if w.gate != nil {
		w.starting.Store(new("the ACLs, which need Describe on the cluster"))
		if err := w.gate.Start(ctx); err != nil {
			return err
		}
	}
	if w.shared {
		if err := w.startShared(ctx); err != nil {
			return err
		}
	} else {
		if name := keyOffsetFile.Get(w.settings); name != "" {
			if err := store.OpenFile(name, w.offsets); err != nil {
				return err
			}
		}
		w.configs = &memoryLog{w: w}
		w.group = &standaloneMembership{w: w}
		w.post(herder.Ready{})
	}
	w.starting.Store(new("its group " + keyGroup.Get(w.settings)))
	w.loops.Go(w.loop)
	select {
	case <-w.ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Handler answers requests of Kafka Connect's REST API.
func (w *Worker) Handler() http.Handler { return w.handler }

// Create configures a connector, as `connect-standalone` does with the files that it is given. One that exists gets the configuration.
// A file that ran under an earlier release must not end the start, so settings that the REST API refuses are logged as warnings.
func (w *Worker) Create(ctx context.Context, props map[string]string) error {
	name := props["name"]
	infos, err := w.validate(ctx, props, true)
	if err != nil {
		return err
	}
	if infos.ErrorCount > 0 {
		return errors.New(infos.Message())
	}
	out, err := (&api{w}).Do(ctx, herder.Request{Op: herder.Put, Connector: name, Props: props})
	if err == nil && out.Status >= 400 {
		err = errors.New(out.Message)
	}
	return err
}

// Busy reports whether any connector is configured.
func (w *Worker) Busy() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.herder.Configs.Names()) > 0
}

// Close stops all that runs here, with the time that task.shutdown.graceful.timeout.ms gives, and leaves the group.
func (w *Worker) Close() error {
	w.reporter.Stop(nil)
	w.gate.Close()
	w.stopAll()
	w.crashes.close()
	w.verifying.Close()
	if w.group != nil {
		w.group.Close()
	}
	w.cancel()
	if w.topics != nil {
		// The client never gives up a record that may have reached a broker, and a task may wait for one in a cluster that is away.
		defer time.AfterFunc(w.stopTimeout()+time.Second, w.topics.Close).Stop()
	}
	w.loops.Wait()
	if w.leading != nil {
		w.leading.Close()
	}
	if w.topics != nil {
		w.topics.Close()
	}
	return nil
}

// url is where other workers reach the REST API.
func (w *Worker) url() string { return restScheme(w.props) + "://" + w.id() + "/" }

// id is the worker's id in statuses.
func (w *Worker) id() string {
	host, port := keyAdvertisedHost.Get(w.settings), keyAdvertisedPort.Get(w.settings)
	h, p, err := net.SplitHostPort(w.config.Address)
	if err != nil {
		h, p = "localhost", "8083"
	}
	if host != "" {
		h = host
	}
	if port != 0 {
		p = strconv.Itoa(port)
	}
	return net.JoinHostPort(h, p)
}

// stopTimeout is how long Close waits for tasks.
func (w *Worker) stopTimeout() time.Duration { return keyGraceful.Get(w.settings) }

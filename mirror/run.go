package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	kafka "github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// This file implements `millrace mirror run`, which runs all flows of a properties file in one process. By default it starts a Connect
// worker with MirrorMaker 2's three connectors for each pair of clusters. In provenance mode (active-active replication under unchanged
// topic names) it starts one transactional copier for each target instead.

// Runner runs and inspects the flows of a parsed properties file.
type Runner struct {
	Layout  *Layout
	Targets []string     // run only the flows into these clusters; empty means all
	Client  Client       // translates client properties; nil reads them as Kafka's clients do
	Log     *slog.Logger // nil: none
	// Started is called when the flow between two clusters has begun to run, and also for a disabled direction that only writes
	// heartbeats. It may be nil.
	Started func(source, target string)
	// Waiting is called by Promote every few seconds, with what the promotion waits for. It may be nil.
	Waiting func(reason string)
	// Report has Run watch each flow and send its findings to the target, where `millrace doctor` shows them.
	Report bool

	connectors Connectors
	cache      cache                       // the internal topics that this process has read
	watchdogs  atomic.Pointer[[]*watchdog] // the health monitor of each flow; nil before Run
}

func (r *Runner) log() *slog.Logger { return (&Connectors{Log: r.Log}).log() }

// Metrics writes MirrorMaker 2's metrics of the flows that run here, in the format of Prometheus.
func (r *Runner) Metrics(w io.Writer) {
	r.connectors.Metrics(w)
	r.reporters().Metrics(w)
}

// Run mirrors until ctx ends. A cluster that cannot be reached delays its own flows only. Run fails if a provenance mirror for
// other topics already writes to one of its regions.
func (r *Runner) Run(ctx context.Context) error {
	r.connectors.Client, r.connectors.Log, r.connectors.cache = r.Client, r.Log, &r.cache
	for _, c := range r.Targets {
		if !slices.Contains(r.Layout.Clusters, c) {
			return fmt.Errorf("there is no cluster %s; the file has %s", c, strings.Join(r.Layout.Clusters, ", "))
		}
	}
	flows, _ := r.Layout.Flows() // Parse has returned the errors
	for _, f := range flows {
		if err := f.runnable(); err != nil {
			return fmt.Errorf("%s: %w", f, err)
		}
	}
	for _, key := range r.Layout.unusedKeys() {
		// Verdict: harmless.
		r.log().Warn("a setting has no effect: is it mistyped?", "setting", key, "nearest", nearest(key))
	}
	for _, sentence := range r.Layout.inapplicable(flows) {
		// Verdict: harmless.
		r.log().Warn(sentence)
	}
	var listeners []*workerListener // of each pair, in the order of pairs
	defer func() {
		for _, l := range listeners {
			if l != nil {
				l.server.Close(time.Second)
			}
		}
	}()
	pairs := r.pairs()
	for i := range pairs {
		l, err := r.listen(i)
		if err != nil {
			return err
		}
		listeners = append(listeners, l)
	}
	copiers, err := r.provenanceCopiers()
	if err != nil {
		return err
	}
	if r.Report {
		defer r.watch(flows)()
	}
	var running sync.WaitGroup
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, m := range copiers {
		running.Go(func() {
			if err := m.run(ctx); err != nil {
				stop(err)
			}
		})
	}
	for i, pair := range pairs {
		running.Go(func() {
			for backoff := retry.Between(time.Second, time.Minute); ctx.Err() == nil; {
				if err := r.serve(ctx, pair[0], pair[1], listeners[i]); err == nil {
					backoff.Reset()
				} else if ctx.Err() == nil {
					// Verdict: harmless.
					r.log().Error("a replication flow failed to start; will retry", "flow", pair[0]+"->"+pair[1], "err", err)
				}
				backoff.Wait(ctx)
			}
		})
	}
	running.Wait()
	if err := context.Cause(ctx); errors.Is(err, errWriterCopiesOtherTopics) {
		return err
	}
	return nil
}

// provenanceCopiers returns a copier for each target of flows in provenance mode, by the target's alias.
func (r *Runner) provenanceCopiers() (map[string]*provenanceCopier, error) {
	flows, err := r.Layout.Flows()
	if err != nil {
		return nil, err
	}
	copiers := map[string]*provenanceCopier{}
	for _, f := range flows {
		if !f.provenance || len(r.Targets) > 0 && !slices.Contains(r.Targets, f.Target) {
			continue
		}
		if copiers[f.Target] == nil {
			copiers[f.Target] = &provenanceCopier{target: f.Target, layout: r.Layout, open: r.open, log: r.log().With("region", f.Target),
				metrics: &r.connectors.metrics, onStart: r.started}
		}
		copiers[f.Target].flows = append(copiers[f.Target].flows, f)
	}
	return copiers, nil
}

// pairs returns the source and target of each Connect worker. A disabled direction also gets a worker, which writes the heartbeats that the
// opposite flow copies, unless emit.heartbeats.enabled is false.
func (r *Runner) pairs() (pairs [][2]string) {
	for _, source := range r.Layout.Clusters {
		for _, target := range r.Layout.Clusters {
			if source == target || len(r.Targets) > 0 && !slices.Contains(r.Targets, target) {
				continue
			}
			if strings.EqualFold(r.Layout.get(source, target, "provenance.header.enable", "false"), "true") {
				continue // a provenance copier does it
			}
			enabled := strings.EqualFold(r.Layout.props[source+"->"+target+".enabled"], "true")
			if enabled || !strings.EqualFold(r.Layout.get(source, target, "emit.heartbeats.enabled", "true"), "false") {
				pairs = append(pairs, [2]string{source, target})
			}
		}
	}
	return pairs
}

// listen binds the port through which the workers of the i-th pair reach each other when several processes share a properties file. That
// port is the one in listeners plus i.
func (r *Runner) listen(i int) (*workerListener, error) {
	if !strings.EqualFold(r.Layout.props["dedicated.mode.enable.internal.rest"], "true") {
		return nil, nil
	}
	text := r.Layout.props["listeners"]
	if text == "" {
		text = "http://:8083"
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" || u.Port() == "" {
		return nil, fmt.Errorf("listeners is %q; it is one address, such as http://:8083", text)
	}
	port, _ := strconv.Atoi(u.Port())
	if port != 0 {
		port += i
	}
	l, err := net.Listen("tcp", net.JoinHostPort(u.Hostname(), strconv.Itoa(port)))
	if err != nil {
		return nil, fmt.Errorf("listeners: %w", err)
	}
	g := &workerListener{address: l.Addr().String()}
	g.server = httpserver.New(httpserver.Config{Name: "mirror", AnyHost: true, JSON: true, Log: r.Log}, g)
	g.server.Serve(l, nil)
	return g, nil
}

// workerListener is the HTTP listener of a pair's worker. It stays open while the worker restarts.
type workerListener struct {
	address string
	server  *httpserver.Server
	handler atomic.Pointer[http.ServeMux]
}

func (g *workerListener) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := g.handler.Load()
	if h == nil {
		http.Error(w, "the worker is not there yet", http.StatusServiceUnavailable)
		return
	}
	h.ServeHTTP(w, r)
}

// workerRoutes serves only the signed requests between workers, because a mirror has no REST API for users.
func workerRoutes(h http.Handler) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("POST /connectors/{name}/tasks", h)
	mux.Handle("PUT /connectors/{name}/fence", h)
	return mux
}

// serve runs the Connect worker of a pair. It returns when ctx ends, when the worker fails to start, or when one of the worker's internal
// topics is lost.
func (r *Runner) serve(ctx context.Context, source, target string, l *workerListener) error {
	c := worker.Config{Properties: r.Layout.worker(source, target), Plugins: r.connectors.Plugins(), Log: r.log().With("flow", source+"->"+target), Client: r.Client,
		Kafka: []kgo.Opt{kgo.MetadataMaxAge(metadataAge), kgo.MetadataMinAge(time.Second)}}
	if l != nil {
		host, port, _ := net.SplitHostPort(l.address)
		if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
			if name, err := os.Hostname(); err == nil {
				host = name
			}
		}
		c.Address = net.JoinHostPort(host, port)
	}
	w, err := worker.New(c)
	if err != nil {
		return err
	}
	defer w.Close()
	if d := r.watchdogOf(source, target); d != nil {
		d.worker.Store(w)
		defer d.worker.Store(nil)
	}
	if l != nil {
		l.handler.Store(workerRoutes(w.Handler()))
	}
	if err := w.Start(ctx); err != nil {
		return err
	}
	ctx, stop, err := r.watchWorkerTopics(ctx, source, target)
	if err != nil {
		return err
	}
	defer stop()
	for _, class := range []connect.Source{r.connectors.source(), r.connectors.heartbeats(), r.connectors.checkpoints()} {
		name := strings.TrimPrefix(class.Class, javaPackage)
		for {
			err := w.Create(ctx, ownKeys(class, r.Layout.connector(source, target, name)))
			if err == nil {
				break
			}
			// Verdict: harmless.
			r.log().Warn("cannot create a connector of a replication flow; will retry",
				"flow", source+"->"+target, "connector", name, "err", err)
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return nil
			}
		}
	}
	f, err := r.Layout.flow(source, target, r.Layout.connector(source, target, "MirrorSourceConnector"))
	if err != nil {
		return err
	}
	if err := r.with(f, func(s *session) error { return s.awaitFirstPositions(ctx) }); err != nil {
		return err
	}
	r.started(source, target)
	<-ctx.Done()
	return nil
}

// open returns a session for a flow of the layout. It resolves config providers, as a worker does for a connector.
func (r *Runner) open(f Flow) (*session, error) {
	props, err := resolve(f.config.Map())
	if err == nil {
		f, err = r.Layout.flow(f.Source, f.Target, props)
	}
	if err != nil {
		return nil, err
	}
	var modeExcluder excluder = connectorExcluder{}
	if f.provenance {
		modeExcluder = &provenanceExcluder{notRestored: map[topicPair]bool{}}
	}
	return newSession(f, r.log(), &r.cache, modeExcluder, func(side, alias, role string) ([]kgo.Opt, error) {
		props := clientProperties(f.config, side, role).Over(kafka.Properties{"client.id": "mirror-" + alias})
		if f.provenance && side == "target" && role == "producer" {
			maps.Copy(props, f.config.Under("producer.override."))
		}
		opts, err := r.Client.translate(props, role)
		return slices.Concat(opts, []kgo.Opt{kgo.MetadataMaxAge(metadataAge), kgo.MetadataMinAge(time.Second)}), err
	})
}

// with calls do with a session that ends when it returns.
func (r *Runner) with(f Flow, do func(*session) error) error { return opener(r.open).with(f, do) }

// watchWorkerTopics is watchInternalTopics for the topics of a pair's worker and its connectors.
func (r *Runner) watchWorkerTopics(ctx context.Context, source, target string) (_ context.Context, stop func(), err error) {
	f, err := r.Layout.flow(source, target, r.Layout.connector(source, target, "MirrorSourceConnector"))
	if err != nil {
		return nil, nil, err
	}
	s, err := r.open(f)
	if err != nil {
		return nil, nil, err
	}
	props := r.Layout.worker(source, target)
	topics := map[*clusterClients][]string{s.target: {props["offset.storage.topic"], props["config.storage.topic"], props["status.storage.topic"]}}
	if keyEnabled.Get(s.config) {
		topics[s.target] = append(topics[s.target], s.policy.offsetIndex(source), s.policy.checkpoints(source))
		cluster, syncs := s.syncs()
		topics[cluster] = append(topics[cluster], syncs)
	}
	var stops []func()
	for cluster, names := range topics {
		ctx, stop = cluster.watchInternalTopics(ctx, r.log(), nil, names...)
		stops = append(stops, stop)
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		s.Close()
	}, nil
}

//go:build unix

package up

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/serve"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/server"
)

// A hostedService is a program in the node's process that speaks the Kafka protocol, such as the schema registry. `up` listens on a port
// for each. The service starts at the first request and ends when none has come for a while.
type hostedService interface {
	Handler() http.Handler
	Close() error
}

// serviceIdleTimeout is how long a service keeps running without a request.
const serviceIdleTimeout = 10 * time.Minute

// serviceSpec is the description and the default address of a service.
type serviceSpec struct {
	flag, defaultAddress string // the flag with its address, and the default
	what, label          string // in sentences, and in the list of addresses
	open                 func(*servicePorts, *servicePort) func(context.Context) (hostedService, error)
	guarded              bool // its handler checks hosts and origins
}

// serviceSpecs are started in this order and stopped in the opposite one: each may be a client of those before it.
var serviceSpecs = []serviceSpec{
	{"registry", command.DefaultRegistry, "schema registry", "Schemas", registryService, false},
	{"rest-proxy", serve.DefaultRESTProxy, "REST proxy", "REST proxy", restProxyService, true},
	{"connect", command.DefaultConnect, "worker for connectors", "Connectors", connectService, false},
	{"console", serve.DefaultConsole, "web console", "Console", consoleService, true},
}

// servicePorts are the ports of the services of `up`, by flag. A service that is turned off has no entry.
type servicePorts struct {
	byFlag       map[string]*servicePort
	nodes        func() []*server.Server // those that run now
	brokers      []string                // where the nodes take clients, whether they run or not
	observers    []string                // the URLs of their HTTP ports
	security     *nodeSecurity
	java         *javaWorker  // nil without --plugins
	backup       *localBackup // nil without one
	memory       *httpserver.Memory
	restorePools func()   // restores the pools of the process; nil before serve
	files        []string // where connectors may open files; see file.connectors.directories
	dir          string   // the data directory
	log          command.Logger
}

// listenServicePorts binds the ports of all services.
func listenServicePorts(cmd *cobra.Command, warn io.Writer, log command.Logger, o upOptions, dir string) (*servicePorts, error) {
	java, err := o.findJava(cmd, warn, dir)
	if err != nil {
		return nil, err
	}
	all := &servicePorts{byFlag: map[string]*servicePort{}, java: java, files: o.files, dir: dir, log: log}
	for _, g := range serviceSpecs {
		d, err := listenServicePort(warn, g, *o.services[g.flag])
		if err != nil {
			all.Close()
			return nil, err
		}
		if d != nil {
			all.byFlag[g.flag] = d
		}
	}
	if all.backup, err = o.backup.open(cmd, log, dir); err != nil {
		all.Close()
		return nil, err
	}
	return all, nil
}

// serve starts to accept requests. The services are clients of the nodes, which all run at this time.
func (all *servicePorts) serve(nodes func() []*server.Server, memory *httpserver.Memory) {
	all.nodes, all.memory = nodes, memory
	all.restorePools = work.SetProcess(servicePools(memory))
	for _, s := range nodes() {
		all.brokers = append(all.brokers, clientAddress(s, all.security))
		if address := s.HTTPAddr(); address != nil {
			local, _ := command.Reachable(address.String())
			all.observers = append(all.observers, "http://"+local)
		}
	}
	for _, g := range serviceSpecs {
		if d := all.byFlag[g.flag]; d != nil {
			d.memory, d.guarded = all.memory, g.guarded
			d.gate, d.signIn = all.openGate(g.flag), g.flag == "console"
			d.serve(all.log, all.protected(g.flag, g.open(all, d)))
		}
	}
	if d := all.byFlag["connect"]; d != nil {
		go d.wakeConnect(all.clientOf("connect"), all.log)
	}
	if err := all.backup.remember(all.dir, nodes()[0].ClusterID()); err != nil {
		// Verdict: harmless.
		all.log.Error("cannot store the backup location in the data directory; pass --backup again at the next start", "err", err)
	}
	all.backup.start(all.clientOf("backup"))
}

// print lists the URLs of the services.
func (all *servicePorts) print(w io.Writer) {
	for _, g := range serviceSpecs {
		if d := all.byFlag[g.flag]; d != nil {
			fmt.Fprintf(w, "  %-14s %s\n", g.label, d.URL())
		}
	}
	if all.backup != nil {
		fmt.Fprintf(w, "  %-14s %s\n", "Backup", all.backup.options.Store)
	}
	if all.java != nil {
		fmt.Fprintf(w, "  %-14s %s, starting; its log is %s\n", "Java's worker", all.java.URL(), all.java.output)
	}
}

// Close ends the services. What was closed before stays so.
func (all *servicePorts) Close() {
	all.java.Close() // its converters may need the registry
	for _, g := range slices.Backward(serviceSpecs) {
		all.byFlag[g.flag].Close(all.log)
		delete(all.byFlag, g.flag)
	}
	all.backup.Close() // last, so that it copies what the others have written
	all.backup = nil
	if all.restorePools != nil {
		all.restorePools()
		all.restorePools = nil
	}
}

// maxServiceConnections is how many connections each service may have: most file descriptors are left for Kafka's clients and for logs.
func maxServiceConnections() int { return min(max(openFiles()/16, 16), 256) }

// maxSenderConnections is how many connections the sources of Connect may have together.
func maxSenderConnections() int { return max(openFiles()/8, 16) }

// spareDescriptors is how many file descriptors the nodes leave to the services.
func (all *servicePorts) spareDescriptors() int {
	if all.byFlag["connect"] == nil {
		return len(all.byFlag) * maxServiceConnections()
	}
	return len(all.byFlag)*maxServiceConnections() + maxSenderConnections()
}

// openFiles returns how many files the process may have open.
func openFiles() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 1024
	}
	return int(min(limit.Cur, 1<<30))
}

// servicePools gives records and senders as much of the node's budget as the HTTP servers of the services have.
// Compiled pipelines have twice that, outside the budget: they never return it, so a large request would wait for ever.
func servicePools(memory *httpserver.Memory) work.Pools {
	const minSenders = 40 << 20 // the largest body of an HTTP source, which cannot wait, fits
	pools := work.NewPools(memory.Sibling(), memory.Sibling(), work.NewPool(int64(maxSenderConnections()), nil))
	pools.Pipelines = work.NewPool(max(2*memory.Size(), 64<<20), nil)
	if memory.Size() < minSenders {
		pools.Senders = work.NewPool(minSenders, nil)
	}
	return pools
}

// servicePort is the port of a service. While the service is stopped, it costs a socket and one goroutine, and has no timer.
type servicePort struct {
	what        string
	host        string // of the flag
	listener    net.Listener
	tls         *tls.Config   // nil for plain HTTP
	gate        *tenancy.Gate // nil without security
	memory      *httpserver.Memory
	guarded     bool
	signIn      bool               // browsers get a sign-in page, whose sessions outlast an idle service
	server      *httpserver.Server // nil until the node has started
	open        func(context.Context) (hostedService, error)
	idleTimeout time.Duration

	mu             sync.Mutex
	running        hostedService // nil while the service is stopped
	closed         bool
	failed         *reporter.Reporter // says that the service has not started although it has work; usually nil
	activeRequests int                // requests under way
	idleTimer      *time.Timer        // runs while the service runs without a request
}

// listenServicePort binds the port of a service. An address that is only the default may be taken: that is reported in one line, and
// the port is nil.
func listenServicePort(warn io.Writer, g serviceSpec, address string) (*servicePort, error) {
	if address == "off" {
		return nil, nil
	}
	flag := "--" + g.flag
	if err := command.CheckHostPort(flag, address); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) && address == g.defaultAddress {
		fmt.Fprintf(warn, "millrace: no %s here: another program has %s; %s HOST:PORT takes another address, %s off none\n", g.what, address, flag, flag)
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %s for the %s: %w; %s HOST:PORT takes another address", address, g.what, err, flag)
	}
	host, _, _ := net.SplitHostPort(address)
	return &servicePort{what: g.what, host: host, listener: listener, idleTimeout: serviceIdleTimeout}, nil
}

// serve starts to accept requests.
func (d *servicePort) serve(log command.Logger, open func(context.Context) (hostedService, error)) {
	d.open = open
	var login *httpserver.Login
	if d.gate != nil {
		login = d.gate.Login()
	}
	server := httpserver.Config{Name: d.what, Login: login, JSON: true, Guarded: d.guarded, MaxConnections: maxServiceConnections(), Memory: d.memory,
		Refuse: serve.RefuseService, Log: log}
	var entrance http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler, err := d.acquire(r.Context())
		if err != nil {
			// Verdict: harmless.
			log.Error("an embedded service failed to start, so `millrace up` answers a request for that service with HTTP 503; the "+
				"next request tries again", "service", d.what, "err", err)
			httpserver.WriteError(w, http.StatusServiceUnavailable, http.StatusServiceUnavailable, fmt.Sprintf("the %s failed to start: %v", d.what, err))
			return
		}
		defer d.release(log)
		handler.ServeHTTP(w, r)
	})
	if d.signIn {
		server, entrance = serve.WithSignIn(server, "", entrance)
	}
	d.server = httpserver.New(server, entrance)
	d.server.Serve(d.listener, d.tls)
}

func (d *servicePort) acquire(ctx context.Context) (http.Handler, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running == nil {
		inside, err := d.open(ctx)
		if err != nil {
			return nil, err
		}
		d.running = inside
		d.endFailedStart()
	}
	if d.idleTimer != nil {
		d.idleTimer.Stop()
		d.idleTimer = nil
	}
	d.activeRequests++
	return d.running.Handler(), nil
}

func (d *servicePort) release(log command.Logger) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.activeRequests--; d.activeRequests > 0 {
		return
	}
	var leaving *time.Timer
	leaving = time.AfterFunc(d.idleTimeout, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.idleTimer != leaving {
			return
		}
		if g, works := d.running.(interface{ Busy() bool }); works && g.Busy() { // without a request, too
			leaving.Reset(d.idleTimeout)
			return
		}
		d.stopService(log)
	})
	d.idleTimer = leaving
}

// stopService ends the service. The caller has the lock.
func (d *servicePort) stopService(log command.Logger) {
	if d.idleTimer != nil {
		d.idleTimer.Stop()
		d.idleTimer = nil
	}
	if d.running == nil {
		return
	}
	if err := d.running.Close(); err != nil {
		// Verdict: harmless.
		log.Warn("an embedded service of `millrace up` did not stop cleanly: it returned an error when it was closed, either for being "+
			"idle or at shutdown", "service", d.what, "err", err)
	}
	d.running = nil
}

// Close stops accepting connections and ends the service. A nil port has nothing to close.
func (d *servicePort) Close(log command.Logger) {
	if d == nil {
		return
	}
	if d.server == nil { // the node has not started
		d.listener.Close()
		return
	}
	d.mu.Lock()
	if g, lasting := d.running.(interface{ EndStreams() }); lasting { // which would keep the server waiting
		g.EndStreams()
	}
	d.mu.Unlock()
	d.server.Close(0)
	defer d.gate.Close()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.endFailedStart()
	d.stopService(log)
}

// URL is where the service answers, "" for a nil port.
func (d *servicePort) URL() string {
	if d == nil {
		return ""
	}
	scheme := "http://"
	if d.tls != nil {
		scheme = "https://"
	}
	return scheme + d.address()
}

// address is where the service is reached, "" for a nil port.
func (d *servicePort) address() string {
	if d == nil {
		return ""
	}
	address, _ := command.Reachable(d.listener.Addr().String())
	return address
}

// clientOptions returns what a service reaches the nodes with: their addresses without a socket, others as usual. To a secure node it is a
// client as all others, with TLS and a login.
func (all *servicePorts) clientOptions() []kgo.Opt {
	if all.security == nil {
		return all.transport()
	}
	return append(all.transport(), kgo.SASL(all.security.login(nodeUser)))
}

// transport is clientOptions without the login.
func (all *servicePorts) transport() []kgo.Opt {
	by := all.security
	var outside net.Dialer
	connect := func(ctx context.Context, network, address string) (net.Conn, error) {
		for _, s := range all.nodes() {
			if address == clientAddress(s, by) {
				return s.Dial(ctx, by.listener())
			}
		}
		return outside.DialContext(ctx, network, address)
	}
	software := kgo.SoftwareNameAndVersion("millrace-up", "1") // as `client list` shows it
	if by == nil {
		return []kgo.Opt{unpack.Option(unpack.DefaultLimit), software, kgo.SeedBrokers(all.brokers...), kgo.Dialer(connect)}
	}
	return []kgo.Opt{unpack.Option(unpack.DefaultLimit), software, kgo.SeedBrokers(all.brokers...),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			raw, err := connect(ctx, network, address)
			if err != nil {
				return nil, err
			}
			c := tls.Client(raw, &tls.Config{RootCAs: by.trusted, ServerName: host})
			if err := c.HandshakeContext(ctx); err != nil {
				raw.Close()
				return nil, err
			}
			return c, nil
		})}
}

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
	"github.com/millrace-io/millrace/internal/client/reporter"
	"github.com/millrace-io/millrace/internal/client/tenancy"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/front"
	"github.com/millrace-io/millrace/internal/work"
	"github.com/millrace-io/millrace/server"
)

// A guest is a program beside the node that speaks the Kafka protocol, such as the schema registry. `up` holds a door
// open for each: a port, behind which the guest starts at the first request and ends when none has come for a while.
type guest interface {
	Handler() http.Handler
	Close() error
}

// doorRest is how long a guest without a request stays.
const doorRest = 10 * time.Minute

// upGuest is what a guest is and where `up` has it.
type upGuest struct {
	flag, usual string // the flag with its address, and the default
	what, label string // in sentences, and in the list of addresses
	open        func(*doors, *door) func(context.Context) (guest, error)
	guarded     bool // its handler checks hosts and origins
}

// upGuests are started in this order and stopped in the opposite one: each may be a client of those before it.
var upGuests = []upGuest{
	{"registry", command.DefaultRegistry, "schema registry", "Schemas", registryGuest, false},
	{"rest-proxy", serve.DefaultRESTProxy, "REST proxy", "REST proxy", restProxyGuest, true},
	{"connect", command.DefaultConnect, "worker for connectors", "Connectors", connectGuest, false},
	{"console", serve.DefaultConsole, "web console", "Console", consoleGuest, true},
}

// doors are those of the guests of `up`, by flag. One that is off is not there.
type doors struct {
	of        map[string]*door
	nodes     func() []*server.Server // those that run now
	brokers   []string                // where the nodes take clients, whether they run or not
	observers []string                // the URLs of their HTTP ports
	by        *safe
	java      *javaWorker  // nil without --plugins
	backup    *localBackup // nil without one
	memory    *front.Memory
	unshare   func()   // restores the pools of the process; nil before serve
	files     []string // where connectors may open files; see file.connectors.directories
	dir       string   // the data directory
	log       command.Logger
}

// listenDoors binds the ports of all guests.
func listenDoors(cmd *cobra.Command, warn io.Writer, log command.Logger, o upOptions, dir string) (*doors, error) {
	java, err := o.findJava(cmd, warn, dir)
	if err != nil {
		return nil, err
	}
	all := &doors{of: map[string]*door{}, java: java, files: o.files, dir: dir, log: log}
	for _, g := range upGuests {
		d, err := listenDoor(warn, g, *o.guests[g.flag])
		if err != nil {
			all.Close()
			return nil, err
		}
		if d != nil {
			all.of[g.flag] = d
		}
	}
	if all.backup, err = o.backup.open(cmd, log, dir); err != nil {
		all.Close()
		return nil, err
	}
	return all, nil
}

// serve lets requests in. The guests are clients of the nodes, which all run at this time.
func (all *doors) serve(nodes func() []*server.Server, memory *front.Memory) {
	all.nodes, all.memory = nodes, memory
	all.unshare = work.SetProcess(guestPools(memory))
	for _, s := range nodes() {
		all.brokers = append(all.brokers, clientAddress(s, all.by))
		if address := s.HTTPAddr(); address != nil {
			local, _ := command.Reachable(address.String())
			all.observers = append(all.observers, "http://"+local)
		}
	}
	for _, g := range upGuests {
		if d := all.of[g.flag]; d != nil {
			d.memory, d.guarded = all.memory, g.guarded
			d.gate, d.signIn = all.openGate(g.flag), g.flag == "console"
			d.serve(all.log, all.protected(g.flag, g.open(all, d)))
		}
	}
	if d := all.of["connect"]; d != nil {
		go d.wakeConnect(all.clientOf("connect"), all.log)
	}
	if err := all.backup.remember(all.dir, nodes()[0].ClusterID()); err != nil {
		all.log.Error("cannot store the backup location in the data directory; pass --backup again at the next start", "err", err)
	}
	all.backup.start(all.clientOf("backup"))
}

// print lists where the guests answer.
func (all *doors) print(w io.Writer) {
	for _, g := range upGuests {
		if d := all.of[g.flag]; d != nil {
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

// Close ends the guests. What was closed before stays so.
func (all *doors) Close() {
	all.java.Close() // its converters may need the registry
	for _, g := range slices.Backward(upGuests) {
		all.of[g.flag].Close(all.log)
		delete(all.of, g.flag)
	}
	all.backup.Close() // last, so that it copies what the others have written
	all.backup = nil
	if all.unshare != nil {
		all.unshare()
		all.unshare = nil
	}
}

// guestPlaces is how many connections each guest may have: of few file descriptors the most are for Kafka's clients and for logs.
func guestPlaces() int { return min(max(openFiles()/16, 16), 256) }

// senderPlaces is how many connections the sources of Connect may have together.
func senderPlaces() int { return max(openFiles()/8, 16) }

// spareDescriptors is how many file descriptors the nodes leave to the guests.
func (all *doors) spareDescriptors() int {
	if all.of["connect"] == nil {
		return len(all.of) * guestPlaces()
	}
	return len(all.of)*guestPlaces() + senderPlaces()
}

// openFiles returns how many files the process may have open.
func openFiles() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 1024
	}
	return int(min(limit.Cur, 1<<30))
}

// guestPools gives records and senders as much of the node's budget as the HTTP servers of the guests have.
// Compiled pipelines have twice that, beside the budget: they never return it, so a large request would wait for ever.
func guestPools(memory *front.Memory) work.Pools {
	const sendersLeast = 40 << 20 // the largest body of an HTTP source, which cannot wait, fits
	pools := work.NewPools(memory.Sibling(), memory.Sibling(), work.NewPool(int64(senderPlaces()), nil))
	pools.Pipelines = work.NewPool(max(2*memory.Size(), 64<<20), nil)
	if memory.Size() < sendersLeast {
		pools.Senders = work.NewPool(sendersLeast, nil)
	}
	return pools
}

// door is the port of a guest. While the guest is away it costs a socket and one goroutine, and has no timer.
type door struct {
	what     string
	host     string // of the flag
	listener net.Listener
	tls      *tls.Config   // nil for plain HTTP
	gate     *tenancy.Gate // nil without security
	memory   *front.Memory
	guarded  bool
	signIn   bool          // browsers get a sign-in page, whose sessions outlast an idle guest
	server   *front.Server // nil until the node has started
	open     func(context.Context) (guest, error)
	rest     time.Duration

	mu       sync.Mutex
	inside   guest // nil while it is away
	closed   bool
	failed   *reporter.Reporter // says that the guest has not started although it has work; usually nil
	visitors int                // requests under way
	leaving  *time.Timer        // runs while the guest is there without a visitor
}

// listenDoor binds the port of a guest. An address that is only the default may be taken: that is said in a line, and
// the door is nil.
func listenDoor(warn io.Writer, g upGuest, address string) (*door, error) {
	if address == "off" {
		return nil, nil
	}
	flag := "--" + g.flag
	if err := command.CheckHostPort(flag, address); err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) && address == g.usual {
		fmt.Fprintf(warn, "millrace: no %s here: another program has %s; %s HOST:PORT takes another address, %s off none\n", g.what, address, flag, flag)
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %s for the %s: %w; %s HOST:PORT takes another address", address, g.what, err, flag)
	}
	host, _, _ := net.SplitHostPort(address)
	return &door{what: g.what, host: host, listener: listener, rest: doorRest}, nil
}

// serve lets requests in.
func (d *door) serve(log command.Logger, open func(context.Context) (guest, error)) {
	d.open = open
	var login *front.Login
	if d.gate != nil {
		login = d.gate.Login()
	}
	server := front.Config{Name: d.what, Login: login, JSON: true, Guarded: d.guarded, Places: guestPlaces(), Memory: d.memory,
		Refuse: serve.RefuseGuest, Log: log}
	var entrance http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler, err := d.enter(r.Context())
		if err != nil {
			log.Error("an embedded service failed to start, so `millrace up` answers a request for that service with HTTP 503; the "+
				"next request tries again", "service", d.what, "err", err)
			front.WriteError(w, http.StatusServiceUnavailable, http.StatusServiceUnavailable, fmt.Sprintf("the %s failed to start: %v", d.what, err))
			return
		}
		defer d.exit(log)
		handler.ServeHTTP(w, r)
	})
	if d.signIn {
		server, entrance = serve.WithSignIn(server, "", entrance)
	}
	d.server = front.New(server, entrance)
	d.server.Serve(d.listener, d.tls)
}

func (d *door) enter(ctx context.Context) (http.Handler, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inside == nil {
		inside, err := d.open(ctx)
		if err != nil {
			return nil, err
		}
		d.inside = inside
		d.endFailedStart()
	}
	if d.leaving != nil {
		d.leaving.Stop()
		d.leaving = nil
	}
	d.visitors++
	return d.inside.Handler(), nil
}

func (d *door) exit(log command.Logger) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.visitors--; d.visitors > 0 {
		return
	}
	var leaving *time.Timer
	leaving = time.AfterFunc(d.rest, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.leaving != leaving {
			return
		}
		if g, works := d.inside.(interface{ Busy() bool }); works && g.Busy() { // without a visitor, too
			leaving.Reset(d.rest)
			return
		}
		d.leave(log)
	})
	d.leaving = leaving
}

// leave ends the guest. The caller has the lock.
func (d *door) leave(log command.Logger) {
	if d.leaving != nil {
		d.leaving.Stop()
		d.leaving = nil
	}
	if d.inside == nil {
		return
	}
	if err := d.inside.Close(); err != nil {
		log.Warn("an embedded service of `millrace up` did not stop cleanly: it returned an error when it was closed, either for being "+
			"idle or at shutdown", "service", d.what, "err", err)
	}
	d.inside = nil
}

// Close stops accepting connections and ends the guest. A nil door has nothing to close.
func (d *door) Close(log command.Logger) {
	if d == nil {
		return
	}
	if d.server == nil { // the node has not started
		d.listener.Close()
		return
	}
	d.mu.Lock()
	if g, lasting := d.inside.(interface{ EndStreams() }); lasting { // which would keep the server waiting
		g.EndStreams()
	}
	d.mu.Unlock()
	d.server.Close(0)
	defer d.gate.Close()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.endFailedStart()
	d.leave(log)
}

// URL is where the guest answers, "" for a nil door.
func (d *door) URL() string {
	if d == nil {
		return ""
	}
	scheme := "http://"
	if d.tls != nil {
		scheme = "https://"
	}
	return scheme + d.address()
}

// address is where the guest is reached, "" for a nil door.
func (d *door) address() string {
	if d == nil {
		return ""
	}
	address, _ := command.Reachable(d.listener.Addr().String())
	return address
}

// inside returns what a guest reaches the nodes with: their addresses without a socket, others as usual. To a secure node it is a
// client as all others, with TLS and a login.
func (all *doors) inside() []kgo.Opt {
	if all.by == nil {
		return all.transport()
	}
	return append(all.transport(), kgo.SASL(all.by.login(nodeUser)))
}

// transport is inside without the login.
func (all *doors) transport() []kgo.Opt {
	by := all.by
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

package apart

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Network is a set of hosts, each with a network namespace and an address in 10.77.0.0/24. It has no route to anything else.
//
// A bridge joins the hosts. Once a direction between two hosts has had a [Link] or a fault, its packets take a relay in the test's
// process instead, because many kernels lack netem. The relay carries IP packets, so TCP's slow start, windows and retransmissions act as
// on a real line.
//
//	host ─┬─ eth0 ───────────── bridge ───────────── eth0 ─┬─ host
//	      └─ relay ─▸ faults ─▸ loss, queue, delay ─▸ relay ┘
type Network struct {
	// Local is the host of the test's process, and of what it starts outside [Host.Do]. Its address is 10.77.0.254.
	Local *Host

	t       *testing.T
	closed  chan struct{}
	running sync.WaitGroup

	mu    sync.Mutex
	hosts Hosts
	paths map[direction]*path
}

// Host is a machine of a network.
type Host struct {
	IP netip.Addr

	t         *testing.T
	namespace *os.File
	relay     *os.File // a TUN device
}

// Hosts is one end of a link or of a fault.
type Hosts []*Host

// NewNetwork returns a network that has only the local host. A test can call it once, after [Run] has returned true.
func NewNetwork(t *testing.T) *Network {
	t.Helper()
	if !Inside() {
		t.Fatal("a network needs the namespaces of apart.Run")
	}
	_, err := os.Stat(tunDevice)
	testrun.Needs(t, "TUN devices", err == nil)
	out, err := exec.Command("ip", "link", "add", "eth0", "address", "02:00:00:00:00:fe", "type", "bridge").CombinedOutput()
	testrun.Needs(t, "bridges", !strings.Contains(string(out), "Unknown device type") && !strings.Contains(string(out), "not supported"))
	if err != nil {
		t.Fatalf("create a bridge: %v\n%s", err, out)
	}
	n := &Network{t: t, closed: make(chan struct{}), paths: map[direction]*path{}}
	t.Cleanup(n.close)
	n.Local = &Host{t: t, namespace: currentNamespace(t)}
	n.attach(n.Local, 254)
	return n
}

// AddHost returns a new host. The first has the address 10.77.0.1, the second 10.77.0.2, and so on.
func (n *Network) AddHost() *Host {
	n.t.Helper()
	h := &Host{t: n.t}
	n.Local.Do(func() {
		require(n.t, "create a network namespace", unix.Unshare(unix.CLONE_NEWNET))
		h.namespace = currentNamespace(n.t)
	})
	number := len(n.Except())
	n.Local.configure(
		fmt.Sprintf("link add host%d type veth peer name eth0 netns /proc/%d/fd/%d", number, os.Getpid(), h.namespace.Fd()),
		fmt.Sprintf("link set host%d master eth0 up", number))
	n.attach(h, byte(number))
	return h
}

// Except returns all hosts but the given ones. That includes the local host.
func (n *Network) Except(hosts ...*Host) Hosts {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.hosts), func(h *Host) bool { return slices.Contains(hosts, h) })
}

func (n *Network) attach(h *Host, number byte) {
	h.IP = netip.AddrFrom4([4]byte{10, 77, 0, number})
	h.Do(func() {
		h.relay = openRelay(n.t)
		for _, device := range []string{"all", "eth0", "relay"} { // a response may arrive on the other device
			require(n.t, "disable reverse path filtering", os.WriteFile("/proc/sys/net/ipv4/conf/"+device+"/rp_filter", []byte("0"), 0))
		}
	})
	h.configure("link set lo up", "link set eth0 up", "link set relay txqueuelen 10000 up", fmt.Sprintf("address add %s/24 dev eth0", h.IP))
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts = append(n.hosts, h)
	n.running.Go(func() { n.relayFrom(h) })
}

func (n *Network) close() {
	close(n.closed)
	for _, h := range n.Except() {
		h.relay.Close()
		h.namespace.Close()
	}
	n.running.Wait()
}

// Addr returns the address of a port of the host.
func (h *Host) Addr(port int) string { return fmt.Sprintf("%s:%d", h.IP, port) }

// Do calls f on the host: the processes that f starts and the sockets that it opens stay there. Goroutines that it starts are local.
func (h *Host) Do(f func()) {
	h.t.Helper()
	runtime.LockOSThread()
	previous := currentNamespace(h.t)
	defer previous.Close()
	// The thread is restored and reused. If it ended, the kernel would kill the processes that it has started with Pdeathsig.
	defer func() {
		require(h.t, "leave a network namespace", unix.Setns(int(previous.Fd()), unix.CLONE_NEWNET))
		runtime.UnlockOSThread()
	}()
	require(h.t, "enter a network namespace", unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET))
	f()
}

// configure runs commands of ip(8).
func (h *Host) configure(commands ...string) {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	h.Do(func() {
		if out, err := cmd.CombinedOutput(); err != nil {
			h.t.Fatalf("ip %q: %v\n%s", commands, err, out)
		}
	})
}

func currentNamespace(t *testing.T) *os.File {
	file, err := os.Open("/proc/thread-self/ns/net")
	require(t, "find the network namespace", err)
	return file
}

func require(t *testing.T, operation string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", operation, err)
	}
}

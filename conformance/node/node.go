// Package node runs Millrace as its users do: the binary, built once, in a process of its own.
package node

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/process"
)

// binary builds the binary once for all tests of a package.
var binary = sync.OnceValues(func() (string, error) { return Build() })

// Build builds the binary with flags of `go build`, and returns its path. Packages that run side by side each put the same file in the
// same place; another checkout, or other flags, have a place of their own.
func Build(flags ...string) (string, error) {
	// The product is built in its own module, with its own dependencies.
	out, errOut, err := process.Run(time.Minute, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/millrace-io/millrace")
	if err != nil {
		return "", fmt.Errorf("find the module of millrace: %v\n%s", err, errOut)
	}
	root := strings.TrimSpace(out)
	if source := os.Getenv("MILLRACE_SOURCE"); source != "" { // a later commit is tested for compatibility with this one
		root = source
	}
	path, err := cache.Path(filepath.Join("bin", fmt.Sprintf("%x", sha256.Sum256([]byte(root+strings.Join(flags, " "))))[:16], "millrace"))
	if err != nil {
		return "", err
	}
	built := "CONFORMANCE_BUILT_" + filepath.Base(filepath.Dir(path)) // a test that apart.Run starts again inherits this variable
	if os.Getenv(built) != "" {
		return path, nil
	}
	partial := fmt.Sprintf("%s.%d", path, os.Getpid())
	_ = os.Link(path, partial) // if an earlier package has left the same binary, go build does not link it again
	defer os.Remove(partial)   // renaming a file to another of its names keeps both
	args := append([]string{"build", "-C", root, "-o", partial}, flags...)
	out, errOut, err = process.Run(30*time.Minute, "go", append(args, "./cmd/millrace")...)
	if err != nil {
		return "", fmt.Errorf("build millrace: %v\n%s%s", err, out, errOut)
	}
	if err := os.Rename(partial, path); err != nil {
		return "", err
	}
	return path, os.Setenv(built, "1")
}

// Binary returns the path of the built binary.
func Binary(t testing.TB) string {
	t.Helper()
	path, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Ready is what `millrace up` prints last. Its ports open before that.
const Ready = "Ctrl-C stops"

// Run runs a millrace command to its end.
func Run(t testing.TB, input string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	return process.RunInput(2*time.Minute, input, Binary(t), args...)
}

// Node is one combined broker and controller, or a cluster of them. Of a cluster one node at a time can be killed, stopped and
// started again: the process, directory and file are its own. With every Restart it is the next one's turn.
type Node struct {
	*process.Process
	Addr           string // of the broker listener; of a cluster all, in the order of their ids, with commas between them
	ControllerAddr string // of the controller listener, likewise
	Dir            string // log.dirs
	Properties     string // the file it was started with
	ClusterID      string
	cluster        []*Node // the one whose turn it is comes first
}

const clusterID = "4L6g3nShT-eMCtK--X86sw"

// StartNodes formats fresh directories and starts as many nodes on them as NODES in the environment says, or one, with the same
// properties files as the oracle's.
func StartNodes(t testing.TB, more map[string]string) *Node {
	t.Helper()
	return StartCluster(t, oracle.Nodes(t), more)
}

// StartCluster is StartNodes with that many nodes.
func StartCluster(t testing.TB, nodes int, more map[string]string) *Node {
	t.Helper()
	if nodes == 1 {
		return Start(t, more)
	}
	return StartMembers(t, clusterID, oracle.Members(t, nodes, more))
}

// StartMembers formats and starts a cluster with the given id. The caller may have added settings to each member's file.
func StartMembers(t testing.TB, clusterID string, members []oracle.Member) *Node {
	t.Helper()
	n := &Node{ClusterID: clusterID}
	var addrs, controllerAddrs []string
	for _, m := range members {
		one := &Node{Addr: m.Addr, ControllerAddr: m.ControllerAddr, Dir: m.Dir, Properties: m.Properties, ClusterID: clusterID}
		one.format(t)
		one.run(t) // it does not serve before most of them run
		n.cluster = append(n.cluster, one)
		addrs, controllerAddrs = append(addrs, m.Addr), append(controllerAddrs, m.ControllerAddr)
	}
	oracle.AwaitBrokers(t, addrs, time.Minute)
	n.Addr, n.ControllerAddr = strings.Join(addrs, ","), strings.Join(controllerAddrs, ",")
	n.turn()
	return n
}

// turn has the node at hand be the first of the cluster.
func (n *Node) turn() {
	first := n.cluster[0]
	n.Process, n.Dir, n.Properties = first.Process, first.Dir, first.Properties
}

// Start formats a fresh directory and starts a node on it, with the same properties file as the oracle's.
func Start(t testing.TB, more map[string]string) *Node {
	t.Helper()
	n := Format(t, more)
	n.Restart(t)
	return n
}

// Format writes a properties file and formats the directories of a node that is not started yet.
func Format(t testing.TB, more map[string]string) *Node {
	t.Helper()
	base := t.TempDir()
	n := &Node{Addr: process.FreeAddr(t), ControllerAddr: process.FreeAddr(t), Dir: filepath.Join(base, "data"), ClusterID: clusterID}
	n.Properties = filepath.Join(base, "server.properties")
	if err := os.WriteFile(n.Properties, []byte(oracle.Properties(n.Addr, n.ControllerAddr, n.Dir, more)), 0o644); err != nil {
		t.Fatal(err)
	}
	n.format(t)
	return n
}

func (n *Node) format(t testing.TB) {
	t.Helper()
	if out, errOut, err := Run(t, "", "storage", "format", "-t", n.ClusterID, "-c", n.Properties); err != nil {
		t.Fatalf("format: %v\n%s%s", err, out, errOut)
	}
}

// On starts a node on a properties file and directory that exist already, as after an import.
func On(t testing.TB, properties, addr, controllerAddr, dir string) *Node {
	t.Helper()
	n := &Node{Addr: addr, ControllerAddr: controllerAddr, Dir: dir, Properties: properties}
	n.Restart(t)
	return n
}

// Restart starts the node again on its directory, after Stop or Kill.
func (n *Node) Restart(t testing.TB) {
	t.Helper()
	if len(n.cluster) > 0 {
		n.cluster[0].Restart(t)
		n.cluster = append(n.cluster[1:], n.cluster[0])
		n.turn()
		return
	}
	n.run(t)
	n.AwaitPort(t, n.Addr, 30*time.Second)
}

func (n *Node) run(t testing.TB) {
	t.Helper()
	n.Process = process.Start(t, "millrace", exec.Command(Binary(t), "server", n.Properties))
}

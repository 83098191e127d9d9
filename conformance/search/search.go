// Package search runs OpenSearch on loopback. It needs mvn and a JDK.
package search

import (
	_ "embed"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/process"
)

var (
	//go:embed pom.xml
	pom []byte
	//go:embed Search.java
	program []byte
)

// Jars downloads OpenSearch unless it is cached, and returns its folder.
func Jars(t testing.TB) string { return maven.Jars(t, "opensearch", pom) }

// Start starts a node with these settings beside those that it needs, and returns its URL.
func Start(t testing.TB, more map[string]string) (url string, _ *process.Process) {
	t.Helper()
	jars, home, addr := Jars(t), t.TempDir(), process.FreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	_, transport, _ := net.SplitHostPort(process.FreeAddr(t))
	settings := map[string]string{
		"cluster.name": "millrace", "node.name": "search", "network.host": "127.0.0.1", "http.port": port, "transport.port": transport, "discovery.type": "single-node",
		"transport.type": "netty4", "http.type": "netty4", "cluster.routing.allocation.disk.threshold_enabled": "false",
	}
	maps.Copy(settings, more)
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "%s: %s\n", key, settings[key])
	}
	for _, dir := range []string{"config", "modules", "plugins"} {
		if err := os.Mkdir(filepath.Join(home, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(home, "config", "opensearch.yml"), []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	source := filepath.Join(home, "Search.java")
	if err := os.WriteFile(source, program, 0o644); err != nil {
		t.Fatal(err)
	}
	p := process.Start(t, "OpenSearch", exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-Dorg.apache.logging.log4j.level=ERROR", "-cp", jars+"/*", source, home))
	url = "http://" + addr
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		answer, err := http.Get(url + "/_cluster/health?wait_for_status=yellow&timeout=30s")
		if err == nil {
			answer.Body.Close()
			if answer.StatusCode == http.StatusOK {
				return url, p
			}
		}
		if time.Now().After(deadline) || p.Exited() {
			p.GiveUp(t, "OpenSearch does not start: %v\n%s", err, p.Output())
		}
	}
}

package ordinary

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// workerConverters are the converters of the usual worker files, which write schemas.
const workerConverters = `key.converter=org.apache.kafka.connect.json.JsonConverter value.converter=org.apache.kafka.connect.json.JsonConverter
	key.converter.schemas.enable=true value.converter.schemas.enable=true `

// properties writes a file with some settings, and returns its path.
func properties(t *testing.T, settings string) string {
	path := filepath.Join(t.TempDir(), "settings.properties")
	check(t, os.WriteFile(path, []byte(strings.Join(strings.Fields(settings), "\n")+"\n"), 0o600))
	return path
}

// A standalone worker copies a file, and is restarted.
func fileQuickstart(s *setup) {
	dir, address := s.TempDir(), process.FreeAddr(s.T)
	in, out := filepath.Join(dir, "in.txt"), filepath.Join(dir, "out.txt")
	args := []string{"connect", "worker",
		properties(s.T, workerConverters+"bootstrap.servers="+s.broker+" offset.storage.file.filename="+dir+"/offsets listeners=http://"+address),
		properties(s.T, s.expand("name=NAME-source connector.class=FileStreamSource tasks.max=1 topic=NAME file=")+in),
		properties(s.T, s.expand("name=NAME-sink connector.class=FileStreamSink tasks.max=1 topics=NAME file=")+out)}
	check(s.T, os.WriteFile(in, []byte("one\ntwo\nthree\n"), 0o600))
	worker := process.Start(s.T, "the worker", exec.Command(node.Binary(s.T), args...))
	s.expectFile(out, "one", "two", "three")
	check(s.T, worker.Stop(s.T, timeout))

	file, err := os.OpenFile(in, os.O_APPEND|os.O_WRONLY, 0)
	check(s.T, err)
	_, err = file.WriteString("four\n")
	check(s.T, err)
	check(s.T, file.Close())
	process.Start(s.T, "the worker", exec.Command(node.Binary(s.T), args...))
	s.expectFile(out, "one", "two", "three", "four")
	for _, role := range []string{"source", "sink"} {
		if explained := s.millrace("", "connect explain NAME-"+role+" -o json --url http://"+address); strings.Contains(explained, `"findings":[{`) {
			s.Errorf("the %s has a finding: %s", role, explained)
		}
	}
}

// The worker's file has no listeners. In the test's own network, the scraper has another address than the worker, as in another container.
func TestAWorkerIsScrapedFromAnotherContainer(t *testing.T) {
	testrun.NeedsWhole(t)
	node.Binary(t) // the namespaces have no network for a build
	if !apart.Run(t) {
		return
	}
	const scraper = "192.0.2.2"
	_, _, err := process.Run(timeout, "ip", "address", "add", scraper+"/32", "dev", "lo")
	check(t, err)
	settings := workerConverters + "group.id=connect-cluster bootstrap.servers=" + node.Start(t, nil).Addr
	for _, topic := range []string{"config", "offset", "status"} {
		settings += fmt.Sprintf(" %s.storage.topic=connect-%[1]s %[1]s.storage.replication.factor=1", topic)
	}
	process.Start(t, "the worker", exec.Command(node.Binary(t), "connect", "worker", properties(t, settings)))
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(scraper)}}
	client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}}
	status := func(path string) int {
		response, err := client.Get("http://127.0.0.1:8083" + path)
		if err != nil {
			return 0
		}
		response.Body.Close()
		return response.StatusCode
	}
	testrun.Await(t, timeout, "a healthy worker", func() bool { return status("/health") == http.StatusOK })
	for path, want := range map[string]int{"/metrics": http.StatusOK, "/connectors": http.StatusForbidden} {
		if got := status(path); got != want {
			t.Errorf("GET %s gets %d, want %d", path, got, want)
		}
	}
}

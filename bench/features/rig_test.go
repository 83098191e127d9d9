package features

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

const timeout = 10 * time.Minute

type settings map[string]string

func (s settings) with(more settings) settings {
	all := maps.Clone(s)
	maps.Copy(all, more)
	return all
}

// cost is what one process has needed for a job.
type cost struct {
	cpu    time.Duration
	memory int64 // the peak, in bytes
}

// rig is what is not measured: a node with a registry, PostgreSQL, and a store that discards what sinks send.
type rig struct {
	binary, broker, registry, store string
	postgres                        url.URL
	admin                           *kadm.Client
	names                           int
}

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func startRig(b *testing.B) *rig {
	b.Setenv("XDG_CONFIG_HOME", b.TempDir())
	r := &rig{binary: os.Getenv("MILLRACE_BINARY"), broker: process.FreeAddr(b), postgres: connect.StartPostgres(b)}
	if r.binary == "" {
		r.binary = node.Binary(b)
	}
	registry := process.FreeAddr(b)
	r.registry = "http://" + registry
	up := exec.Command(r.binary, "up", "--data-dir", b.TempDir(), "--listen", r.broker, "--registry", registry,
		"--connect", "off", "--rest-proxy", "off", "--console", "off", "--http", "off")
	process.Start(b, "millrace up", up).AwaitOutput(b, node.Ready, timeout)
	client, err := kgo.NewClient(kgo.SeedBrokers(r.broker))
	check(b, err)
	b.Cleanup(client.Close)
	r.admin = kadm.NewClient(client)

	store := httptest.NewServer(http.HandlerFunc(discard))
	b.Cleanup(store.Close)
	r.store = store.URL
	return r
}

// discard answers as an empty bucket of S3 does.
func discard(w http.ResponseWriter, r *http.Request) {
	sum := md5.New()
	io.Copy(sum, r.Body)
	w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sum.Sum(nil)))
	if (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(strings.Trim(r.URL.Path, "/"), "/") {
		w.WriteHeader(http.StatusNotFound)
	} else if r.URL.Query().Has("list-type") {
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	}
}

// newName returns a name for a topic, a table or a connector.
func (r *rig) newName() string {
	r.names++
	return fmt.Sprint("t", r.names)
}

func (r *rig) newTopic(b *testing.B) string {
	topic := r.newName()
	_, err := r.admin.CreateTopic(b.Context(), 1, 1, map[string]*string{"durability": new("cache")}, topic)
	check(b, err)
	return topic
}

func (r *rig) endOffset(b *testing.B, topic string) int {
	ends, _ := r.admin.ListEndOffsets(b.Context(), topic) // the topic may not exist yet
	return int(ends[topic][0].Offset)
}

func (r *rig) committed(b *testing.B, group, topic string) int {
	offsets, _ := r.admin.FetchOffsets(b.Context(), group)
	return int(offsets[topic][0].At)
}

func writeFile(b *testing.B, name string, content []byte) string {
	path := filepath.Join(b.TempDir(), name)
	check(b, os.WriteFile(path, content, 0o644))
	return path
}

// run runs a command to its end, and returns its output.
func run(b *testing.B, command ...string) ([]byte, cost) {
	// The peak memory that Linux reports for a child includes that of its parent, so GNU time is a small parent in between.
	peak := filepath.Join(b.TempDir(), "peak")
	cmd := exec.CommandContext(b.Context(), "time", append([]string{"--format=%M", "--output=" + peak}, command...)...)
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("%q: %v\n%s", command, err, &complaints)
	}
	text, err := os.ReadFile(peak)
	check(b, err)
	kib, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	check(b, err)
	return out, cost{cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), kib << 10}
}

func (r *rig) millrace(b *testing.B, args ...string) ([]byte, cost) {
	return run(b, append(append([]string{r.binary}, args...), "--bootstrap-server", r.broker, "--registry", r.registry)...)
}

func (r *rig) psql(b *testing.B, statement string) string {
	out, _ := run(b, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", r.postgres.String(), "-c", statement)
	return strings.TrimSpace(string(out))
}

// service is a worker or a REST proxy that has just started, and does one job.
type service struct {
	*process.Process
	url    string
	before time.Duration
}

func (r *rig) startService(b *testing.B, properties string, command ...string) *service {
	addr := process.FreeAddr(b)
	file := writeFile(b, "service.properties", fmt.Appendf(nil, "bootstrap.servers=%s\nlisteners=http://%s\n%s", r.broker, addr, properties))
	s := &service{Process: process.Start(b, command[0], exec.Command(r.binary, append(command, file)...)), url: "http://" + addr}
	s.AwaitPort(b, addr, timeout)
	s.before = s.cpuTime(b)
	return s
}

func (s *service) cpuTime(b *testing.B) time.Duration {
	var t unix.Timespec
	check(b, unix.ClockGettime(int32(^s.Pid()<<3|2), &t)) // the clock of clock_getcpuclockid(3)
	return time.Duration(t.Nano())
}

// end returns the cost of the service's job.
func (s *service) end(b *testing.B) cost {
	defer s.Kill()
	return cost{s.cpuTime(b) - s.before, s.PeakMemory()}
}

// call sends a request that has to succeed.
func (s *service) call(b *testing.B, method, path, mediaType string, body []byte) []byte {
	request, err := http.NewRequestWithContext(b.Context(), method, s.url+path, bytes.NewReader(body))
	check(b, err)
	request.Header.Set("Content-Type", cmp.Or(mediaType, "application/json"))
	if method == http.MethodGet {
		request.Header.Set("Accept", request.Header.Get("Content-Type"))
	}
	response, err := http.DefaultClient.Do(request)
	check(b, err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	check(b, err)
	if response.StatusCode >= 300 {
		b.Fatalf("%s %s: %s %s", method, path, response.Status, answer)
	}
	return answer
}

func (r *rig) startConnector(b *testing.B, name string, config settings) *service {
	w := r.startService(b, "key.converter=StringConverter\nvalue.converter=StringConverter\noffset.flush.interval.ms=500\n"+
		"offset.storage.file.filename="+filepath.Join(b.TempDir(), "offsets"), "connect", "worker")
	body, err := json.Marshal(config)
	check(b, err)
	w.call(b, http.MethodPut, "/connectors/"+name+"/config", "", body)
	return w
}

// await polls until a connector's job is done.
func (s *service) await(b *testing.B, connector string, done func() bool) {
	deadline := time.Now().Add(timeout)
	for polls := 1; !done(); polls++ {
		time.Sleep(50 * time.Millisecond)
		if polls%40 != 0 {
			continue
		}
		status := s.call(b, http.MethodGet, "/connectors/"+connector+"/status", "", nil)
		if bytes.Contains(status, []byte("FAILED")) || time.Now().After(deadline) {
			b.Fatalf("%s does not finish: %s", connector, status)
		}
	}
}

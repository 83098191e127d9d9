package production

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

const timeout = 5 * time.Minute

// site is a cluster with its services, which run in a copy of the example directory.
type site struct {
	t         *testing.T
	secrets   *secrets
	dir       string
	binary    string // the installed release, which processes get at their next start
	current   string // the binary of this commit, if it is not node.Binary
	clock     *clock
	clusterID string
	env       []string
	nodes     []*member
	services  []*daemon
	hosts     apart.Hosts // of the nodes, if there is a network

	ctx          context.Context // ends with the test, or at abort
	cancel       context.CancelFunc
	outageBudget atomic.Int64 // a time.Duration
}

// daemon is a process that can be started again.
type daemon struct {
	*process.Process
	site    *site
	host    *apart.Host // nil for the test's own
	name    string
	user    string
	args    []string
	env     []string
	address string // of its HTTPS listener, if it has one
	probe   string // the path that succeeds when it is ready
}

// member is a node.
type member struct {
	*daemon
	id                         int
	clients, peers, controller string
	logDir                     string
}

// newSite prepares the files and addresses, and starts nothing.
func newSite(t *testing.T, binary string, secrets *secrets) *site {
	s := &site{t: t, secrets: secrets, dir: t.TempDir(), binary: binary, clock: newClock(t)}
	s.ctx, s.cancel = context.WithCancel(t.Context())
	t.Cleanup(s.reportRaces)
	require(t, os.CopyFS(s.dir, os.DirFS("../../docs/examples/production")))
	require(t, os.Symlink(secrets.dir, s.path("secrets")))
	s.clusterID = strings.TrimSpace(s.succeed(s.execute("", nil, "storage", "random-uuid")))
	lists := map[string][]string{}
	add := func(name, item string) { lists[name] = append(lists[name], item) }
	for id := 1; id <= 3; id++ {
		m := s.newMember(id)
		s.nodes = append(s.nodes, m)
		add("BROKERS", m.clients)
		add("VOTERS", fmt.Sprintf("%d@%s", id, m.controller))
		add("NODE_URLS", "https://"+m.address)
	}
	for _, kind := range []struct{ user, command, probe string }{
		{"registry", "registry", "/subjects"},
		{"connect", "connect worker", "/connectors"},
		{"rest-proxy", "rest-proxy", "/topics"},
		{"console", "console", "/api/topics?brief=true"},
	} {
		for instance := 1; instance <= 2; instance++ {
			d := &daemon{site: s, name: fmt.Sprint(kind.user, " ", instance), user: kind.user, probe: kind.probe}
			d.address = process.FreeAddr(t)
			d.args = append(strings.Fields(kind.command), s.fileOf(d))
			d.env = []string{"HOST=127.0.0.1", "ADDRESS=" + d.address}
			s.services = append(s.services, d)
			add(strings.ToUpper(kind.user)+"_URLS", "https://"+d.address)
		}
	}
	const backup = "backup run --every 5s --keep 30d --exclude millrace-test-.*"
	s.services = append(s.services, &daemon{site: s, name: "backup", user: "backup", args: clientArgs(backup)})
	for name, dir := range map[string]string{"TIER_DIR": "tier", "BACKUP_URL": "backup", "FILES_DIR": "files"} {
		require(t, os.Mkdir(s.path(dir), 0o700))
		add(name, s.path(dir))
	}
	add("REGISTRY_URL", lists["REGISTRY_URLS"][0])
	add("CONNECT_URL", lists["CONNECT_URLS"][0])
	for name, items := range lists {
		s.env = append(s.env, name+"="+strings.Join(items, ","))
	}
	return s
}

// fileOf returns the properties of a service. A worker gets a copy with its address, because release 0.6.0 resolves no variable there.
func (s *site) fileOf(d *daemon) string {
	file := s.path(d.user + ".properties")
	if d.user != "connect" {
		return file
	}
	own := s.path(d.name + ".properties")
	replaceFile(s.t, own, strings.Replace(string(must(os.ReadFile(file))), "https://:8083", "https://"+d.address, 1)+smallWorker)
	return own
}

// smallWorker has the only settings of the workers that differ from the example.
const smallWorker = `
offset.storage.partitions=2
status.storage.partitions=2
heartbeat.interval.ms=1000
consumer.heartbeat.interval.ms=1000
consumer.session.timeout.ms=10000
`

// smallScale has the only settings of the nodes that differ from the example.
var smallScale = []string{
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0",
	"remote.log.manager.task.interval.ms=2000", "log.retention.check.interval.ms=2000", "offsets.retention.check.interval.ms=5000",
	"transaction.remove.expired.transaction.cleanup.interval.ms=5000", "broker.heartbeat.interval.ms=1000",
	// A jump of the clock stands for days in which groups would have committed, and the backup would have read.
	fmt.Sprint("offsets.retention.minutes=", retention.Minutes()), fmt.Sprint("log.retention.ms=", retention.Milliseconds()),
}

func (s *site) newMember(id int) *member {
	m := &member{id: id}
	m.logDir = s.path(fmt.Sprint("data", id))
	m.daemon = &daemon{site: s, name: fmt.Sprint("node ", id), probe: "/readyz"}
	s.place(m)
	m.args = []string{"server", "server.properties"}
	m.override(smallScale...)
	m.env = []string{
		fmt.Sprint("NODE_ID=", id), fmt.Sprint("RACK=zone-", id%3), "LOG_DIRS=" + m.logDir,
		"CLIENTS_ADDRESS=" + m.clients, "NODES_ADDRESS=" + m.peers, "CONTROLLER_ADDRESS=" + m.controller, "HTTP_ADDRESS=" + m.address,
	}
	return m
}

func (m *member) override(settings ...string) {
	for _, setting := range settings {
		m.args = append(m.args, "--override", setting)
	}
}

func (m *member) format() {
	s, admin := m.site, "SCRAM-SHA-512=[name=admin,password="+password("admin")+"]"
	s.succeed(s.execute("", m.env, "storage", "format", "--cluster-id="+s.clusterID, "--config", "server.properties", "--add-scram", admin))
}

// replaceDisk formats an empty directory. The node must get the users from the others.
func (m *member) replaceDisk() {
	s := m.site
	require(s.t, os.RemoveAll(m.logDir))
	s.succeed(s.execute("", m.env, "storage", "format", "--cluster-id="+s.clusterID, "--config", "server.properties"))
}

func (s *site) startNodes() {
	for _, m := range s.nodes {
		m.format()
		m.start()
	}
	s.awaitInSync()
}

func (s *site) awaitInSync() {
	for _, m := range s.nodes {
		m.await(m.probe)
		m.await("/insync")
	}
}

func (s *site) instances(user string) []*daemon {
	return slices.DeleteFunc(slices.Clone(s.services), func(d *daemon) bool { return d.user != user })
}

// roll runs `cluster roll`, and acts as the nodes' process manager. connection has the flags that find the cluster.
func (s *site) roll(beforeEachStop func(), connection ...string) {
	requests, writer, err := os.Pipe() // has the id of each node to restart, and ends with the command
	require(s.t, err)
	defer requests.Close()
	require(s.t, requests.SetDeadline(time.Now().Add(timeout*time.Duration(len(s.nodes)))))
	args := slices.Concat([]string{"cluster", "roll", "--since", "now", "--timeout", timeout.String()}, connection)
	cmd := s.command(s.ctx, s.binary, credentials("admin"), append(args, "--", "sh", "-c", "echo {id} >&3"))
	cmd.ExtraFiles = []*os.File{writer}
	roll := process.Start(s.t, "cluster roll", cmd)
	writer.Close()
	restarted := 0
	for ids := bufio.NewScanner(requests); ids.Scan(); restarted++ {
		m := s.nodes[must(strconv.Atoi(ids.Text()))-1]
		beforeEachStop()
		m.stop()
		m.start()
	}
	if err := roll.Await(s.t, timeout); err != nil || restarted != len(s.nodes) {
		s.t.Fatalf("the roll restarted %d nodes, and ended with %v:\n%s", restarted, err, roll.Output())
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

// command passes on almost nothing of the test's environment, which could name another cluster.
func (s *site) command(ctx context.Context, binary string, env, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Dir = s.dir
	cmd.Env = slices.Concat([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "GOMEMLIMIT=1GiB"}, s.env, env)
	cmd.Env = append(cmd.Env, "SEED="+os.Getenv("SEED"), "GORACE=atexit_sleep_ms=0 log_path="+s.path("race"))
	if args[0] != "server" {
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1") // a dozen mostly idle processes would spend much of their time waking threads
	}
	if s.clock != nil {
		cmd.Env = append(cmd.Env, "REHEARSAL_CLOCK="+s.clock.file.Name())
	}
	return cmd
}

// reportRaces also covers processes that were killed, and commands whose failure was expected.
func (s *site) reportRaces() {
	for _, file := range must(filepath.Glob(s.path("race.*"))) {
		s.t.Errorf("a process has a data race:\n%s", must(os.ReadFile(file)))
	}
}

func (s *site) currentBinary() string {
	if s.current == "" {
		return node.Binary(s.t)
	}
	return s.current
}

// execute runs the installed binary to its end, and returns its stdout. The error has all output.
func (s *site) execute(input string, env []string, args ...string) (string, error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	var stdout, stderr strings.Builder
	cmd := s.command(ctx, s.binary, env, args)
	cmd.Env = append(cmd.Env, "GOGC=off") // collections are a large part of the cost of a short command
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &stdout, &stderr
	err := cmd.Run()
	s.stopIfAborted()
	if err != nil {
		err = fmt.Errorf("millrace %s: %w\n%s%s", strings.Join(args, " "), err, &stdout, &stderr)
		if ctx.Err() != nil {
			s.t.Fatalf("no result after %v: %v", timeout, err)
		}
	}
	return stdout.String(), err
}

func (s *site) succeed(output string, err error) string {
	s.t.Helper()
	require(s.t, err)
	return output
}

func credentials(user string) []string {
	return []string{"KAFKA_USER=" + user, "KAFKA_PASSWORD=" + password(user)}
}

func (s *site) brokers() (addresses []string) {
	for _, m := range s.nodes {
		addresses = append(addresses, m.clients)
	}
	return addresses
}

// clientProperties is for clients that run outside the site's directory and environment.
func (s *site) clientProperties(user string) map[string]string {
	return map[string]string{
		"bootstrap.servers": strings.Join(s.brokers(), ","), "security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.jaas.config": jaas(user), "ssl.truststore.type": "PEM", "ssl.truststore.location": s.path("secrets/ca.pem"),
	}
}

// clientArgs splits a command line at its spaces, and appends more arguments unchanged.
func clientArgs(line string, more ...string) []string {
	return slices.Concat(strings.Fields(line), more, []string{"--command-config", "client.properties"})
}

// try runs a client command as a user.
func (s *site) try(user, line string, more ...string) (string, error) {
	s.t.Helper()
	return s.execute("", credentials(user), clientArgs(line, more...)...)
}

// run is try for a command that must succeed.
func (s *site) run(user, line string, more ...string) string {
	s.t.Helper()
	return s.succeed(s.try(user, line, more...))
}

// pipe is run with standard input.
func (s *site) pipe(input, user, line string, more ...string) {
	s.t.Helper()
	s.succeed(s.execute(input, credentials(user), clientArgs(line, more...)...))
}

// addUsers returns when every broker accepts the users.
func (s *site) addUsers(users ...string) {
	for _, user := range users {
		s.pipe(password(user), "admin", "user add --password-stdin", user)
	}
	for _, m := range s.nodes {
		s.retry(users[len(users)-1], "topic list -b", m.clients)
	}
}

// addCheapUsers is addUsers with the fewest SCRAM iterations, for all but the last user. With those of `user add`, logins take a third of
// a calendar's CPU.
func (s *site) addCheapUsers(users ...string) {
	last := len(users) - 1
	var cheap []kadm.UpsertSCRAM
	for _, user := range users[:last] {
		cheap = append(cheap, kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password(user)})
	}
	admin := kadm.NewClient(s.connect("admin"))
	defer admin.Close()
	require(s.t, must(admin.AlterUserSCRAMs(s.t.Context(), nil, cheap)).Error())
	s.addUsers(users[last])
}

// retry repeats a client command until it succeeds.
func (s *site) retry(user, line string, more ...string) {
	s.t.Helper()
	s.await(line+" succeeds", func() error {
		_, err := s.try(user, line, more...)
		return err
	})
}

// await polls slowly, because most conditions start a process or log in.
func (s *site) await(what string, holds func() error) {
	s.t.Helper()
	start, slow := time.Now(), time.After(30*time.Second)
	for err := holds(); err != nil; err = holds() {
		s.stopIfAborted()
		if time.Since(start) > timeout {
			s.t.Fatalf("waited in vain until %s: %v", what, err)
		}
		select {
		case <-slow:
			s.t.Logf("still waiting until %s: %v", what, err)
		case <-time.After(min(200*time.Millisecond+time.Since(start)/4, 3*time.Second)):
		}
	}
}

func (d *daemon) start() { d.startBinary(d.site.binary) }

func (d *daemon) startBinary(binary string) {
	if d.Process != nil && d.Crashed() {
		d.site.t.Fatalf("%s had crashed before its restart:\n%s", d.name, d.Output())
	}
	cmd := d.site.command(context.Background(), binary, append(credentials(d.user), d.env...), d.args)
	start := func() { d.Process = process.Start(d.site.t, d.name, cmd) }
	if d.host == nil {
		start()
	} else {
		d.host.Do(start)
	}
}

func (d *daemon) stop() {
	d.site.t.Helper()
	if err := d.Stop(d.site.t, timeout); err != nil {
		d.site.t.Fatalf("%s ended with %v:\n%s", d.name, err, d.Output())
	}
}

func (d *daemon) requireRunning() {
	if d.Exited() {
		d.site.t.Fatalf("%s has exited:\n%s", d.name, d.Output())
	}
}

// await waits until a path succeeds.
func (d *daemon) await(path string) {
	if d.address == "" {
		return
	}
	d.site.await(d.name+" answers "+path, func() error {
		d.requireRunning()
		_, err := d.request("admin", path, "", http.StatusOK)
		return err
	})
}

// request sends a GET, or with a body a POST, on a new connection. It fails unless the response has the wanted status.
// A service whose login at the brokers has timed out has done nothing, and asks for another attempt.
func (d *daemon) request(user, path, body string, want int) (text string, err error) {
	d.site.await(d.name+" verifies the credentials", func() error {
		if text, err = d.requestOnce(user, path, body, want); strings.Contains(text, "credentials cannot be verified") {
			return err
		}
		return nil
	})
	return text, err
}

func (d *daemon) requestOnce(user, path, body string, want int) (string, error) {
	request := must(http.NewRequestWithContext(d.site.ctx, http.MethodGet, "https://"+d.address+path, strings.NewReader(body)))
	if body != "" {
		request.Method = http.MethodPost
		request.Header.Set("Content-Type", "application/json")
		if d.user == "rest-proxy" {
			request.Header.Set("Content-Type", "application/vnd.kafka.json.v2+json")
		}
	}
	if user != "" {
		request.SetBasicAuth(user, password(user))
	}
	transport := &http.Transport{TLSClientConfig: d.site.secrets.clientTLS(), DisableKeepAlives: true}
	client := http.Client{Timeout: timeout, Transport: transport}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode != want {
		err = fmt.Errorf("%s answers %s of %q with %s, not %d: %s", d.name, path, user, response.Status, want, text)
	}
	return string(text), err
}

package cli_test

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// role says how a long-running command must end.
type role int

const (
	// A service exits with 0 after Ctrl-C and SIGTERM. Without a terminal, it ignores SIGHUP.
	asService role = iota
	// A client exits with 128 plus the number of the signal.
	asClient
	// A member is a client that also leaves its group, and has committed exactly the records that it has written.
	asMember
	asShareMember
	// A benchmark is a client that leaves its group. It writes no records.
	asBenchmark
)

// longRunning is a command that runs until it is ended. In its line, $B is the cluster's address, $DIR a directory with the files of
// endingFiles, and $NAME the name of a group, and of a topic with the records old0 to old4.
type longRunning struct {
	role role
	line string
	// ready is a part of what it prints when it runs. A silent command has none: it runs when the topic $NAME-copy has a record.
	ready string
}

var longRunningCommands = []longRunning{
	{asService, "up --listen 127.0.0.1:0 --http off --registry off --rest-proxy off --connect off --console off --data-dir $DIR/up", "Ctrl-C stops"},
	{asService, "server $DIR/node.properties", "serving"},
	{asService, "kafka-server-start $DIR/node.properties", "serving"},
	{asService, "registry $DIR/registry.properties", "answers on"},
	{asService, "rest-proxy $DIR/proxy.properties", "answers on"},
	{asService, "console --listen 127.0.0.1:0 -b $B", "answers on"},
	{asService, "connect worker $DIR/worker.properties", "The worker runs"},
	{asService, "connect-standalone $DIR/worker.properties", "The worker runs"},
	{asService, "connect-distributed $DIR/workers.properties", "The worker runs"},
	{asService, "mirror run $DIR/mm2.properties", "flow"},
	{asService, "connect-mirror-maker $DIR/mm2.properties", "flow"},
	{asService, "kafka-mirror-maker --consumer.config $DIR/from.properties --producer.config $DIR/to.properties --include $NAME", ""},
	{asService, "backup run $DIR/backup --topics $NAME -b $B", "Point "},
	{asService, "backup serve $DIR/backup --listen 127.0.0.1:0", "Serving "},
	{asService, "apply --watch -f $DIR/topic.yaml -b $B", "$NAME-applied"},
	{asService, "cluster test --duration 0 --rate 10 -b $B", "The load is running"},

	{asClient, "consume $NAME --follow -b $B", "old4"},
	{asClient, "sql --follow $QUERY -b $B", "old4"},
	{asClient, "produce $NAME-copy -b $B", ""},
	{asClient, "kafka-console-producer --topic $NAME-copy --bootstrap-server $B", ""},
	{asClient, "kafka-console-consumer --topic $NAME --from-beginning --bootstrap-server $B", "old4"},
	{asClient, "kafka-producer-perf-test --topic $NAME-copy --num-records 100000 --record-size 1 --throughput 10 --reporting-interval 100 " +
		"--bootstrap-server $B", "records sent"},

	{asMember, "consume $NAME --follow --group $NAME -b $B", "old4"},
	{asMember, "kafka-console-consumer --topic $NAME --group $NAME --from-beginning --bootstrap-server $B", "old4"},
	{asShareMember, "consume $NAME --follow --share $NAME -b $B", "old4"},
	{asShareMember, "kafka-console-share-consumer --topic $NAME --group $NAME --bootstrap-server $B", "old4"},
	{asBenchmark, "kafka-consumer-perf-test " + benchmarkOptions, "\n20"}, // a line of progress begins with the year
	{asBenchmark, "kafka-share-consumer-perf-test " + benchmarkOptions, "\n20"},
}

const benchmarkOptions = "--topic $NAME --group $NAME --num-records 100000 --timeout 120000 --show-detailed-stats --reporting-interval 1 " +
	"--bootstrap-server $B"

// endingFiles are the files in $DIR. $OTHER is the address of a second cluster.
var endingFiles = map[string]string{
	"node.properties": "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\n" +
		"controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@127.0.0.1:9093\nlog.dirs=$DIR/node",
	"registry.properties": "listeners=http://127.0.0.1:0\nhost.name=127.0.0.1\nkafkastore.bootstrap.servers=$B\n" +
		"kafkastore.topic=$NAME-schemas\nschema.registry.group.id=$NAME",
	"proxy.properties":  "listeners=http://127.0.0.1:0\nbootstrap.servers=$B",
	"worker.properties": workerProperties + "offset.storage.file.filename=$DIR/offsets",
	"workers.properties": workerProperties + "group.id=$NAME\nconfig.storage.topic=$NAME-c\noffset.storage.topic=$NAME-o\n" +
		"status.storage.topic=$NAME-s\noffset.storage.partitions=1\nstatus.storage.partitions=1\n" + singleReplicas,
	"mm2.properties": "clusters=a,b\na.bootstrap.servers=$B\nb.bootstrap.servers=$OTHER\na->b.enabled=true\na->b.topics=$NAME\n" +
		"replication.factor=1\ncheckpoints.topic.replication.factor=1\nheartbeats.topic.replication.factor=1\n" +
		"offset-syncs.topic.replication.factor=1\n" + singleReplicas,
	"from.properties": "bootstrap.servers=$OTHER\ngroup.id=$NAME\nauto.offset.reset=earliest",
	"to.properties":   "bootstrap.servers=$B",
	"topic.yaml":      "{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: $NAME-applied}}",
}

const (
	workerProperties = "listeners=http://127.0.0.1:0\nbootstrap.servers=$B\nkey.converter=StringConverter\nvalue.converter=StringConverter\n"
	singleReplicas   = "config.storage.replication.factor=1\noffset.storage.replication.factor=1\nstatus.storage.replication.factor=1"
)

// name returns the words of the command without its arguments.
func (c longRunning) name() string {
	cmd, _, _ := cli.Root().Find(strings.Fields(c.line))
	return strings.TrimPrefix(cmd.CommandPath(), "millrace ")
}

func TestNoLongRunningCommandIsLeftOut(t *testing.T) {
	tried := []string{"man", "container configure", "container launch"} // launch starts the node of `server`, and the others end at once
	for _, c := range longRunningCommands {
		tried = append(tried, c.name())
	}
	for name, c := range leaves(cli.Root()) {
		if (slices.Contains(serving, name) || c.Flag("follow") != nil || c.Flag("watch") != nil) && !slices.Contains(tried, name) {
			t.Errorf("%s needs a row in longRunningCommands", name)
		}
	}
}

// TestEndings tries each command with Ctrl-C, SIGTERM, SIGHUP and a closed pipe. Unless tables run whole, it only closes the pipe of
// a group's members.
func TestEndings(t *testing.T) {
	if line := os.Getenv(childLine); line != "" {
		// A parallel test may have run a service in the parent just before this child started, which then inherits an ignored SIGHUP.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
		os.Exit(cli.Main(strings.Split(line, "\t"), os.Stdin, os.Stdout, os.Stderr))
	}
	t.Parallel()
	options := []kafkatest.Option{kafkatest.Property("group.initial.rebalance.delay.ms", "0"),
		kafkatest.Property("group.share.min.heartbeat.interval.ms", "100"), kafkatest.Property("group.share.heartbeat.interval.ms", "100")}
	main, other := kafkatest.Start(t, options...), kafkatest.Start(t, options...)
	for i, c := range longRunningCommands {
		for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE} {
			silent := c.ready == "" && signal == syscall.SIGPIPE // it never notices a closed pipe
			if silent || !testrun.Whole() && (c.role != asMember || signal != syscall.SIGPIPE) {
				continue
			}
			name := fmt.Sprintf("t%d_%d", i, signal)
			t.Run(c.name()+"/"+signal.String(), func(sub *testing.T) {
				e := &ending{shell: &shell{sub, main}, other: &shell{sub, other}, longRunning: c, name: name, child: inNewSession(t, "")}
				e.prepare()
				e.runUntil(signal)
			})
		}
	}
}

// ending is one run of a long-running command, in a child process without a terminal.
type ending struct {
	*shell
	longRunning
	other *shell
	name  string
	child *exec.Cmd
}

const oldRecords, newRecords = "old0\nold1\nold2\nold3\nold4\n", "new0\nnew1\nnew2\nnew3\nnew4\n"

// prepare creates what the command needs, and fills in its line.
func (e *ending) prepare() {
	dir := e.t.TempDir()
	places := strings.NewReplacer("$B", e.cluster.Addrs()[0], "$OTHER", e.other.cluster.Addrs()[0], "$DIR", dir, "$NAME", e.name,
		"$QUERY", "select * from "+e.name, " ", "\t")
	for file, text := range endingFiles {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(strings.ReplaceAll(places.Replace(text), "\t", " ")), 0o600); err != nil {
			e.t.Fatal(err)
		}
	}
	e.run("", "topic", "create", e.name, e.name+"-copy")
	e.run(oldRecords, "produce", e.name)
	switch name := e.longRunning.name(); {
	case name == "server" || name == "kafka-server-start":
		if code, _, said := command(e.t, "storage", "format", "-c", filepath.Join(dir, "node.properties")); code != 0 {
			e.t.Fatal(said)
		}
	case name == "backup serve":
		e.run("", "backup", "run", filepath.Join(dir, "backup"), "--once", "--topics", e.name)
	case name == "kafka-mirror-maker":
		e.other.run("", "topic", "create", e.name+"-copy")
		e.other.run(oldRecords, "produce", e.name+"-copy")
		e.line += "-copy"
	case strings.Contains(e.line, "share"):
		e.tells(0, "group reset "+e.name+" "+e.name+" --share --to 0 --execute", "Reset")
	}
	e.ready = strings.ReplaceAll(e.ready, "$NAME", e.name)
	e.child.Env = append(e.child.Env, childLine+"=millrace\t"+places.Replace(e.line), "XDG_CONFIG_HOME="+dir)
}

// runUntil starts the command, ends it when it runs, and checks how it has ended.
func (e *ending) runUntil(signal syscall.Signal) {
	t := e.t
	pipe, stdout, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	stdin, err := e.child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	io.WriteString(stdin, oldRecords)
	printed, ended := commandtest.NewOutput(), make(chan error, 1)
	go io.Copy(printed, pipe)
	closedAtStart := signal == syscall.SIGPIPE && e.role == asService // a service prints little once it runs
	if closedAtStart {
		pipe.Close()
	}
	e.child.Stdout, e.child.Stderr = stdout, stdout
	err = e.child.Start()
	stdout.Close()
	if err != nil {
		t.Fatal(err)
	}
	defer e.child.Process.Kill()
	go func() { ended <- e.child.Wait() }()
	switch {
	case closedAtStart:
	case e.role == asBenchmark:
		e.feedUntil("a line of progress", func() bool { return strings.Contains(printed.String(), e.ready) })
	case e.ready != "":
		printed.Await(t, e.ready, ended)
	default:
		testrun.Await(t, time.Minute, "a record", func() bool { return e.run("", "consume", e.name+"-copy") != "" })
	}

	want := e.end(signal, pipe)
	if e.role == asBenchmark {
		e.feedUntil("the end", func() bool { return len(ended) > 0 })
	}
	select {
	case <-ended:
	case <-time.After(time.Minute):
		testrun.TimedOut(t, "the command has not ended:\n%s", printed)
	}
	if got := e.child.ProcessState.String(); got != want {
		t.Errorf("it ended with %q, want %q:\n%s", got, want, printed)
	}
	if strings.HasPrefix(e.line, "cluster test") {
		if _, topics, _ := e.try("", "topic", "list"); strings.Contains(topics, "millrace-test-") {
			t.Errorf("it has not deleted its topics:\n%s", topics)
		}
	}
	if e.role >= asMember {
		e.checkGroup(signal)
	}
}

// feedUntil keeps producing, because a benchmark prints only when a record arrives after its reporting interval.
func (e *ending) feedUntil(what string, done func() bool) {
	testrun.Await(e.t, time.Minute, what, func() bool {
		e.run(newRecords, "produce", e.name)
		return done()
	})
}

// end sends a signal or closes the pipe, and returns how the process must end.
func (e *ending) end(signal syscall.Signal, pipe *os.File) (state string) {
	switch {
	case signal == syscall.SIGPIPE:
		pipe.Close()
		e.run(newRecords, "produce", e.name)
		return "signal: broken pipe"
	case e.role != asService:
		state = fmt.Sprint("exit status ", 128+int(signal))
	case signal == syscall.SIGHUP:
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", e.child.Process.Pid))
		ignored, _ := strconv.ParseUint(string(regexp.MustCompile(`SigIgn:\s*(\w+)`).FindSubmatch(status)[1]), 16, 64)
		if ignored&(1<<(syscall.SIGHUP-1)) == 0 {
			e.t.Error("it does not ignore SIGHUP")
		}
		e.child.Process.Signal(signal)
		return e.end(syscall.SIGTERM, pipe)
	default:
		state = "exit status 0"
	}
	if err := e.child.Process.Signal(signal); err != nil {
		e.t.Fatal(err)
	}
	return state
}

// checkGroup checks that the member has left, and that the next one gets exactly the records that were not written.
func (e *ending) checkGroup(signal syscall.Signal) {
	if members := e.run("", "group", "members", e.name, "-o", "json"); members != "" {
		e.t.Errorf("the group still has the member %s", members)
	}
	if e.role == asBenchmark {
		return
	}
	if signal != syscall.SIGPIPE {
		e.run(newRecords, "produce", e.name)
	}
	flag := map[role]string{asMember: "--group", asShareMember: "--share"}[e.role]
	next := strings.Fields(e.run("", "consume", e.name, flag, e.name))
	slices.Sort(next) // a share group delivers released records in any order
	if !slices.Equal(next, strings.Fields(newRecords)) {
		e.t.Errorf("the next member gets %v", next)
	}
}

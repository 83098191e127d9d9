//go:build unix

package up

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestMain lets the test binary be two other programs: a JVM, in which our own worker reads the file, and `millrace up`.
func TestMain(m *testing.M) {
	switch {
	case len(os.Args) == 3 && os.Args[1] == "be-java":
		os.Args = os.Args[1:]
		worker.Main()
		fmt.Println("stopped in order")
	case len(os.Args) > 1 && os.Args[1] == "be-up":
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		cmd := Command()
		cmd.SetArgs(os.Args[2:])
		cmd.ExecuteContext(ctx)
	default:
		os.Exit(m.Run())
	}
}

// kafkaHome returns a directory that serves as Kafka's, as JAVA_HOME and for plugins. Its java notes its pid and arguments, and runs a script.
func kafkaHome(t *testing.T, script string) string {
	home := t.TempDir()
	for name, text := range map[string]string{
		"libs/connect-runtime-4.3.1.jar": "",
		"bin/java":                       "#!/bin/sh\necho $$ \"$@\" >\"$JAVA_HOME/started\"\nfor file; do :; done\n" + script + "\n",
	} {
		os.MkdirAll(filepath.Dir(filepath.Join(home, name)), 0o700)
		if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("JAVA_HOME", home)
	return home
}

func upFlags(dir string, more ...string) []string {
	return append([]string{"--data-dir", dir, "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--rest-proxy", "off",
		"--connect", "127.0.0.1:0", "--console", "127.0.0.1:0"}, more...)
}

// startUp starts `up` as a process.
func startUp(t *testing.T, flags []string) (*os.Process, *commandtest.Output, chan error) {
	cmd, out, ended := exec.Command(os.Args[0], append([]string{"be-up"}, flags...)...), commandtest.NewOutput(), make(chan error, 1)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { ended <- cmd.Wait(); close(ended) }()
	t.Cleanup(func() { cmd.Process.Signal(syscall.SIGTERM); <-ended })
	return cmd.Process, out, ended
}

func textOf(path ...string) string {
	b, _ := os.ReadFile(filepath.Join(path...))
	return string(b)
}

func TestJavasWorkerLivesAndEndsWithUp(t *testing.T) {
	home, dir := kafkaHome(t, `exec "`+os.Args[0]+`" be-java "$file"`), t.TempDir()
	t.Setenv("KAFKA_HEAP_OPTS", "-Xmx99m")
	address := testrun.Address(t)
	flags := upFlags(dir, "--plugins", home, "--kafka-home", home, "--connect-java", address)
	up, out, ended := startUp(t, flags)
	const ready = "Java's worker is ready on http://"
	out.Await(t, ready+address, ended)
	started := textOf(home, "started")
	if !strings.Contains(started, " -Xmx99m ") || !strings.Contains(started, " -cp "+home+"/libs/* ") {
		t.Errorf("Java was started as %s", started)
	}
	for _, want := range []string{"plugin.path=" + home + "\n", "group.id=connect-cluster-java\n", "=connect-java-offsets\n"} {
		if file := textOf(dir, "connect-java.properties"); !strings.Contains(file, want) {
			t.Errorf("the worker's file lacks %q:\n%s", want, file)
		}
	}
	console := regexp.MustCompile(`Console +(\S+)`).FindStringSubmatch(out.String())[1]
	if got := commandtest.Get(t, console+"/api/connect/connect-java/connectors"); !strings.Contains(got, `"connectors":[]`) {
		t.Errorf("the console answers %s", got)
	}

	pid, _ := strconv.Atoi(strings.Fields(started)[0])
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, "a new worker", func() bool { return strings.Count(out.String(), ready) == 2 })
	up.Signal(syscall.SIGTERM)
	if err := <-ended; err != nil || strings.Count(textOf(dir, "connect-java.log"), "stopped in order") != 2 {
		t.Errorf("up ended with %v before its worker:\n%s", err, textOf(dir, "connect-java.log"))
	}

	up, out, ended = startUp(t, upFlags(dir))
	out.Await(t, "Java's connectors do not run without --plugins", ended)
	up.Signal(syscall.SIGTERM)
	<-ended

	if runtime.GOOS != "linux" {
		return
	}
	up, out, ended = startUp(t, flags)
	out.Await(t, ready, ended)
	up.Kill()
	testrun.Await(t, time.Minute, "the end of the worker of a killed up", func() bool {
		answer, err := http.Get("http://" + address + "/health")
		if err == nil {
			answer.Body.Close()
		}
		return err != nil
	})
}

func TestUpNamesAJavaThatDoesNotStart(t *testing.T) {
	home, dir := kafkaHome(t, "echo too old; exit 3"), t.TempDir()
	_, out, ended := startUp(t, upFlags(dir, "--plugins", home, "--kafka-home", home, "--connect-java", testrun.Address(t), "--nodes", "3"))
	out.Await(t, "exit status 3", ended)
	if text := out.String(); !strings.Contains(text, "Java Connect worker failed to start") || textOf(dir, "connect-java.log") != "too old\n" ||
		!strings.Contains(textOf(dir, "connect-java.properties"), "offset.storage.replication.factor=3") {
		t.Errorf("up printed:\n%s", text)
	}
}

func TestUpDoesNotTakeItsOwnWorkerForJavas(t *testing.T) {
	home, address := kafkaHome(t, "exec sleep 60"), testrun.Address(t)
	_, out, ended := startUp(t, upFlags(t.TempDir(), "--plugins", home, "--kafka-home", home, "--connect-java", address, "--connect", address))
	out.Await(t, "cannot listen on "+address+" for Java's worker", ended)
}

func TestUpRefusesFlagsForJava(t *testing.T) {
	home, secure := kafkaHome(t, ""), t.TempDir()
	if _, err := openSafe(secure, command.DefaultListen, "", ""); err != nil {
		t.Fatal(err)
	}
	both := "--plugins " + home + " --kafka-home " + home
	for flags, want := range map[string]string{
		"--plugins " + home:                   "needs --kafka-home",
		"--kafka-home " + home:                "only with --plugins",
		"--connect-java 127.0.0.1:0":          "only with --plugins",
		both + " --secure":                    "does not work with --secure",
		both + " --data-dir " + secure:        "does not work with --secure",
		both + " --connect-files none":        "does not work with --connect-files",
		both + "/bin":                         "has no connect-runtime",
		both + " --plugins " + home + "/none": "no such file",
		both + " --connect-java 0.0.0.0:0":    "loopback only",
		both + " --connect-java :0 --nodes 3": "--connect-java",
	} {
		dir := t.TempDir()
		cmd := Command()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs(upFlags(dir, strings.Fields(flags)...))
		err := cmd.ExecuteContext(t.Context())
		if left, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), want) || len(left) > 0 {
			t.Errorf("%s: %v, with %d files; want %q", flags, err, len(left), want)
		}
	}
}

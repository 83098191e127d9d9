//go:build unix

package up

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	defaultJava = "127.0.0.1:8084"
	javaName    = "connect-java" // of its cluster in the console; its files and topics begin with it
	javaGrace   = 20 * time.Second
)

// javaOptions are the flags for a worker of Apache Kafka.
type javaOptions struct {
	plugins      []string
	home, listen string
}

func (o *javaOptions) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringSliceVar(&o.plugins, "plugins", nil, "the `DIRECTORIES` with Java connector plugins, as in plugin.path; an Apache Kafka worker runs them")
	f.StringVar(&o.home, "kafka-home", "", "the `DIRECTORY` of Apache Kafka, whose libs/ has the worker for --plugins")
	f.StringVar(&o.listen, "connect-java", defaultJava, "where the worker for --plugins listens, as HOST:PORT on loopback")
}

// javaWorker is a Connect worker of Apache Kafka in a child process, with a group and topics of its own.
type javaWorker struct {
	program, libs string
	plugins       []string
	address       string
	file, output  string // its properties and its log

	stop context.CancelFunc // nil until it has started
	done chan struct{}
}

// findJava checks the flags before anything starts. It returns nil without --plugins.
func (o upOptions) findJava(cmd *cobra.Command, notes io.Writer, dir string) (*javaWorker, error) {
	j := &javaWorker{file: filepath.Join(dir, javaName+".properties"), output: filepath.Join(dir, javaName+".log")}
	switch {
	case len(o.java.plugins) == 0 && (o.java.home != "" || cmd.Flags().Changed("connect-java")):
		return nil, command.Usagef("--kafka-home and --connect-java act only with --plugins DIR")
	case len(o.java.plugins) == 0:
		if _, err := os.Stat(j.file); err == nil {
			fmt.Fprintf(notes, "millrace: Java's connectors do not run without --plugins; remove %s to end this note\n", j.file)
		}
		return nil, nil
	case o.java.home == "":
		return nil, command.Usagef("--plugins needs --kafka-home DIR, an unpacked Apache Kafka, whose worker runs them")
	case o.secureIn(cmd, dir):
		return nil, command.Usagef("--plugins does not work with --secure or a data directory that remembers it: Java's worker would have no login")
	case len(o.files) > 0:
		return nil, command.Usagef("--plugins does not work with --connect-files: Java's connectors open every file that the process may")
	}
	var err error
	if j.libs, err = filepath.Abs(filepath.Join(o.java.home, "libs")); err != nil {
		return nil, err
	}
	if jars, _ := fs.Glob(os.DirFS(j.libs), "connect-runtime-*.jar"); len(jars) == 0 {
		return nil, fmt.Errorf("--kafka-home: %s has no connect-runtime-*.jar; name the directory that has Kafka's bin/ and libs/", j.libs)
	}
	for _, directory := range o.java.plugins {
		if directory, err = filepath.Abs(directory); err == nil {
			_, err = os.ReadDir(directory)
		}
		if err != nil {
			return nil, fmt.Errorf("--plugins: %w", err)
		}
		j.plugins = append(j.plugins, directory)
	}
	if j.program = "java"; os.Getenv("JAVA_HOME") != "" {
		j.program = filepath.Join(os.Getenv("JAVA_HOME"), "bin", "java")
	}
	if j.program, err = exec.LookPath(j.program); err != nil {
		return nil, fmt.Errorf("--plugins needs Java, in JAVA_HOME or else in PATH: %w", err)
	}
	j.address, err = freeOnLoopback(o.java.listen)
	return j, err
}

// freeOnLoopback returns the address that the worker can listen on. Its REST API has no login, so other machines must not reach it.
func freeOnLoopback(address string) (string, error) {
	if err := command.CheckHostPort("--connect-java", address); err != nil {
		return "", err
	}
	if host, _, _ := net.SplitHostPort(address); host != "localhost" && !net.ParseIP(host).IsLoopback() {
		return "", command.Usagef("--connect-java is %s; Java's worker has no login, so it listens on loopback only", address)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return "", fmt.Errorf("cannot listen on %s for Java's worker: %w; --connect-java HOST:PORT takes another address", address, err)
	}
	defer l.Close()
	return l.Addr().String(), nil
}

func (j *javaWorker) URL() string { return "http://" + j.address }

// properties are those of the other worker, so that a connector that moves there writes the same bytes.
func (j *javaWorker) properties(brokers []string) (p config.Properties) {
	all := upWorkerOn(brokers)
	all["group.id"] += "-java"
	for _, key := range []string{"config.storage.topic", "offset.storage.topic", "status.storage.topic"} {
		all[key] = javaName + strings.TrimPrefix(all[key], "connect")
	}
	all["listeners"], all["plugin.path"] = j.URL(), strings.Join(j.plugins, ",")
	for _, key := range command.SortedKeys(all) {
		p.Set(key, all[key])
	}
	return p
}

// start runs the worker until Close. It returns at once, since a JVM takes seconds, and prints a line when the worker answers.
func (j *javaWorker) start(brokers []string, out io.Writer, log command.Logger) {
	if j == nil {
		return
	}
	var ctx context.Context
	ctx, j.stop = context.WithCancel(context.Background())
	j.done = make(chan struct{})
	go func() {
		defer close(j.done)
		runtime.LockOSThread() // Linux kills the child when the thread that started it ends
		defer runtime.UnlockOSThread()
		if err := j.supervise(ctx, brokers, out, log); err != nil {
			// Verdict: harmless.
			log.Error("the Java Connect worker failed to start, so its connectors are not running", "err", err, "log", j.output)
		}
	}()
}

// supervise starts the worker again when it ends. A worker that has never answered would only fail in the same way.
func (j *javaWorker) supervise(ctx context.Context, brokers []string, out io.Writer, log command.Logger) error {
	var text bytes.Buffer
	j.properties(brokers).WriteTo(&text)
	if err := os.WriteFile(j.file, text.Bytes(), 0o600); err != nil {
		return err
	}
	output, err := os.OpenFile(j.output, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	for responded, backoff := false, retry.Between(time.Second, time.Minute); ; {
		err := j.run(ctx, output, func() {
			responded = true
			backoff.Reset()
			fmt.Fprintf(out, "Java's worker is ready on %s.\n", j.URL())
		})
		if ctx.Err() != nil {
			return nil
		}
		if !responded {
			return err
		}
		// Verdict: harmless.
		log.Error("the Java Connect worker has exited; restarting it", "err", err, "log", j.output)
		if backoff.Wait(ctx) != nil {
			return nil
		}
	}
}

// run returns when the process has ended. It takes the JVM's options from the variables that Kafka's scripts read.
func (j *javaWorker) run(ctx context.Context, output *os.File, ready func()) error {
	if _, err := freeOnLoopback(j.address); err != nil { // or the answer of another worker would count as that of this one
		return err
	}
	options := strings.Fields(cmp.Or(os.Getenv("KAFKA_HEAP_OPTS"), "-Xmx2G") + " " +
		cmp.Or(os.Getenv("KAFKA_LOG4J_OPTS"), "-Dlog4j2.level=WARN") + " " + os.Getenv("KAFKA_OPTS"))
	child := exec.CommandContext(ctx, j.program,
		append(options, "-cp", filepath.Join(j.libs, "*"), "org.apache.kafka.connect.cli.ConnectDistributed", j.file)...)
	child.Stdout, child.Stderr, child.SysProcAttr = output, output, childAttributes()
	child.Cancel, child.WaitDelay = func() error { return child.Process.Signal(syscall.SIGTERM) }, javaGrace
	if err := child.Start(); err != nil {
		return err
	}
	pollCtx, stop := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		if j.await(pollCtx) {
			ready()
		}
	})
	err := child.Wait()
	stop()
	polling.Wait()
	return cmp.Or(err, errors.New("exit status 0"))
}

// await reports whether the worker has answered before ctx ended.
func (j *javaWorker) await(ctx context.Context) bool {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for retry.Sleep(ctx, 100*time.Millisecond) == nil {
		r, err := http.NewRequestWithContext(ctx, "GET", j.URL()+"/connectors", nil)
		if err != nil {
			return false
		}
		if response, err := client.Do(r); err == nil {
			if response.Body.Close(); response.StatusCode == http.StatusOK {
				return true
			}
		}
	}
	return false
}

// Close lets the worker store its offsets, and kills it after javaGrace. The nodes must still run.
func (j *javaWorker) Close() {
	if j != nil && j.stop != nil {
		j.stop()
		<-j.done
	}
}

package node_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Kafka's scripts start a node in the background and stop it. The binary is a copy, as kafka-server-stop stops every node of its binary.
func TestStartInTheBackgroundAndStop(t *testing.T) {
	n := node.Format(t, nil)
	dir := t.TempDir()
	program, err := os.ReadFile(node.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	binary := filepath.Join(dir, "millrace")
	if err := os.WriteFile(binary, program, 0o755); err != nil {
		t.Fatal(err)
	}
	start, stop := filepath.Join(dir, "kafka-server-start.sh"), filepath.Join(dir, "kafka-server-stop.sh")
	for _, link := range []string{start, stop} {
		if err := os.Symlink(binary, link); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("LOG_DIR", filepath.Join(dir, "logs"))
	if _, _, err := process.Run(time.Minute, stop); err == nil {
		t.Error("there was a node to stop")
	}
	_, said, err := process.Run(time.Minute, start, "-daemon", n.Properties, "--override", "num.partitions=3")
	found := regexp.MustCompile(`Process (\d+) is the node`).FindStringSubmatch(said)
	if err != nil || found == nil {
		t.Fatalf("%v: %s", err, said)
	}
	pid, _ := strconv.Atoi(found[1])
	defer syscall.Kill(pid, syscall.SIGKILL) // where the test fails before it ends
	await := func(what string, ready func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !ready(); time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				log, _ := os.ReadFile(filepath.Join(dir, "logs", "kafkaServer.out"))
				testrun.TimedOut(t, "%s; its log:\n%s", what, log)
			}
		}
	}
	await("it does not serve", func() bool {
		_, _, err := process.Run(time.Minute, binary, "topic", "list", "-b", n.Addr)
		return err == nil
	})
	if _, said, err := process.Run(time.Minute, stop, "--node-id=99"); err == nil {
		t.Errorf("a node with another id was stopped: %s", said)
	}
	if _, said, err := process.Run(time.Minute, stop); err != nil || !strings.Contains(said, "Stopping process "+found[1]) {
		t.Errorf("%v: %s", err, said)
	}
	await("it does not end", func() bool { return syscall.Kill(pid, 0) != nil })

	// What is wrong at once is said where the node is started.
	_, said, err = process.Run(time.Minute, start, "-daemon", filepath.Join(dir, "no.properties"))
	if err == nil || !strings.Contains(said, "no such file") {
		t.Errorf("%v: %s", err, said)
	}
}

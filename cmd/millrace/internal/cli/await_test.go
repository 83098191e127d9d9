package cli

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// `kafka-topics --list` is how scripts wait for a cluster that is about to start.
func TestKafkasToolsWaitForTheCluster(t *testing.T) {
	address := testrun.Address(t)
	said, printed, ended := commandtest.NewOutput(), commandtest.NewOutput(), make(chan error, 1)
	go func() {
		code := runTool(t.Context(), printed, said, "kafka-topics", "--bootstrap-server", address, "--list")
		ended <- command.ExitCode(code)
	}()
	said.Await(t, "WARN no broker answers on "+address+" (connection refused)", ended)
	up, upEnded, stop := start(t, "up", "--data-dir", t.TempDir(), "--listen", address, "--http", "off", "--registry", "off", "--connect", "off", "--console", "off")
	up.Await(t, "Ctrl-C stops it.", upEnded)
	if code := <-ended; code != command.ExitCode(0) || printed.String() != "\n" || strings.Count(said.String(), "\n") != 1 {
		t.Errorf("%v, printed %q, said %q", code, printed, said)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}

	// A cluster that does not come is given up on, here after the time of a request.
	if code := runTool(t.Context(), printed, said, "kafka-consumer-groups", "--bootstrap-server", address, "--list", "--timeout", "50"); code != 0 || !strings.Contains(printed.String(), "Error: Executing consumer group command failed due to no broker answers on "+address) {
		t.Errorf("code %d, printed %q", code, printed)
	}
}

// runTool runs one of Kafka's tools to its end.
func runTool(ctx context.Context, stdout, stderr io.Writer, name string, args ...string) int {
	for _, s := range kafkatools.All() {
		if s.Name == name {
			return s.Run(ctx, args, strings.NewReader(""), stdout, stderr)
		}
	}
	return -1
}

package apply_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestWatchIsReadyOnlyAfterARunWithoutAFailure(t *testing.T) {
	t.Parallel()
	cluster, address, file := kafkatest.Start(t), testrun.Address(t), filepath.Join(t.TempDir(), "t.yaml")
	declare := func(spec string) {
		text := "{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: t}, spec: " + spec + "}"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	status := func(path string) int {
		answer := must(http.Get("http://" + address + path))
		answer.Body.Close()
		return answer.StatusCode
	}
	declare("{config: {retention.ms: soon}}")
	cmd, out, ended := apply.Command(), commandtest.NewOutput(), make(chan error, 1)
	cmd.SetOut(out)
	cmd.SetErr(out)
	cmd.SetArgs([]string{"--watch", "-f", file, "-b", cluster.Addrs()[0], "--probes", address})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		ended <- cmd.ExecuteContext(ctx)
		close(ended)
	}()
	defer func() { <-ended }()
	defer cancel()

	out.Await(t, "1 failed", ended)
	if live, ready := status("/healthz"), status("/readyz"); live != http.StatusOK || ready != http.StatusServiceUnavailable {
		t.Errorf("after a failure, /healthz has the status %d and /readyz %d", live, ready)
	}
	declare("{}")
	testrun.Await(t, time.Minute, "readiness", func() bool { return status("/readyz") == http.StatusOK })
	declare("{config: {retention.ms: later}}")
	testrun.Await(t, time.Minute, "the end of readiness", func() bool { return status("/readyz") != http.StatusOK })
}

//go:build unix

package cli

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAConnectorOfUpWritesToTheClusterThatItNames(t *testing.T) {
	dir, other := t.TempDir(), kafkatest.Start(t)
	in := filepath.Join(dir, "in")
	if err := os.WriteFile(in, []byte("one\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	up, ended, stop := start(t, "up", "--data-dir", filepath.Join(dir, "data"), "--listen", "127.0.0.1:0", "--http", "off",
		"--registry", "off", "--connect", "127.0.0.1:0", "--console", "off")
	defer stop()
	up.Await(t, "Ctrl-C stops it.", ended)
	_, rest, _ := strings.Cut(up.String(), "Connectors     ")
	url, _, _ := strings.Cut(rest, "\n")
	if code, _, stderr := millrace(t, "connect", "--url", url, "create", "in", "connector.class=FileStreamSource", "file="+in, "topic=lines",
		"producer.override.bootstrap.servers="+other.Addrs()[0]); code != 0 {
		t.Fatal(stderr)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	reader := other.Client(kgo.ConsumeTopics("lines"), kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(100*time.Millisecond))
	for reader.PollFetches(ctx).NumRecords() == 0 {
		if ctx.Err() != nil {
			testrun.TimedOut(t, "the other cluster has no record")
		}
	}
}

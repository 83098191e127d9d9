//go:build unix

package cli

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// The worker of `up` opens every file, or those in some directories, and says so when other machines reach it without a login.
func TestTheConnectorsOfUpForFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	here, err := filepath.Abs("logs")
	if err != nil {
		t.Fatal(err)
	}
	all, own := &net.TCPAddr{IP: net.IPv4zero, Port: 8083}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8083}
	for _, test := range []struct {
		directories []string
		want        string
	}{
		{nil, "can read and write every file that this process may; "}, {[]string{"logs", "/srv"}, "can read and write the files in " + here + ", /srv; "}, {[]string{"none"}, "they can connect from this machine"},
	} {
		properties, err := upWorkerIn(test.directories)
		if err != nil {
			t.Fatal(err)
		}
		w, err := worker.New(worker.Config{Properties: properties})
		if err != nil {
			t.Fatal(err)
		}
		if got := openConnect(all, nil, w); !strings.Contains(got, "on 0.0.0.0:8083 without a login") || !strings.Contains(got, test.want) {
			t.Errorf("%q: %s", test.directories, got)
		}
		if got := openConnect(own, nil, w) + openConnect(all, &safe{}, w); got != "" {
			t.Errorf("with logins, or on this machine alone: %s", got)
		}
	}
}

func TestAConnectorOfUpWritesToTheClusterThatItNames(t *testing.T) {
	dir, other := t.TempDir(), kafkatest.Start(t)
	in := filepath.Join(dir, "in")
	if err := os.WriteFile(in, []byte("one\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	up, ended, stop := start(t, "up", "--data-dir", filepath.Join(dir, "data"), "--listen", "127.0.0.1:0", "--http", "off",
		"--registry", "off", "--connect", "127.0.0.1:0", "--console", "off")
	defer stop()
	up.await(t, "Ctrl-C stops it.", ended)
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

func TestTheAddressesOfUpAreItsOwn(t *testing.T) {
	all := &doors{brokers: []string{"box:9092", "box:9093"}}
	for server, want := range map[string]bool{
		"box:9093": true, "PLAINTEXT://localhost:9092": true, "127.0.0.1:9092": true, "[::1]:9093": true,
		"localhost:19092": false, "localhost:92": false, "other:9092": false, "box": false,
	} {
		if all.isOwn(server) != want {
			t.Errorf("%s: want %t", server, want)
		}
	}
}

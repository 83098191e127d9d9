//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestRegistryWaitsForItsCluster(t *testing.T) {
	address := testrun.Address(t)
	file := filepath.Join(t.TempDir(), "registry.properties")
	if err := os.WriteFile(file, []byte("listeners=http://127.0.0.1:0\nhost.name=127.0.0.1\nkafkastore.bootstrap.servers="+address), 0o600); err != nil {
		t.Fatal(err)
	}
	out, ended, stop := start(t, "registry", file)
	out.Await(t, "waiting for the cluster", ended)
	_, _, stopNode := start(t, "up", "--data-dir", t.TempDir(), "--listen", address, "--http", "off", "--registry", "off", "--connect", "off", "--console", "off")
	defer stopNode()
	out.Await(t, "The schema registry answers on", ended)
	if err := stop(); err != nil {
		t.Error(err)
	}
}

package doctor

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/host"
	"github.com/millrace-io/millrace/server"
)

func TestDoctorChecksWhatTheFileNames(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	text := "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\nlog.dirs=/a,/b\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for overrides, want := range map[string]host.Node{
		"controller.quorum.voters=1@c1:9093,2@c2:9093 memory.budget.bytes=268435456": {
			LogDirs: []string{"/a", "/b"}, MetadataDir: "/a", MemoryBudget: 256 << 20, Peers: []string{"c2:9093"}},
		"controller.quorum.bootstrap.servers=c1:9093,c2:9093 advertised.listeners=CONTROLLER://c1:9093 process.roles=controller listeners=CONTROLLER://:9093": {
			MetadataDir: "/a", Peers: []string{"c2:9093"}},
	} {
		cfg, err := server.LoadConfig(file, strings.Fields(overrides)...)
		if err != nil {
			t.Fatal(err)
		}
		if got := hostNodeOf(cfg); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, want %+v", overrides, got, want)
		}
	}
}

package server

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/server/internal/vfs"
	"github.com/millrace-io/millrace/server/offline"
)

func TestTheDefaultDirectoryIsFormattedOnlyIfItIsNamed(t *testing.T) {
	const dir = "/tmp/kafka-logs"
	configure := func(more ...string) *Config {
		cfg, err := NewConfig(config.PropertiesOf(append(more, "process.roles", "broker,controller", "node.id", "1",
			"listeners", "PLAINTEXT://127.0.0.1:0", "memory.budget.bytes", "67108864", "log.reserve.bytes", "0")...))
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	run := func(disk vfs.FS, cfg *Config, options ...Option) error {
		s, err := instanceFor(cfg, options...)
		if err != nil {
			t.Fatal(err)
		}
		s.fs = disk
		defer s.Close(context.Background())
		return s.Start(t.Context())
	}
	for _, key := range []string{"log.dir", "log.dirs"} {
		disk := vfs.NewMem()
		o := configure().FormatOptions()
		o.FS, o.ClusterID = disk, "a-cluster"
		_, formatErr := offline.Format(o)
		_, importErr := offline.Import(t.Context(), offline.ImportOptions{From: []string{"/kafka"}, Node: o, FS: disk})
		for what, err := range map[string]error{
			"a format": formatErr, "an import": importErr,
			"a start": run(disk, configure()), "a start that formats": run(disk, configure(), AutoFormat()),
		} {
			if err == nil || !strings.Contains(err.Error(), "log.dirs is not set") {
				t.Errorf("%s: %v", what, err)
			}
		}
		if _, err := disk.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a refusal has created the directory: %v", err)
		}
		if err := run(disk, configure(key, dir), AutoFormat()); err != nil {
			t.Errorf("%s names the directory: %v", key, err)
		}
		if err := run(disk, configure()); err != nil {
			t.Errorf("the directory has data already: %v", err)
		}
	}
}

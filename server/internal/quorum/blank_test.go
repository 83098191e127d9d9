package quorum

import (
	"path"
	"testing"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestBlank(t *testing.T) {
	const formatted, segment = "00000000000000000000-0000000000.checkpoint", "00000000000000000000.log"
	for name, c := range map[string]struct {
		files map[string]string
		blank bool
	}{
		"moved aside":              {nil, true},
		"formatted":                {map[string]string{formatted: "x"}, true},
		"opened without a leader":  {map[string]string{formatted: "x", segment: ""}, true},
		"a voter":                  {map[string]string{formatted: "x", segment: "x"}, false},
		"a broker of Apache Kafka": {map[string]string{segment: "x"}, false},
		"a snapshot of the leader": {map[string]string{"00000000000000000007-0000000001.checkpoint": "x"}, false},
	} {
		disk := vfs.NewMem()
		for file, text := range c.files {
			if err := disk.MkdirAll(Dir("/m"), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := vfs.WriteFile(disk, path.Join(Dir("/m"), file), []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		if blank, err := Blank(disk, "/m"); blank != c.blank || err != nil {
			t.Errorf("%s: %v, %v", name, blank, err)
		}
	}
}

//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each service of the packages starts by the command of its unit and its example settings, beside a node like the packaged one.
func TestPackagedServicesStart(t *testing.T) {
	const examples = "../../../../docs/examples"
	node, ended, stopNode := start(t, "up", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "off",
		"--registry", "off", "--connect", "off", "--console", "off")
	node.Await(t, "Ctrl-C stops it.", ended)
	defer stopNode()
	units, _ := filepath.Glob(examples + "/millrace-*.service")
	units = slices.DeleteFunc(units, func(file string) bool { return filepath.Base(file) == "millrace-hide.service" }) // it runs a shell
	if len(units) != 5 {
		t.Fatalf("the units are %v", units)
	}
	for _, file := range units {
		unit, _ := os.ReadFile(file)
		command := regexp.MustCompile(`\nExecStart=\S+ (.*) /etc/millrace/(\S+)\n`).FindStringSubmatch(string(unit))
		example, err := os.ReadFile(filepath.Join(examples, command[2]))
		if err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(string(example), "127.0.0.1:9092", after(node, "Kafka clients  "))
		text = regexp.MustCompile(`\nlisteners=http://127.0.0.1:\d+`).ReplaceAllString(text, "\nlisteners=http://127.0.0.1:0")
		text = strings.ReplaceAll(text, "/var/lib/millrace-backup", t.TempDir())
		settings := filepath.Join(t.TempDir(), command[2])
		if err := os.WriteFile(settings, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		args, started := strings.NewReplacer(":9646", ":0", "$BACKUP_FLAGS", "").Replace(command[1]), "The "
		if strings.HasPrefix(args, "backup") {
			started = "Point "
		}
		out, ended, stop := start(t, append(strings.Fields(args), settings)...)
		out.Await(t, started, ended)
		if err := stop(); err != nil || !strings.Contains(out.String(), "127.0.0.1:") || strings.Contains(out.String(), "no effect") {
			t.Errorf("%s: %v\n%s", file, err, out)
		}
	}
}

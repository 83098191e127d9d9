package records

import (
	"cmp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// The test connects to nothing.
func TestProduceWithoutASchemaAsksOnlyARegistryThatIsNamed(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for line, asks := range map[string]bool{
		"":                                  true,
		"--bootstrap-server 127.0.0.1:1":    false,
		"--bootstrap-server kafka.invalid":  false,
		"--registry off":                    false,
		"--registry http://127.0.0.1:1":     true,
		"-X schema.registry.url=http://a:1": true,
	} {
		cmd, o := new(cobra.Command), new(recordSchemas)
		new(command.Connection).Flags(cmd)
		o.flags(cmd)
		if err := cmd.ParseFlags(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		bootstrap := cmp.Or(cmd.Flag("bootstrap-server").Value.String(), command.DefaultListen)
		if got := o.adviser(cmd, bootstrap) != nil; got != asks {
			t.Errorf("with %q a registry is asked: %v", line, got)
		}
	}
}

//go:build unix

package up

import (
	"strings"
	"testing"
)

func TestUpNamesTheVariablesOfKafkasImages(t *testing.T) {
	t.Setenv("KAFKA_NUM_PARTITIONS", "7")
	t.Setenv("KAFKA_HEAP_OPTS", "-Xmx1g")
	var out strings.Builder
	cmd := Command()
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs([]string{"--nodes", "2"}) // refused, so that nothing starts
	cmd.Execute()
	if warning, _, _ := strings.Cut(out.String(), "\n"); !strings.Contains(warning, "KAFKA_NUM_PARTITIONS") || strings.Contains(warning, "HEAP") {
		t.Errorf("printed %q", out.String())
	}
}

package node

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// simulation runs the command, and returns its output, the last line of that, and its error.
func simulation(t *testing.T, args ...string) (out, hash string, err error) {
	t.Helper()
	var text strings.Builder
	cmd := SimulateCommand()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetOut(&text)
	cmd.SetArgs(args)
	err = cmd.Execute()
	return text.String(), regexp.MustCompile(`\n[0-9a-f]{16}\n$`).FindString(text.String()), err
}

func TestASimulationEndsWithTheHashOfItsSeed(t *testing.T) {
	out, hash, err := simulation(t, "--seed", "7", "--nodes", "5")
	if err != nil || hash == "" || !strings.Contains(out, "\n5 controllers: ") || !strings.Contains(out, "\n5 brokers: ") {
		t.Fatalf("%v\n%s", err, out)
	}
	if again, _, _ := simulation(t, "--seed", "7", "--nodes", "5"); again != out {
		t.Errorf("the same seed gives\n%s\nand\n%s", out, again)
	}
	if j, _, _ := simulation(t, "--seed", "7", "--nodes", "5", "-o", "json"); !strings.Contains(j, `"hash":"`+strings.TrimSpace(hash)) {
		t.Errorf("as JSON: %s", j)
	}
	if _, other, _ := simulation(t, "--seed", "8", "--nodes", "5"); other == hash {
		t.Error("another seed gives the same hash")
	}
	for _, wrong := range [][]string{{"--nodes", "2"}, {"--nodes", "10"}, {"--plant", "tulips"}} {
		if _, _, err := simulation(t, wrong...); !errors.As(err, new(command.UsageError)) {
			t.Errorf("%v: %v", wrong, err)
		}
	}
}

func TestASimulationReportsAViolationWithTheLastEvents(t *testing.T) {
	for seed := 1; seed <= 100; seed++ {
		out, hash, err := simulation(t, "--seed", fmt.Sprint(seed), "--plant", "late-requests")
		if err == nil {
			continue
		}
		if err != command.ExitCode(1) || hash == "" || !strings.Contains(out, " s  a client creates topic u\n") || !strings.Contains(out, "no client has asked for") {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	t.Error("the planted bug is not found")
}

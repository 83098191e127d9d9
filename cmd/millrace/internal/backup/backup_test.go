package backup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestAnEmptyFlagDoesNotMeanItsDefault(t *testing.T) {
	refuses := func(cmd *cobra.Command, flag string, args ...string) {
		t.Helper()
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs(append(args, flag, ""))
		if err := cmd.ExecuteContext(t.Context()); !strings.Contains(fmt.Sprint(err), flag+" is empty") {
			t.Errorf("%s %s: %v", cmd.Name(), flag, err)
		}
	}
	for _, flag := range []string{"--at", "--as", "--prefix", "--groups", "--from"} {
		refuses(restoreCommand(), flag, "orders", "--from", t.TempDir(), "-b", "127.0.0.1:1")
	}
	refuses(listCommand(), "--at", t.TempDir())
	refuses(showCommand(), "--at", t.TempDir())
}

func TestAnEmptyLocationDoesNotMeanTheDefaultBackup(t *testing.T) {
	for _, cmd := range Command().Commands() {
		if !strings.HasSuffix(cmd.Use, "[LOCATION]") {
			continue
		}
		if err := cmd.ValidateArgs([]string{""}); !strings.Contains(fmt.Sprint(err), "LOCATION is empty") {
			t.Errorf("%s: %v", cmd.Name(), err)
		}
	}
}

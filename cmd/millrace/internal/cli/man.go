package cli

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/manpage"
)

// manCommand is for builders of packages, so the help leaves it out. Their completions come from `millrace completion`.
func manCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIRECTORY",
		Short:   "Write a manual page for each command",
		Example: "  millrace man /usr/local/share/man/man1",
		Hidden:  true,
		Args:    command.Arguments(1, 1, "a directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			for name, text := range manpage.Pages(cmd.Root(), commitDate()) {
				if err := os.WriteFile(filepath.Join(args[0], name), []byte(text), 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// commitDate returns the day of the commit that the binary was built from, or "". The current day would make builds differ.
func commitDate() (day string) {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.time" {
				day, _, _ = strings.Cut(s.Value, "T")
			}
		}
	}
	return day
}

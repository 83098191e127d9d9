package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/system/version"
)

func versionCommand() *cobra.Command {
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of this binary",
		Example: "  millrace version --output json",
		Args:    command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return out.Print(cmd, map[string]string{"version": version.Current(), "kafka": kafkaLevel,
				"go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH}, versionLine())
		},
	}
	out.Flag(cmd, "text")
	return cmd
}

func versionLine() string {
	return fmt.Sprintf("millrace %s (Kafka %s, %s, %s/%s)\n", version.Current(), kafkaLevel, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

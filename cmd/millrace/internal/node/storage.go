//go:build unix

package node

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

func StorageCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "storage",
		GroupID: command.NodeGroup,
		Short:   "Work on the log directories of a node that is not running",
		Args:    cobra.ArbitraryArgs,
		RunE:    command.Parent,
	}
	cmd.AddCommand(storageFormatCommand(), storageInfoCommand(), storageRandomUUIDCommand(), storageImportCommand(), storageExportCommand())
	return cmd
}

// configFlags are the flags of commands that read a node's properties.
type configFlags struct {
	file      string
	overrides []string
}

func (c *configFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&c.file, "config", "c", "", "the properties file of the node")
	cmd.Flags().StringArrayVar(&c.overrides, "override", nil, "a property that replaces the file's, as key=value; may be repeated")
}

func (c *configFlags) load(cmd *cobra.Command) (*server.Config, error) {
	if c.file == "" {
		return nil, command.Usagef("%s needs --config FILE.properties, which says where the log directories are", cmd.CommandPath())
	}
	return server.LoadConfig(c.file, c.overrides...)
}

// formatOptions returns the options of a command that writes directories.
func formatOptions(cmd *cobra.Command, cfg *server.Config) offline.FormatOptions {
	o := cfg.FormatOptions()
	o.DryRun = command.DryRun(cmd)
	if o.DryRun {
		command.Unchecked(cmd, "whether this user may write new directories")
	}
	return o
}

func storageFormatCommand() *cobra.Command {
	var (
		config  configFlags
		request offline.FormatRequest
		voters  string
		release string
	)
	cmd := &cobra.Command{
		Use:     "format",
		Short:   "Prepare the log directories of a new node",
		Example: `  millrace storage format --config server.properties --cluster-id "$(millrace storage random-uuid)"`,
		Args:    command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := config.load(cmd)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("initial-controllers") {
				request.InitialControllers = &voters
			}
			if cmd.Flags().Changed("release-version") {
				request.Release = &release
			}
			o := formatOptions(cmd, cfg)
			begins, err := request.Complete(&o)
			if err != nil {
				return err
			}
			if o.ClusterID == "" {
				if !o.Controller || o.Joins {
					return command.Usagef("node %d joins a cluster that exists, so it needs --cluster-id; `%s cluster status` shows the id",
						o.NodeID, command.Called(cmd))
				}
				o.ClusterID = kafka.NewUUID().String()
				if o.DryRun {
					cmd.PrintErrln("This would begin a new cluster, with another random id than the one below.")
				} else if len(cfg.Voters) > 1 || len(o.Voters) > 1 {
					cmd.PrintErrf("This begins a new cluster. Format its other nodes with --cluster-id %s.\n", o.ClusterID)
				}
			}
			formatted, err := offline.Format(o)
			for _, dir := range formatted {
				fmt.Fprintf(cmd.OutOrStdout(), "%s %s for cluster %s with metadata.version %s.\n",
					command.Did(cmd, "Formatted", "Would format"), dir, o.ClusterID, begins.Name)
			}
			if err == nil && len(formatted) == 0 {
				fmt.Fprintln(cmd.OutOrStdout(), "All of the log directories are formatted already.")
			}
			return err
		},
	}
	config.register(cmd)
	f := cmd.Flags()
	f.StringVarP(&request.ClusterID, "cluster-id", "t", "",
		"the id of the cluster that the node belongs to (default a new one, for a controller that bootstraps a cluster)")
	f.BoolVarP(&request.IgnoreFormatted, "ignore-formatted", "g", false, "leave directories that are formatted for this cluster and node as they are, rather than fail")
	f.BoolVarP(&request.Standalone, "standalone", "s", false,
		"make the node the initial voter of a dynamic quorum; needed where controller.quorum.voters is not set")
	f.StringVarP(&voters, "initial-controllers", "I", "", "the initial voter of a dynamic quorum with its directory id, as id@host:port:directory")
	f.BoolVarP(&request.NoInitialControllers, "no-initial-controllers", "N", false, "format a node that will join a dynamic quorum later")
	f.StringVarP(&release, "release-version", "r", "", "the release of Apache Kafka whose features the cluster begins with (default the newest)")
	f.StringArrayVarP(&request.Features, "feature", "f", nil, "a feature level that differs from the release's, as feature=level; may be repeated")
	f.StringArrayVarP(&request.Credentials, "add-scram", "S", nil, "a SCRAM credential that the cluster begins with, as SCRAM-SHA-256=[name=alice,password=secret]; may be repeated")
	command.Exclusive(cmd, "standalone", "initial-controllers")
	command.Exclusive(cmd, "standalone", "no-initial-controllers")
	command.Exclusive(cmd, "initial-controllers", "no-initial-controllers")
	command.DryRunFlag(cmd)
	return cmd
}

// directoryLine is a line of `storage info --output json`.
type directoryLine struct {
	Dir         string `json:"dir"`
	ClusterID   string `json:"clusterId,omitempty"`
	Node        *int32 `json:"node,omitempty"`
	DirectoryID string `json:"directoryId,omitempty"`
	Problem     string `json:"problem,omitempty"`
}

func storageInfoCommand() *cobra.Command {
	var out command.OutputFlag
	var config configFlags
	cmd := &cobra.Command{
		Use:     "info",
		Short:   "Show how the log directories of a node are formatted",
		Example: `  millrace storage info --config server.properties`,
		Args:    command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := config.load(cmd)
			if err != nil {
				return err
			}
			list := out.Listing(cmd, "DIRECTORY", "CLUSTER", "NODE", "DIRECTORY ID", "STATE")
			problems := 0
			for _, d := range offline.Inspect(cfg.FormatOptions()) {
				if d.Problem != nil {
					problems++
					list.Add(directoryLine{Dir: d.Path, Problem: d.Problem.Error()}, d.Path, "-", "-", "-", d.Problem)
					continue
				}
				line := directoryLine{Dir: d.Path, ClusterID: d.ClusterID, Node: &d.NodeID, DirectoryID: d.DirectoryID.String()}
				list.Add(line, d.Path, d.ClusterID, d.NodeID, d.DirectoryID, "formatted")
			}
			if err := list.End(""); err != nil {
				return err
			}
			if problems > 0 {
				return command.ExitCode(1)
			}
			return nil
		},
	}
	config.register(cmd)
	out.Flag(cmd, "table")
	return cmd
}

func storageRandomUUIDCommand() *cobra.Command {
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use:     "random-uuid",
		Short:   "Print a new id, for --cluster-id",
		Example: "  millrace storage random-uuid",
		Args:    command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			id := kafka.NewUUID().String()
			return out.Print(cmd, map[string]string{"id": id}, id+"\n")
		},
	}
	out.Flag(cmd, "text")
	return cmd
}

//go:build unix

package node

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/server/offline"
)

// straysOptions are the flags of `millrace log strays`.
type straysOptions struct {
	config  configFlags
	out     command.OutputFlag
	confirm command.YesFlag
}

func logStraysCommand() *cobra.Command {
	var o straysOptions
	var deletes bool
	cmd := &cobra.Command{
		Use:   "strays [DIR…]",
		Short: "List the stray logs of a node, or delete some",
		Long: `Strays lists the stray logs in a node's log directories, with their sizes. A stray log is a directory of records that the node
does not serve, such as that of a topic that was deleted while the node was down. Run the command on the node's machine; the node
may be running. DIR is a log directory or a stray log; with --config all directories of the node are listed. The states are:

  kept       The log stays until you delete it.
  temporary  The log has truncated or corrupt records. The node deletes it when the replica is repaired, or after a day.
  standby    The node reinstates the log if the replica is elected before it has caught up, so it cannot be deleted.

With --delete, each DIR is a stray log to delete. With --config, its name is enough. A stray log can be the only copy of some
records, which "millrace log dump" shows.`,
		Example: `  millrace log strays --config server.properties
  millrace log strays /var/lib/millrace
  millrace log strays --delete /var/lib/millrace/orders-0.5f0c…-stray`,
		Args: command.Arguments(0, -1, "directories"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var logDirs []string
			if o.config.file != "" {
				cfg, err := o.config.load(cmd)
				if err != nil {
					return err
				}
				logDirs = cfg.FormatOptions().Directories()
			}
			switch {
			case deletes && len(args) == 0:
				return command.Usagef("--delete needs the stray logs to delete; without it, %s lists them", cmd.CommandPath())
			case deletes:
				return o.delete(cmd, args, logDirs)
			case len(args) == 0 && logDirs == nil:
				return command.Usagef("%s needs log directories, or --config FILE.properties, which names those of a node", cmd.CommandPath())
			case len(args) > 0 && logDirs != nil:
				return command.Usagef("%s takes directories or --config, not both", cmd.CommandPath())
			}
			return o.list(cmd, slices.Concat(args, logDirs))
		},
	}
	o.config.register(cmd)
	o.out.Flag(cmd, "table")
	o.confirm.Flag(cmd)
	cmd.Flags().BoolVar(&deletes, "delete", false, "delete the stray logs that are named")
	command.DryRunFlag(cmd)
	command.Exclusive(cmd, "delete", "output")
	return cmd
}

// strayLine is a line of `log strays --output json`.
type strayLine struct {
	Dir      string             `json:"dir"`
	Bytes    int64              `json:"bytes"`
	Modified time.Time          `json:"modified,omitzero"`
	State    offline.StrayState `json:"state"`
	Target   string             `json:"target,omitempty"`
}

// list continues after a directory that cannot be read, since one failed disk must not hide the others.
func (o *straysOptions) list(cmd *cobra.Command, dirs []string) error {
	list := o.out.Listing(cmd, "STRAY LOG", ">SIZE", "LAST WRITE", "STATE")
	var failures command.Failures
	for _, dir := range dirs {
		strays, err := straysAt(dir)
		if err != nil {
			failures.Add("%w", err)
		}
		for _, s := range strays {
			written := "-"
			if !s.Modified.IsZero() {
				written = s.Modified.Format(time.RFC3339)
			}
			name := command.Printable(s.Dir)
			if s.Target != "" {
				name += " -> " + command.Printable(s.Target)
			}
			list.Add(strayLine(s), name, command.Size(s.Bytes), written, s.State)
		}
	}
	if len(list.Rows) == 0 && len(failures) > 0 {
		return failures.Error()
	}
	return cmp.Or(list.End("There are no stray logs."), failures.Error())
}

// straysAt returns the stray logs in a log directory, or the one that the path names.
func straysAt(dir string) ([]offline.Stray, error) {
	if !offline.IsStray(dir) {
		return offline.Strays(dir)
	}
	s, err := offline.ReadStray(dir)
	if err != nil {
		return nil, err
	}
	return []offline.Stray{s}, nil
}

// delete checks all names first, so that a mistake in one deletes nothing.
func (o *straysOptions) delete(cmd *cobra.Command, names, logDirs []string) error {
	var strays []offline.Stray
	var failures command.Failures
	var bytes int64
	for _, name := range names {
		s, err := deletableStray(name, logDirs)
		switch {
		case err != nil:
			failures.Add("%w", err)
		case !slices.ContainsFunc(strays, func(other offline.Stray) bool { return other.Dir == s.Dir }):
			strays = append(strays, s)
			bytes += s.Bytes
		}
	}
	if len(failures) > 0 {
		failures.Add("nothing was deleted")
		return failures.Error()
	}
	// Verdict: harmless.
	command.Warn(cmd, "A stray log can be the only copy of some records, and its deletion cannot be undone")
	if err := o.confirm.Confirm(cmd, "Delete %s with %s?", command.Plural(int64(len(strays)), "stray log"), command.Size(bytes)); err != nil {
		return err
	}
	for _, s := range strays {
		if !command.DryRun(cmd) {
			if err := offline.DeleteStray(s.Dir); err != nil {
				return err
			}
		}
		fmt.Fprintf(cmd.OutOrStdout(), "%s %s (%s).\n", command.Did(cmd, "Deleted", "Would delete"), s.Dir, command.Size(s.Bytes))
		if s.Target != "" {
			fmt.Fprintf(cmd.OutOrStdout(), "  That is only a symbolic link. The records stay in %s.\n", command.Printable(s.Target))
		}
	}
	return nil
}

// deletableStray finds a stray log by its path. With the log directories of a node, it also takes a name, and refuses other paths.
func deletableStray(name string, logDirs []string) (offline.Stray, error) {
	dir := filepath.Clean(name)
	if logDirs != nil {
		if err := checkInside([]string{filepath.Dir(dir)}, logDirs); err != nil {
			return offline.Stray{}, err
		}
		if filepath.Dir(dir) == "." {
			holder := slices.IndexFunc(logDirs, func(logDir string) bool {
				_, err := os.Lstat(filepath.Join(logDir, dir))
				return err == nil
			})
			if holder < 0 {
				return offline.Stray{}, fmt.Errorf("no log directory of the node has a stray log %s, or this user cannot read it", dir)
			}
			dir = filepath.Join(logDirs[holder], dir)
		}
	}
	s, err := offline.ReadStray(dir)
	if err != nil {
		return s, err
	}
	return s, cmp.Or(s.CheckDelete(), checkPermission(s))
}

// checkPermission returns an error if this user cannot delete a stray log, so that a dry run reports that, and no log is deleted in part.
func checkPermission(s offline.Stray) error {
	const writeAndSearch = 2 | 1
	dirs := []string{filepath.Dir(s.Dir)}
	if s.Target == "" {
		dirs = append(dirs, s.Dir)
	}
	for _, dir := range dirs {
		if err := syscall.Access(dir, writeAndSearch); err != nil {
			return fmt.Errorf("cannot delete in %s: %w; run the command as the node's user, with the disk mounted for writing", dir, err)
		}
	}
	return nil
}

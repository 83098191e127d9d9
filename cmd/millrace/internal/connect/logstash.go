package connect

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/connectors/logs/logstash"
)

func fromLogstashCommand() *cobra.Command {
	var p pipelineFlags
	var force bool
	cmd := &cobra.Command{
		Use: "from-logstash PATH", Short: "Convert a Logstash pipeline into connector configurations",
		Long: `From-logstash reads a pipeline from a file or a directory, or all pipelines of a pipelines.yml. It writes to the working directory a source for
each input, a sink for each output, and one file with the filters and outputs. It creates no connector, and reaches no cluster.
If several outputs read from Kafka, it prints the commands that give their sinks the offsets of Logstash.

It lists what was not converted, with file and line, and then exits with 1. ${NAME} is replaced from the environment.`,
		Example: `  millrace connect from-logstash /etc/logstash/conf.d --name web
  millrace connect from-logstash /etc/logstash/pipelines.yml --sincedb /var/lib/logstash/plugins/inputs/file`,
		Args: command.Arguments(1, 1, "a file or a directory of a pipeline, or a pipelines.yml"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := p.check(); err != nil {
				return err
			}
			if p.Sincedb, err = sincedbFiles(p.Sincedb); err != nil {
				return err
			}
			if p.Zone == "" {
				p.Zone, p.ZoneWarning = logstash.GuessZone()
			}
			moved, err := logstash.Move(args[0], p.Options)
			if err != nil {
				return err
			}
			if err := writeMoved(cmd, moved.Files, force); err != nil {
				return err
			}
			return printMoved(cmd.OutOrStdout(), moved)
		},
	}
	p.flags(cmd, "that of logstash.yml, or what the pipeline suggests", "that of this machine")
	cmd.Flags().StringVar(&p.Name, "name", "", "the `NAME` of the topic, the connectors and the files (default: that of the pipeline)")
	cmd.Flags().StringArrayVar(&p.Sincedb, "sincedb", nil, "a sincedb `FILE` of Logstash, or their directory: files are read from where Logstash stopped")
	cmd.Flags().BoolVar(&force, "force", false, "replace files that exist")
	command.DryRunFlag(cmd)
	return cmd
}

// sincedbFiles returns absolute paths. For a directory it returns the sincedb files in it.
func sincedbFiles(names []string) (files []string, err error) {
	for _, name := range names {
		path, err := filepath.Abs(name)
		if err != nil {
			return nil, err
		}
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("--sincedb: %w", err)
		}
		found := []string{path}
		if info.IsDir() {
			if found, _ = filepath.Glob(filepath.Join(path, ".sincedb*")); found == nil {
				return nil, fmt.Errorf("--sincedb: %s has no file .sincedb*", name)
			}
		}
		files = append(files, found...)
	}
	return files, nil
}

func writeMoved(cmd *cobra.Command, files []logstash.File, force bool) error {
	for _, f := range files {
		if _, err := os.Lstat(f.Name); err == nil && !force {
			return fmt.Errorf("%s exists, so nothing was written; --force replaces it", f.Name)
		}
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "write %s", command.Plural(int64(len(files)), "file"))
	}
	for _, f := range files {
		if err := os.WriteFile(f.Name, f.Content, 0o600); err != nil { // it may have passwords
			return err
		}
	}
	return nil
}

func printMoved(out io.Writer, moved *logstash.Moved) (err error) {
	width := 0
	for _, f := range moved.Files {
		width = max(width, len(f.Name))
	}
	for _, f := range moved.Files {
		fmt.Fprintf(out, "%-*s  %s\n", width, f.Name, f.Summary)
	}
	for _, notMoved := range []bool{true, false} {
		heading := map[bool]string{true: "Not moved:\n", false: "Different:\n"}[notMoved]
		for _, n := range moved.Notes {
			if n.NotMoved != notMoved {
				continue
			}
			fmt.Fprintf(out, "%s  %s\n", heading, strings.TrimSpace(n.Location+"  "+n.Text))
			if heading = ""; notMoved {
				err = command.ExitCode(1)
			}
		}
	}
	if len(moved.Commands) > 0 {
		fmt.Fprintln(out, "After Logstash has stopped, and before you create the sinks, give them its offsets, or they skip its unread records:")
	}
	for _, line := range moved.Commands {
		fmt.Fprintf(out, "  %s\n", line)
	}
	return err
}

// Package cli is the tree of commands, its help and Main. Each noun has a package next to this one. The tests here run whole command lines.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/big"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace-io/millrace/cmd/millrace/internal/access"
	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/backup"
	"github.com/millrace-io/millrace/cmd/millrace/internal/capture"
	"github.com/millrace-io/millrace/cmd/millrace/internal/clients"
	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/config"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/cmd/millrace/internal/doctor"
	"github.com/millrace-io/millrace/cmd/millrace/internal/group"
	"github.com/millrace-io/millrace/cmd/millrace/internal/iceberg"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/link"
	"github.com/millrace-io/millrace/cmd/millrace/internal/mirror"
	"github.com/millrace-io/millrace/cmd/millrace/internal/node"
	"github.com/millrace-io/millrace/cmd/millrace/internal/plan"
	"github.com/millrace-io/millrace/cmd/millrace/internal/records"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/cmd/millrace/internal/sql"
	"github.com/millrace-io/millrace/cmd/millrace/internal/streams"
	"github.com/millrace-io/millrace/cmd/millrace/internal/topic"
	"github.com/millrace-io/millrace/cmd/millrace/internal/txn"
	"github.com/millrace-io/millrace/cmd/millrace/internal/view"
	settings "github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/hangup"
	"github.com/millrace-io/millrace/internal/system/version"
)

// commands makes every command of the root, in the order of its help. A new command is a package and a line here.
var commands = []func() *cobra.Command{
	upCommand,
	serverCommand,
	containerCommand,
	registryCommand,
	restProxyCommand,
	connect.Command,
	connect.LogsCommand,
	capture.Command,
	consoleCommand,
	assessCommand,
	mirror.Command,
	link.Command,
	backup.Command,
	storageCommand,
	logCommand,
	topic.Command,
	records.ProduceCommand,
	records.ConsumeCommand,
	records.ExportCommand,
	records.ResendCommand,
	sql.Command,
	view.Command,
	iceberg.Command,
	group.Command,
	streams.Command,
	txn.Command,
	clients.Command,
	config.Command,
	access.ACLCommand,
	access.UserCommand,
	access.QuotaCommand,
	schema.Command,
	apply.Command,
	cluster.Command,
	command.ProfileCommand,
	doctor.Command,
	plan.Command,
	node.SimulateCommand,
	versionCommand,
	manCommand,
}

// Main runs what the arguments say and returns the exit code: 0; 1 when the command failed, which has been
// said on stderr in one sentence; 2 when the command line is wrong; 128 plus the number of the signal that
// ended it (130 for Ctrl-C, 143 for SIGTERM, 141 for a closed pipe).
//
// A binary called by the name of a Kafka script, with or without .sh, is that script: `kafka-topics.sh
// --list` runs `millrace kafka-topics --list`.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	stdout, stderr = command.OnScreen(stdout, false), command.OnScreen(stderr, true)
	root := Root()
	root.SetIn(stdin)
	words := sql.KeepComments(root, args[1:])
	root.Annotations = map[string]string{command.CalledKey: args[0]}
	switch script := strings.TrimSuffix(filepath.Base(args[0]), ".sh"); {
	case isCommand(root, script):
		words = append([]string{script}, args[1:]...)
	case slices.Contains(missingScripts, script):
		fmt.Fprintf(stderr, "millrace: this binary does not have %s; `millrace --help` lists the Kafka scripts that it has\n", script)
		return 1
	}
	root.SetArgs(words)

	if startsService(root, words) {
		hangup.IgnoreWithoutTerminal()
	}
	ctx, stop := untilSignal()
	defer stop()
	ctx, pipes := watchPipes(ctx)
	root.SetOut(pipes.watch(stdout))
	root.SetErr(pipes.watch(stderr))

	ran, err := root.ExecuteContextC(ctx)
	signalled := ctx.Err() != nil
	var exit command.ExitCode
	switch closed := pipes.end(ctx); {
	case closed:
		return command.Interrupted(ctx)
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return int(exit)
	}
	if signalled && (errors.Is(err, context.Canceled) || errors.Is(err, syscall.EPIPE)) { // Ctrl-C also ends the reader of a pipe
		return command.Interrupted(ctx)
	}
	for line := range strings.SplitSeq(withPermission(ran, err).Error(), "\n") {
		fmt.Fprintln(stderr, "millrace:", line)
	}
	var usage command.UsageError
	if errors.As(err, &usage) {
		return 2
	}
	return 1
}

// Root makes the command tree.
func Root() *cobra.Command {
	root := &cobra.Command{
		Use:   "millrace",
		Short: "A replicated commit log that speaks Kafka's protocol",
		Long: `Millrace is an event-streaming platform in one binary that speaks Apache Kafka's protocol.

  millrace up                        start a local node without configuration
  millrace topic create greetings    create a topic
  millrace produce greetings         write lines to it
  millrace consume greetings -f      read them, and follow new ones

  millrace server FILE.properties    start a node from Kafka's own properties`,
		Version:          version.Current(),
		PersistentPreRun: warnOfUnits,
		SilenceUsage:     true,
		SilenceErrors:    true,
		Args:             cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return shortHelp(cmd)
			}
			return command.UnknownCommand(cmd, args[0])
		},
	}
	root.SetVersionTemplate(versionLine())
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 { // the flag is of a command that is misspelt
			return command.UnknownCommand(cmd, words[0])
		}
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok && cmd.Flags().Lookup("bootstrap-server") != nil {
			if advice := tool.Replaced(unknown.GetSpecifiedName()); strings.Contains(advice, "--bootstrap-server") {
				return command.Usagef("%s", advice)
			}
		}
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			if hint := flagHint(cmd, unknown.GetSpecifiedName()); hint != "" {
				return command.Usagef("%w; %s", err, hint)
			}
		}
		if near := nearestFlag(cmd, err); near != "" {
			return command.Usagef("%w; did you mean --%s?", err, near)
		}
		return command.Usagef("%s; `%s --help` lists the flags", flagError(err), cmd.CommandPath())
	})
	root.AddGroup(&cobra.Group{ID: command.NodeGroup, Title: "Run a node:"}, &cobra.Group{ID: command.ClientGroup, Title: "Work with a cluster, this one or any other Kafka:"})
	for _, make := range commands {
		root.AddCommand(make())
	}
	addKafka(root)
	wrapHelp(root)
	return root
}

// nearestFlag returns the flag that a misspelt one was meant to be, "" for none.
func nearestFlag(cmd *cobra.Command, err error) string {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) || unknown.GetSpecifiedShortnames() != "" {
		return ""
	}
	return settings.Nearest(unknown.GetSpecifiedName(), func(yield func(string) bool) {
		more := true
		cmd.Flags().VisitAll(func(f *pflag.Flag) { more = more && (f.Hidden || yield(f.Name)) })
	})
}

// flagError says what is wrong with a flag. pflag does not tell an integer that is too large from a text that is no integer.
func flagError(err error) string {
	text, wantsInteger := strings.CutSuffix(err.Error(), "must be an integer")
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok && wantsInteger {
		if _, isInteger := new(big.Int).SetString(invalid.GetValue(), 0); isInteger {
			return text + "the number is too large"
		}
	}
	return err.Error()
}

// isCommand reports whether a name is one of a Kafka script that the binary has.
func isCommand(root *cobra.Command, script string) bool {
	if script == root.Name() {
		return false
	}
	for _, c := range root.Commands() {
		if c.Name() == script && (strings.HasPrefix(script, "kafka-") || strings.HasPrefix(script, "connect-")) {
			return true
		}
	}
	return false
}

package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// shortHelp is what `millrace` prints without arguments.
func shortHelp(root *cobra.Command) error {
	text := root.Long + "\n"
	for _, group := range root.Groups() {
		var names []string
		for _, c := range root.Commands() {
			if c.GroupID == group.ID && c.IsAvailableCommand() {
				names = append(names, c.Name())
			}
		}
		if group.ID != command.KafkaGroup {
			text += "\n" + group.Title + "\n  " + strings.Join(names, ", ") + "\n"
		}
	}
	text += "\n`millrace --help` describes all commands, and lists Kafka's own tools, such as `millrace kafka-topics`. `millrace COMMAND --help` describes one.\n"
	_, err := io.WriteString(root.OutOrStdout(), command.FitHelp(text))
	return err
}

// wrapHelp makes the help of all commands fit the screen.
func wrapHelp(root *cobra.Command) {
	plain := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		out := cmd.OutOrStdout()
		var text strings.Builder
		cmd.SetOut(&text)
		plain(cmd, args)
		cmd.SetOut(out)
		io.WriteString(out, command.FitHelp(alignCommands(cmd, text.String())))
	})
}

// alignCommands lays out the subcommands again, with a column as wide as each group needs. Cobra pads all groups alike, and
// leaves a single space after the longest name, which FitHelp would not take for a column.
func alignCommands(parent *cobra.Command, text string) string {
	widths := map[string]int{}
	for _, c := range parent.Commands() {
		widths[c.GroupID] = max(widths[c.GroupID], len(c.Name()))
	}
	for _, c := range parent.Commands() {
		row := func(width int) string { return fmt.Sprintf("\n  %-*s %s\n", width, c.Name(), c.Short) }
		text = strings.Replace(text, row(c.NamePadding()), row(widths[c.GroupID]+1), 1)
	}
	return text
}

package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

// shortHelp is what `millrace` prints without arguments.
func shortHelp(root *cobra.Command) error {
	text := root.Long + "\n"
	for _, group := range root.Groups() {
		if group.ID != command.KafkaGroup {
			text += "\n" + group.Title + "\n  " + namesIn(root, group.ID) + "\n"
		}
	}
	text += "\n`millrace --help` describes all commands, and lists Kafka's own tools, such as `millrace kafka-topics`. `millrace COMMAND --help` describes one.\n"
	_, err := io.WriteString(root.OutOrStdout(), command.FitHelp(text))
	return err
}

// commandsIn returns the commands of a section of the help.
func commandsIn(root *cobra.Command, group string) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(root.Commands()), func(c *cobra.Command) bool { return c.GroupID != group || !c.IsAvailableCommand() })
}

func namesIn(root *cobra.Command, group string) string {
	var names []string
	for _, c := range commandsIn(root, group) {
		names = append(names, c.Name())
	}
	return strings.Join(names, ", ")
}

// rootHelp is what `millrace --help` prints. It only names Kafka's tools, because their users know them.
func rootHelp(root *cobra.Command) string {
	var b strings.Builder
	fmt.Fprintln(&b, root.Long)
	for _, group := range append(slices.Clip(root.Groups()), &cobra.Group{Title: "Additional Commands:"}) {
		fmt.Fprintf(&b, "\n%s\n", group.Title)
		if group.ID == command.KafkaGroup {
			fmt.Fprintf(&b, "  %s\n", namesIn(root, group.ID))
			continue
		}
		for _, c := range commandsIn(root, group.ID) {
			fmt.Fprintf(&b, "  %-*s %s\n", c.NamePadding(), c.Name(), c.Short)
		}
	}
	return b.String() + "\n`millrace COMMAND --help` describes a command.\n"
}

// wrapHelp makes the help of all commands fit the screen.
func wrapHelp(root *cobra.Command) {
	plain := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		out := cmd.OutOrStdout()
		var text strings.Builder
		if cmd == root {
			text.WriteString(rootHelp(root))
		} else {
			cmd.SetOut(&text)
			plain(cmd, args)
			cmd.SetOut(out)
		}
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

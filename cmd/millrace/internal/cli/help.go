package cli

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// screenWidth is the width of a terminal that has not been resized.
const screenWidth = 80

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
		if group.ID != kafkaGroup {
			text += "\n" + group.Title + "\n  " + strings.Join(names, ", ") + "\n"
		}
	}
	text += "\n`millrace --help` describes all commands, and lists Kafka's own tools, such as `millrace kafka-topics`. `millrace COMMAND --help` describes one.\n"
	_, err := io.WriteString(root.OutOrStdout(), fitHelp(text))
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
		io.WriteString(out, fitHelp(alignCommands(cmd, text.String())))
	})
}

// alignCommands lays out the subcommands again, with a column as wide as each group needs. Cobra pads all groups alike, and
// leaves a single space after the longest name, which fitHelp would not take for a column.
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

// helpRow matches an indented line. The first group is its indent and, in a list of flags or commands, the first column.
var helpRow = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^( +(?:\S.*?  +)?)(\S.*)$`)
})

// narrowestColumn is the least room for the second column of a row. With less, that column starts on the next line.
const narrowestColumn = 36

// fitHelp fills the paragraphs of a help text and wraps its indented rows. Examples stay on one line, so that they can be copied.
func fitHelp(text string) string {
	var b strings.Builder
	paragraph, examples := "", false
	for line := range strings.Lines(text + "\n\n") {
		line = strings.TrimRight(line, " \n")
		row := helpRow().FindStringSubmatch(line)
		if row == nil && line != "" {
			paragraph, examples = paragraph+" "+line, line == "Examples:"
			continue
		}
		if paragraph != "" {
			fill(&b, "", 0, paragraph)
			paragraph = ""
		}
		switch {
		case line == "" || examples || utf8.RuneCountInString(line) <= screenWidth:
			b.WriteString(line + "\n")
		case utf8.RuneCountInString(row[1]) > screenWidth-narrowestColumn:
			const indent = screenWidth - narrowestColumn
			b.WriteString(strings.TrimRight(row[1], " ") + "\n")
			fill(&b, strings.Repeat(" ", indent), indent, row[2])
		default:
			fill(&b, row[1], utf8.RuneCountInString(row[1]), row[2])
		}
	}
	return strings.TrimRight(b.String(), "\n") + "\n"
}

// fill writes the words of text after first, in as many lines as they need. The lines after the first are indented.
func fill(w io.Writer, first string, indent int, text string) {
	line := first
	for i, word := range strings.Fields(text) {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > screenWidth:
			io.WriteString(w, line+"\n")
			line = strings.Repeat(" ", indent) + word
		default:
			line += " " + word
		}
	}
	io.WriteString(w, line+"\n")
}

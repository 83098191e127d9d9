package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

func TestHelpFitsTheScreen(t *testing.T) {
	t.Parallel()
	help := func(root *cobra.Command, path []string) string {
		var out strings.Builder
		root.SetOut(&out)
		root.SetArgs(append(path, "--help"))
		if err := root.Execute(); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	var check func(*cobra.Command)
	check = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			check(sub)
		}
		if c.DisableFlagParsing { // Kafka's tools print their own help
			return
		}
		text := help(Root(), strings.Fields(c.CommandPath())[1:])
		for line := range strings.SplitSeq(text, "\n") {
			if utf8.RuneCountInString(line) > command.ScreenWidth && !strings.Contains(c.Example, line) {
				t.Errorf("%s: %q is too long", c.CommandPath(), line)
			}
		}
		if words := strings.Join(strings.Fields(text), " "); !strings.Contains(words, strings.Join(strings.Fields(c.Long), " ")) || !strings.Contains(text, c.Example) {
			t.Errorf("%s: the help has lost text:\n%s", c.CommandPath(), text)
		}
	}
	check(Root())
}

func TestHelpWithoutArgumentsIsShort(t *testing.T) {
	code, out, _ := millrace(t)
	if code != 0 || strings.Count(out, "\n") > 23 || !strings.Contains(out, "millrace up ") || !strings.Contains(out, "doctor") || !strings.Contains(out, "`millrace --help`") {
		t.Errorf("code %d, printed\n%s", code, out)
	}
}

// The code has names for its own parts that mean nothing to a user.
func TestHelpUsesTheUsualWords(t *testing.T) {
	t.Parallel()
	private := regexp.MustCompile(`(?i)\b(guest|room|floor|gate|seat|seam)s?\b`)
	var check func(*cobra.Command)
	check = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			check(sub)
		}
		_, out, said := millrace(t, append(strings.Fields(c.CommandPath())[1:], "--help")...)
		if word := private.FindString(c.Short + "\n" + out + said); word != "" {
			t.Errorf("the help of %s has the word %q", c.CommandPath(), word)
		}
	}
	check(Root())
}

func TestHelpKeepsDescriptionsOutOfTheColumnOfCommands(t *testing.T) {
	_, out, _ := millrace(t, "--help")
	if lines := strings.Count(out, "\n"); lines > 70 || !strings.Contains(out, "kafka-topics") {
		t.Errorf("the help has %d lines:\n%s", lines, out)
	}
	_, list, _ := strings.Cut(out, "Run a node:")
	list, _, _ = strings.Cut(list, "Kafka's own tools")
	root := Root()
	for _, row := range regexp.MustCompile(`(?m)^  (\S+)(.?.?)`).FindAllStringSubmatch(list, -1) {
		if !slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == row[1] }) || row[2] != "  " {
			t.Errorf("a line begins with %q", row[0])
		}
	}
}

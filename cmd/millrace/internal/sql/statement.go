package sql

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// maxStatement is the size limit of a file with a statement.
const maxStatement = 1 << 20

// statement returns the statement of `millrace sql`, from its argument, a file or stdin.
func (o *sqlOptions) statement(cmd *cobra.Command, args []string) (string, error) {
	missing := command.Usagef("%s needs a statement: in quotes, in --file FILE, or on stdin", cmd.CommandPath())
	file := o.statementFile
	switch {
	case file != "" && len(args) > 0:
		return "", command.Usagef("%s takes a statement or --file, not both", cmd.CommandPath())
	case file != "":
	case len(args) == 0 && command.Terminal(cmd.InOrStdin()):
		return "", missing
	case len(args) == 0:
		file = "-"
	case args[0] == "-" || namesSQLFile(args[0]):
		file = args[0]
	default:
		return smallfile.TrimMark(args[0]), nil // "$(cat FILE)" keeps a byte-order mark
	}
	name, in := "stdin", cmd.InOrStdin()
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return "", err
		}
		defer f.Close()
		name, in = file, f
	}
	data, err := io.ReadAll(io.LimitReader(in, maxStatement+1))
	if err != nil {
		return "", fmt.Errorf("cannot read %s: %w", name, err)
	}
	text, err := smallfile.Text(data, smallfile.SQL)
	switch {
	case len(data) > maxStatement:
		return "", fmt.Errorf("cannot read %s: it has more than %d bytes", name, maxStatement)
	case err != nil:
		return "", fmt.Errorf("cannot read %s: %w", name, err)
	case strings.TrimSpace(text) == "":
		return "", command.Usagef("%s is empty; %w", name, missing)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), nil
}

// namesSQLFile reports whether an argument is the name of a .sql file. A statement may end so too: select * from logs.sql.
func namesSQLFile(arg string) bool {
	if !strings.HasSuffix(strings.ToLower(arg), ".sql") {
		return false
	}
	_, err := os.Stat(arg)
	return err == nil || len(strings.Fields(arg)) == 1
}

// KeepComments puts a space before a statement that begins with a -- comment, so that it is not parsed as a flag.
func KeepComments(root *cobra.Command, args []string) []string {
	sql, _, err := root.Find(args)
	if err != nil || sql.Name() != "sql" {
		return args
	}
	args = slices.Clone(args)
	for i, arg := range args {
		rest, dashes := strings.CutPrefix(arg, "--")
		if name, _, _ := strings.Cut(rest, "="); dashes && strings.Contains(rest, "\n") && sql.Flag(name) == nil {
			args[i] = " " + arg
		}
	}
	return args
}

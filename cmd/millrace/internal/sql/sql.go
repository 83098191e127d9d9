// Package sql is `millrace sql`.
package sql

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// exitIncomplete is the exit code of an answer that is incomplete.
const exitIncomplete = 3

// sqlOptions are the flags of `millrace sql`.
type sqlOptions struct {
	command.Connection
	registry      schema.RegistryFlag
	output        string
	budget        []string
	follow        bool
	statementFile string
}

func Command() *cobra.Command {
	var o sqlOptions
	cmd := &cobra.Command{
		Use:   "sql [STATEMENT]",
		Short: "Run a SQL query over topics",
		Long: `Sql runs select statements: those in its argument, in --file, or on stdin, with semicolons between them.
Topics are the tables, and the fields of their JSON, Avro or Protobuf values are the columns, with
key, value, headers, rowtime, rowpartition and rowoffset. Expressions are PostgreSQL's, and times are in UTC. It reads committed
records up to the end offsets that the topics have when it starts. table(TOPIC) has the last record of each key, and captured(TOPIC)
the current rows of a table under change data capture. "explain select" says what would be read. "describe TOPIC" lists the columns.

A query may take 30 s, fetch 2 GiB and keep 256 MiB in memory. If it cannot read all relevant records, it prints what it has,
says in its last line, and if it can in its first, that the answer is incomplete, and exits with 3. So does a table whose
topic has lost its first records.`,
		Example: `  millrace sql "select * from orders limit 10"
  millrace sql "select region, count(*) from orders group by 1" -o csv
  millrace sql "select * from orders where amount > 100" --follow
  millrace sql "select count(distinct key) from orders" --budget time=10m
  millrace sql --file report.sql`,
		GroupID:           command.ClientGroup,
		Args:              command.Arguments(0, 1, "a statement in quotes"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			statement, err := o.statement(cmd, args)
			if err != nil {
				return err
			}
			return o.run(cmd, statement)
		},
	}
	o.Flags(cmd)
	o.registry.Flag(cmd)
	f := cmd.Flags()
	f.StringVar(&o.statementFile, "file", "", "a `FILE` with statements; - is stdin")
	f.StringVarP(&o.output, "output", "o", "table", "the `FORMAT` to print: table, csv, parquet, or json, one object in each line")
	f.StringSliceVar(&o.budget, "budget", nil, "`LIMITS` that override time=30s,bytes=2GiB,memory=256MiB; the value none removes one limit, or all")
	f.BoolVarP(&o.follow, "follow", "f", false, "do not stop at the end; print new records as they arrive, without a limit of time or bytes")
	cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "csv", "json", "parquet"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("budget", cobra.FixedCompletions([]string{"time=", "bytes=", "memory=", "none"}, cobra.ShellCompDirectiveNoSpace))
	return cmd
}

// limits reads --budget.
func (o *sqlOptions) limits() (b scan.Budget, err error) {
	if b = (scan.Budget{Time: 30 * time.Second, Bytes: 2 << 30, Memory: 256 << 20}); o.follow {
		b.Time, b.Bytes = 0, 0
	}
	for _, word := range o.budget {
		key, value, _ := strings.Cut(strings.TrimSpace(word), "=")
		switch size := map[string]*int64{"bytes": &b.Bytes, "memory": &b.Memory}[key]; {
		case word == "none":
			b = scan.Budget{}
		case size != nil && value == "none":
			*size = 0
		case size != nil:
			if *size, err = command.ParseSize(key+" in --budget", value); err != nil {
				return b, err
			}
		case key == "time" && value == "none":
			b.Time = 0
		case key == "time":
			if b.Time, _ = amount.ParseDuration(value); b.Time <= 0 {
				return b, command.Usagef("time in --budget is %q; it is a duration such as 90s or 10m", value)
			}
		default:
			return b, command.Usagef("--budget has %q; it is a list such as time=10m,bytes=50GiB,memory=1GiB, or none", word)
		}
	}
	return b, nil
}

func (o *sqlOptions) run(cmd *cobra.Command, text string) error {
	out, err := newResultWriter(o.output, cmd.OutOrStdout(), cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	if out.parquet != nil {
		defer out.parquet.close()
	}
	cfg := query.Config{Follow: o.follow, LeaderTimeout: 15 * time.Second} // Kafka notices a lost broker after 9 s
	if cfg.Budget, err = o.limits(); err != nil {
		return err
	}
	if o.follow {
		cfg.LeaderTimeout = 2 * time.Minute
	}
	statements, err := syntax.Split(text) // before the cluster is asked
	if err != nil {
		return pointAt(text, err)
	}
	if o.follow && len(statements) > 1 {
		return command.Usagef("--follow takes one statement, but there are %d", len(statements))
	}
	if out.parquet != nil && (o.follow || len(statements) > 1) {
		return command.Usagef("--output parquet writes one file, so it takes one statement and no --follow")
	}
	if err := o.registry.Lookups(&cfg); err != nil {
		return err
	}
	cl, err := o.Open(cmd, sqlClientOptions)
	if err != nil {
		return err
	}
	defer cl.Close()
	cfg.Client = cl.Client
	ctx := cmd.Context()
	for i, statement := range statements {
		q, err := query.Prepare(ctx, cfg, statement.String())
		if missing, is := errors.AsType[*scan.Missing](err); is {
			if _, unknown := cl.Topic(ctx, missing.Topic); unknown != nil {
				return unknown
			}
		}
		if err != nil {
			return pointAt(text, err)
		}
		if i > 0 {
			out.separate()
		}
		switch complete, err := out.run(ctx, q, o.follow); {
		case err != nil:
			return err
		case !complete && ctx.Err() != nil:
			return command.ExitCode(command.Interrupted(ctx))
		case !complete:
			return command.ExitCode(exitIncomplete)
		}
	}
	return nil
}

// sqlClientOptions reads the two properties of consumers that concern a query.
func sqlClientOptions(p dial.Properties) ([]kgo.Opt, error) {
	if level := p["isolation.level"]; level != "" && level != "read_committed" {
		return nil, command.Usagef("isolation.level is %s, but a query always reads committed records", level)
	}
	limit, err := unpack.Limit(p)
	return []kgo.Opt{unpack.Option(limit)}, err
}

// pointAt makes the error of a statement one of the command line, and shows its position. Other errors stay as they are.
func pointAt(statement string, err error) error {
	if _, refused := errors.AsType[*query.Failure](err); refused {
		return command.Usagef("%w", err)
	}
	mistake, is := errors.AsType[*syntax.Error](err)
	if !is {
		return err
	}
	line := []rune(strings.Map(func(c rune) rune { return max(c, ' ') }, strings.Split(statement, "\n")[mistake.Line-1]))
	from := max(0, mistake.Column-1-40)
	shown := strings.TrimRight(string(line[from:min(len(line), from+66)]), " ")
	return command.Usagef("%w\n  %s\n  %s^", err, shown, strings.Repeat(" ", mistake.Column-1-from))
}

package capture

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// verifier implements `capture verify`.
type verifier struct {
	signaler
	settings rowdiff.Comparison
	sink     string
	where    string
	output   command.OutputFlag
}

// tableResult is the output for one table in one sink.
type tableResult struct {
	rowdiff.Table
	Sink  string `json:"sink"`
	Where string `json:"where,omitempty"`
	rowdiff.Result
}

// passed reports whether everything that the settings ask for was compared, and is equal.
func (t *tableResult) passed() bool {
	return t.Refusal == "" && t.Equal() && t.Undecided+len(t.Withheld)+len(t.Unfed) == 0
}

// settled reports whether the sink has no stale rows. A row that keeps changing does not count, because each change overwrites it.
func (t *tableResult) settled() bool {
	return t.Refusal == "" && t.Equal() && len(t.Withheld) == 0 && (t.KeepsExtra == "" || t.MayBeShared)
}

func verifyCommand() *cobra.Command {
	var v verifier
	cmd := &cobra.Command{
		Use: "verify [TABLE…]", Short: "Compare captured tables with their copies in JDBC sinks",
		Long: `Verify compares every row and column of these tables, or of all, with the tables that Debezium's JDBC sink writes.
Applications and connectors keep running. A row is reported only if it still differs after both connectors have caught up.
The exit code is 1 if differences remain, or if a table, a column or a row could not be compared.

With --repair the worker writes the source's rows to the sink's database, and deletes the rows that the source lacks.
Topics are not changed. If the connector has findings about a table that is then equal in all sinks, its task restarts to clear them.

--where is for a sink that keeps archived rows, such as those of a detached partition. A row that only the sink has is then a difference,
and is deleted by --repair, only if it meets the condition. Every row of the source is still compared. The condition compares columns of
the sink's table with numbers or quoted constants, and may join comparisons with AND. A time for a column with a time zone needs its offset.`,
		Example: `  millrace capture verify
  millrace capture verify orders --repair --rate 2000
  millrace capture verify orders --where "created_at >= '2026-01-01 00:00+09'"`,
		Args: cobra.ArbitraryArgs, ValidArgsFunction: cobra.NoFileCompletions, RunE: v.run,
	}
	f := cmd.Flags()
	f.StringVar(&v.sink, "sink", "", "the `NAME` of the sink connector (default all that consume the tables)")
	command.WhereFlag(f, &v.where, "the `CONDITION` for the sink's rows that the source must have too (default all)")
	f.BoolVar(&v.settings.Repair, "repair", false, "correct the rows that differ, and delete those that only the sink has")
	f.IntVar(&v.settings.RowsPerSecond, "rate", 20_000, "the maximum number of `ROWS` to read per second; 0: no limit")
	f.IntVar(&v.settings.ChunkRows, "chunk-size", 2000, "the maximum number of `ROWS` of one query")
	command.DurationFlag(f, &v.settings.Wait, "wait", 5*time.Minute, "how long the connectors may take to catch up")
	v.output.Flag(cmd, "text")
	v.flags(cmd)
	return cmd
}

func (v *verifier) run(cmd *cobra.Command, tables []string) error {
	if s := v.settings; s.ChunkRows < 1 || s.ChunkRows > rowdiff.MaxRows || s.RowsPerSecond < 0 || s.Wait <= 0 {
		return command.Usagef("--chunk-size must be from 1 to %d, --rate at least 0, and --wait positive", rowdiff.MaxRows)
	}
	if cmd.Flags().Changed("where") { // an empty condition is a mistake, and must not select all rows
		var err error
		if v.settings.Where, err = rowdiff.ParseConditions(v.where); err != nil {
			return command.Usagef("--where: %v", err)
		}
		if len(tables) == 0 {
			return command.Usagef("--where needs the names of the tables that it applies to")
		}
	}
	v.settings.Repair = v.settings.Repair && !command.DryRun(cmd)
	all, err := v.plan(cmd, tables)
	if err != nil {
		return err
	}
	before, err := v.Report(cmd, v.name)
	if err != nil {
		return err
	}
	failed, settled := 0, map[string]bool{}
	for _, t := range all {
		if err := v.compare(cmd, &t); err != nil {
			return fmt.Errorf("comparing %s with the sink %s: %w", t.Name, t.Sink, err)
		}
		if !t.passed() {
			failed++
		}
		others, seen := settled[t.Name]
		settled[t.Name] = (others || !seen) && t.settled()
		if v.settings.Repair && t.settled() && t.Findings != "" {
			step := rowdiff.Request{Step: rowdiff.Dismiss, Sink: t.Sink, Table: t.Target, Topic: t.Topic, Findings: t.Findings}
			if _, err := v.CompareRows(cmd, v.name, step); err != nil {
				return fmt.Errorf("clearing the findings of %s: %w", t.Sink, err)
			}
		}
	}
	if v.settings.Repair && v.sink == "" && before != nil {
		if err := v.clearFindings(cmd, all, settled, before); err != nil {
			return fmt.Errorf("clearing the findings of %s: %w", v.name, err)
		}
	}
	if v.sink == "" {
		if err := v.nameOtherSinks(cmd, all); err != nil {
			return err
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d tables differ or were not compared", failed, len(all))
	}
	return nil
}

// nameOtherSinks names the consumers of the tables that the command cannot compare.
func (v *verifier) nameOtherSinks(cmd *cobra.Command, all []tableResult) error {
	others, err := v.NamesOf(cmd, func(props map[string]string) bool {
		return !isJDBCSink(props) && slices.ContainsFunc(all, func(t tableResult) bool { return mayConsume(props, t.Topic) })
	})
	if len(others) > 0 {
		cmd.PrintErrf("These sinks were not compared, because they do not have Debezium's JDBC class: %s.\n", strings.Join(others, ", "))
	}
	return err
}

func isJDBCSink(props map[string]string) bool {
	class := strings.TrimSpace(props["connector.class"])
	return class == "io.debezium.connector.jdbc.JdbcSinkConnector" || strings.HasPrefix(class, "DebeziumJdbcSink")
}

// mayConsume reports whether a connector subscribes to a topic. An expression that only Java reads counts as a match.
func mayConsume(props map[string]string, topic string) bool {
	if expression := strings.TrimSpace(props["topics.regex"]); expression != "" {
		matches, err := regexp.MatchString("^(?:"+expression+")$", topic)
		return matches || err != nil
	}
	return slices.Contains(strings.Fields(strings.ReplaceAll(props["topics"], ",", " ")), topic)
}

// plan returns an empty result for each table and sink. Each name of the command line must match a table.
func (v *verifier) plan(cmd *cobra.Command, names []string) (all []tableResult, _ error) {
	props, err := v.find(cmd)
	sinks := []string{v.sink}
	if err == nil && v.sink == "" {
		sinks, err = v.NamesOf(cmd, isJDBCSink)
	}
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names = []string{"*.*"}
	}
	patterns, _ := productOf(props).patterns(".*", names)
	for i, pattern := range patterns {
		matched := false
		for _, sink := range sinks {
			found, err := v.CompareRows(cmd, v.name, rowdiff.Request{Step: rowdiff.Plan, Sink: sink, Table: pattern})
			if err != nil {
				return nil, fmt.Errorf("sink %s: %w", sink, err)
			}
			for _, t := range found.Tables {
				matched = true
				if !slices.ContainsFunc(all, func(known tableResult) bool { return known.Name == t.Name && known.Sink == sink }) {
					all = append(all, tableResult{Table: t, Sink: sink, Where: v.where})
				}
			}
		}
		if !matched {
			return nil, fmt.Errorf("%s matches no table that %s captures and that a JDBC sink of Debezium's class consumes", names[i], v.name)
		}
	}
	return all, nil
}

// compare fills in a result and prints it. A repair of more rows than a comparison keeps takes several passes.
func (v *verifier) compare(cmd *cobra.Command, t *tableResult) (err error) {
	c := v.settings
	c.Table = t.Table
	c.Send = func(_ context.Context, step rowdiff.Request) (rowdiff.Response, error) {
		step.Sink = t.Sink
		return v.CompareRows(cmd, v.name, step)
	}
	for again := true; again && err == nil; again = t.Incomplete && t.Repaired > 0 {
		if t.Refusal == "" {
			progress := command.NewProgress(cmd.ErrOrStderr())
			c.Progress = progress.Line
			t.Result, err = c.Run(cmd.Context())
			progress.End()
		}
		if err != nil && cmd.Context().Err() == nil && !errors.Is(err, rowdiff.ErrLag) { // the other tables are still compared
			t.Refusal, t.Incomplete, err = err.Error(), false, nil
		}
		if err == nil {
			t.Differences = command.List(t.Differences)
			for i := range t.Differences {
				t.Differences[i].State = ""
			}
			err = v.output.Print(cmd, t, t.text())
		}
	}
	return err
}

func (t *tableResult) text() string {
	const maxListed = 20
	if t.Refusal != "" && len(t.Differences) > 0 {
		return fmt.Sprintf("%s has %s in the sink %s, and then a step has failed: %s.\n",
			t.Name, amount.Of(int64(len(t.Differences)), "difference"), t.Sink, t.Refusal)
	}
	if t.Refusal != "" {
		return fmt.Sprintf("%s is not compared with the sink %s: %s.\n", t.Name, t.Sink, t.Refusal)
	}
	lines := []string{fmt.Sprintf("%s and %s of the sink %s: %s compared, %s, %d repaired.",
		t.Name, t.Target, t.Sink, amount.Of(int64(t.Rows), "row"), amount.Of(int64(len(t.Differences)), "difference"), t.Repaired)}
	for _, d := range t.Differences[:min(len(t.Differences), maxListed)] {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%-9s  %s  %s", d.Kind, d.Key, strings.Join(d.Columns, ", "))))
	}
	if len(t.Differences) > maxListed {
		lines = append(lines, "--output json lists all differences.")
	}
	if slices.ContainsFunc(t.Differences, func(d rowdiff.Difference) bool { return d.Kind == rowdiff.Lossy }) {
		lines = append(lines, "A lossy row has a value that the source connector cannot convert exactly, so --repair does not correct it.")
	}
	if len(t.Omitted) > 0 {
		lines = append(lines, "The source connector does not capture these columns: "+strings.Join(t.Omitted, ", ")+".")
	}
	if len(t.Unfed) > 0 {
		lines = append(lines, "The sink's table has these of them, which were not compared: "+strings.Join(t.Unfed, ", ")+
			". Capture them, or add them to column.exclude.list.")
	}
	if len(t.Withheld) > 0 {
		lines = append(lines, "These columns were not compared, because the source connector hides them by a former name or type: "+
			strings.Join(t.Withheld, ", ")+". `millrace connect explain` says how to hide or publish them.")
	}
	if t.Undecided > 0 {
		lines = append(lines, fmt.Sprintf("%s changed too often to be compared: %s.",
			amount.Of(int64(t.Undecided), "row"), t.UndecidedKeys[:min(len(t.UndecidedKeys), maxListed)]))
	}
	if t.SinkFailed {
		lines = append(lines, "A task of the sink had failed, so its backlog counts as differences. After a repair, run `millrace connect restart`.")
	}
	if t.Incomplete {
		lines = append(lines, "The comparison has ended early, because too many rows were not equal.")
	}
	if t.Where != "" {
		lines = append(lines, "Rows that only the sink has were looked for only where "+t.Where+".")
	}
	if t.MayBeShared && !t.Equal() {
		lines = append(lines, "--repair does not delete extra rows: "+t.KeepsExtra+".")
	}
	if t.KeepsExtra != "" && !t.MayBeShared {
		lines = append(lines, "Rows that only the sink has were not looked for: "+t.KeepsExtra+".")
		if t.Findings != "" {
			lines = append(lines, "So the sink's findings about the table stay until `millrace connect dismiss` clears them.")
		}
	}
	return strings.Join(lines, "\n  ") + "\n"
}

// clearFindings dismisses the findings about the settled tables, unless a table has got another during the comparison, or has
// a sink that was not compared.
func (v *verifier) clearFindings(cmd *cobra.Command, all []tableResult, settled map[string]bool, before *connect.Report) error {
	after, err := v.Report(cmd, v.name)
	if after == nil {
		return err
	}
	var tables []string
	for _, table := range slices.Sorted(maps.Keys(settled)) {
		pattern := regexp.MustCompile(`^The (rows|topic|copy|primary key) of (further .* )?` + regexp.QuoteMeta(table) + `[ ,.]`)
		about := slices.DeleteFunc(slices.Clone(after.Findings), func(f string) bool { return !pattern.MatchString(f) })
		isNew := func(f string) bool { return !slices.Contains(before.Findings, f) }
		if !settled[table] || len(about) == 0 || slices.ContainsFunc(about, isNew) {
			continue
		}
		topic := all[slices.IndexFunc(all, func(t tableResult) bool { return t.Name == table })].Topic
		others, err := v.NamesOf(cmd, func(props map[string]string) bool { return !isJDBCSink(props) && mayConsume(props, topic) })
		if err != nil {
			return err
		}
		if len(others) > 0 {
			cmd.PrintErrf("The findings about %s stay, because %s also consumed it. Correct those copies, and run `millrace capture dismiss`.\n",
				table, strings.Join(others, ", "))
			continue
		}
		tables = append(tables, table)
	}
	if tables == nil {
		return nil
	}
	if v.output.JSON {
		cmd.SetOut(cmd.ErrOrStderr())
	}
	return v.dismiss(cmd, tables)
}

package view

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// creator is the command view create.
type creator struct {
	command.Connection
	registry        schema.RegistryFlag
	memory          memoryFlag
	spec            view.Spec
	types, settings []string
	noWait          bool
}

func createCommand() *cobra.Command {
	var c creator
	cmd := &cobra.Command{
		Use: "create NAME --key COLUMN,… QUERY", Short: "Run a query, propose the types of its columns, and create a view of it",
		Long: `Create runs the query with your credentials, to propose a type for each column that --column does not declare. Then it creates the
view, and waits for its first refresh. With --dry-run it prints the view as a manifest for "millrace apply" instead.

The query reads each topic as stream(TOPIC) for all records, table(TOPIC) for the last record of each key, or captured(TOPIC) for the rows
of a table under change data capture. The view itself reads and writes with the credentials of a connector, which --set can give it.

To change a view, apply its manifest. "millrace apply --export --kinds MaterializedView" prints it.`,
		Example: `  millrace view create revenue --key region "select region, sum(amount) as total from stream(orders) group by 1"
  millrace view create paid --key id --every 10s --column 'amount=numeric(12,2)' --dry-run "select id, amount from table(orders)"`,
		Args: command.Arguments(2, 2, "a name and a query in quotes"), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: withWorker(c.run),
	}
	c.Flags(cmd)
	c.registry.Flag(cmd)
	c.memory.add(cmd)
	workerFlag(cmd)
	command.DryRunFlag(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&c.spec.Key, "key", nil, "the `COLUMNS` that identify a row")
	f.StringArrayVar(&c.types, "column", nil, "the type of a column as `NAME=TYPE`, in place of the proposed one; may be repeated")
	command.DurationFlag(f, &c.spec.Every, "every", view.DefaultEvery, "the interval of refreshes")
	f.StringVar(&c.spec.Format, "format", view.JSON, "the `FORMAT` of the records: json, with a schema in each record, or avro")
	f.StringArrayVar(&c.settings, "set", nil, "a setting of the connector as `KEY=VALUE`, such as refresh.timeout.ms=600000")
	f.BoolVar(&c.noWait, "no-wait", false, "do not wait for the first refresh")
	cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions([]string{view.JSON, view.Avro}, cobra.ShellCompDirectiveNoFileComp))
	for _, flag := range []string{"key", "column", "set"} {
		cmd.RegisterFlagCompletionFunc(flag, cobra.NoFileCompletions)
	}
	return cmd
}

func (c *creator) run(cmd *cobra.Command, w worker, args []string) error {
	c.spec.Name, c.spec.Query = args[0], args[1]
	if err := c.declare(cmd); err != nil {
		return err
	}
	ctx := cmd.Context()
	var existing map[string]string
	if err := w.get(ctx, pathOf(c.spec.Name)+"/config", &existing); err != nil {
		return err
	}
	if existing != nil {
		return fmt.Errorf("a view or a connector %s already exists; `millrace apply` changes one", c.spec.Name)
	}
	if err := c.propose(cmd); err != nil {
		return err
	}
	v, err := view.Parse(c.spec.Props())
	if err != nil {
		return command.Usagef("%w", err)
	}
	if command.DryRun(cmd) {
		for key, value := range c.spec.Config {
			c.spec.Config[key] = redact.Setting(key, value, "STRING")
		}
		return manifest.WriteView(cmd.OutOrStdout(), c.spec)
	}
	if address := apply.RegistryURL(cmd); address != "" && c.spec.Config[view.RegistryKey] == "" {
		c.spec.Config[view.RegistryKey] = address
	}
	props := c.spec.Props()
	if c.spec.Format == view.Avro && props[view.RegistryKey] == "" {
		return command.Usagef("--format avro needs a schema registry; give --registry")
	}
	if err := w.call(ctx, http.MethodPost, "/connectors", map[string]any{"name": v.Name, "config": props}, nil); err != nil {
		return redact.Error(err, redact.Secrets(props)...)
	}
	var columns []string
	for _, column := range v.Columns {
		columns = append(columns, column.Name+" "+column.Type)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Created the view %s (%s).\n", v.Name, strings.Join(columns, ", "))
	if c.noWait {
		return nil
	}
	return awaitRefresh(cmd, w, v)
}

// declare reads the flags and the query's columns, and asks no cluster.
func (c *creator) declare(cmd *cobra.Command) (err error) {
	switch {
	case len(c.spec.Key) == 0:
		return command.Usagef("%s needs --key with the columns that identify a row", cmd.CommandPath())
	case c.spec.Format != view.JSON && c.spec.Format != view.Avro:
		return command.Usagef("--format is %q; it is json or avro", c.spec.Format)
	case c.spec.Every < 100*time.Millisecond:
		return command.Usagef("--every is %v; it is at least 100ms", c.spec.Every)
	}
	outline, err := query.Check(c.spec.Query)
	if err != nil {
		return command.Usagef("%w", err)
	}
	if outline.Columns != nil {
		if err := c.declareColumns(outline.Columns); err != nil {
			return err
		}
	}
	if c.spec.Config, err = command.KeyValues("--set", c.settings); err != nil {
		return err
	}
	props := c.spec.Props()
	for _, key := range command.SortedKeys(c.spec.Config) {
		if props[key] != c.spec.Config[key] {
			return command.Usagef("--set has %s, which the command sets itself", key)
		}
	}
	return nil
}

// declareColumns takes the columns of the query, and gives them the types of the flags.
func (c *creator) declareColumns(names []string) error {
	types, err := command.KeyValues("--column", c.types)
	if err != nil {
		return err
	}
	for _, name := range slices.Concat(c.spec.Key, command.SortedKeys(types)) {
		if !slices.Contains(names, name) {
			return command.Usagef("the query has no column %s; it has %s", name, strings.Join(names, ", "))
		}
	}
	c.spec.Columns = nil
	for _, name := range names {
		c.spec.Columns = append(c.spec.Columns, view.Column{Name: name, Type: types[name]})
	}
	return nil
}

// propose runs the query, and fills in the types that are not declared.
func (c *creator) propose(cmd *cobra.Command) error {
	cfg, err := c.memory.config()
	if err != nil {
		return err
	}
	if err := c.registry.Lookups(&cfg); err != nil {
		return err
	}
	cl, err := c.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	cfg.Client, cfg.Strict = cl.Client, true
	q, err := query.Prepare(cmd.Context(), cfg, c.spec.Query)
	if missing, is := errors.AsType[*scan.Missing](err); is {
		if _, unknown := cl.Topic(cmd.Context(), missing.Topic); unknown != nil {
			return unknown
		}
	}
	if err != nil {
		return err
	}
	if err := c.declareColumns(q.Columns()); err != nil {
		return err
	}
	var proposals []view.Proposal
	for _, t := range q.Types() {
		proposals = append(proposals, view.Proposal{Of: t.ID})
	}
	a, err := q.Stream(cmd.Context(), func(row query.Row) error {
		for i := range proposals {
			proposals[i].Observe(row[i])
		}
		return nil
	}, nil)
	if err != nil {
		return err
	}
	if len(a.Incomplete) > 0 {
		return errors.New("the answer of the query is incomplete. " + strings.Join(a.Incomplete, " "))
	}
	for i, column := range c.spec.Columns {
		if column.Type != "" {
			continue
		}
		if c.spec.Columns[i].Type = proposals[i].Type(); c.spec.Columns[i].Type == "" {
			return fmt.Errorf("no row has a value for the column %s, so its type is unknown; declare it with --column %[1]s=TYPE", column.Name)
		}
	}
	return nil
}

// awaitRefresh waits until a view has completed a refresh, or says why it has not.
func awaitRefresh(cmd *cobra.Command, w worker, v *view.View) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), v.Timeout+time.Minute)
	defer cancel()
	for backoff := retry.Between(50*time.Millisecond, time.Second); backoff.Wait(ctx) == nil; {
		s, err := v.Status(ctx, w.get)
		switch {
		case err != nil:
			return err
		case s.State == "blocked" || s.State == "failed":
			return fmt.Errorf("the view has no result yet, and keeps trying. %s", strings.Join(s.Problems, " "))
		case s.Current:
			for _, note := range s.Notes {
				cmd.PrintErrln(note)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "The topic %s has %s.\n", v.Name, amount.Of(s.Refresh.Rows, "row"))
			return err
		}
	}
	if err := cmd.Context().Err(); err != nil {
		return err
	}
	return fmt.Errorf("the view has not completed a refresh yet; `millrace view status %s` shows its state", v.Name)
}

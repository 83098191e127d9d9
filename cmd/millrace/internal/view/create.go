package view

import (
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
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/redact"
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
		Use: "create NAME {--key COLUMN,… | --append} QUERY", Short: "Create a view of a query, with a proposed plan and types",
		Long: `Create reads the query's topics with your credentials, to propose a type for each column that --column does not declare. Then it
creates the view, and waits until it has caught up. With --dry-run it prints the view as a manifest for "millrace apply" instead.

The view is stored if its query allows that: it keeps its state in the topic NAME-state, so that its streams may expire.
With --key, its topic is compacted and has the last record of each row. With --append, it gets one record for each new row.

The query reads each topic as stream(TOPIC) for all records, table(TOPIC) for the last record of each key, or captured(TOPIC) for the rows
of a table under change data capture. The view itself reads and writes with the credentials of a connector, which --set can give it.

To change a view, apply its manifest. "millrace apply --export --kinds MaterializedView" prints it.`,
		Example: `  millrace view create revenue --key region "select region, sum(amount) as total from stream(orders) group by 1"
  millrace view create large --append --rejects large-rejects "select id, amount from stream(orders) where amount > 1000"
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
	f.StringSliceVar(&c.spec.Key, "key", nil, "the `COLUMNS` that identify a row; with --append they only choose the partition")
	f.BoolVar(&c.spec.Append, "append", false, "write each new row once, for a query that never changes a row")
	f.BoolVar(&c.spec.Stored, "stored", false, "keep the state in a topic; --stored=false declines that (default: if the query allows it)")
	f.StringVar(&c.spec.Rejects, "rejects", "", "the `TOPIC` for bad and late records, which otherwise block a stored view")
	f.IntVar(&c.spec.Shards, "shards", 1, "the `NUMBER` of parts of a stored view that can run on different workers; it cannot change")
	f.StringVar(&c.spec.Partitioner, "partitioner", "", "with --shards, the `NAME` in librdkafka of the sources' partitioner (default that of Java)")
	f.StringArrayVar(&c.types, "column", nil, "the type of a column as `NAME=TYPE`, in place of the proposed one; may be repeated")
	command.DurationFlag(f, &c.spec.Every, "every", 0, "the time between writes (default 250ms, or 1m for a query that is rerun)")
	f.StringVar(&c.spec.Format, "format", view.JSON, "the `FORMAT` of the records: json, with a schema in each record, or avro")
	f.StringArrayVar(&c.settings, "set", nil, "a setting of the connector as `KEY=VALUE`, such as refresh.timeout.ms=600000")
	f.BoolVar(&c.noWait, "no-wait", false, "do not wait until the view has caught up")
	cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions([]string{view.JSON, view.Avro}, cobra.ShellCompDirectiveNoFileComp))
	for _, flag := range []string{"key", "column", "set", "rejects", "shards", "partitioner"} {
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
	kind := "view"
	if v.Stored {
		kind = "stored view"
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Created the %s %s (%s).\n", kind, v.Name, strings.Join(columns, ", "))
	if c.noWait {
		return nil
	}
	return awaitRefresh(cmd, w, v)
}

// declare reads the flags and the query's columns, and asks no cluster.
func (c *creator) declare(cmd *cobra.Command) (err error) {
	switch {
	case len(c.spec.Key) == 0 && !c.spec.Append:
		return command.Usagef("%s needs --key with the columns that identify a row, or --append if no row ever changes", cmd.CommandPath())
	case c.spec.Shards < 1:
		return command.Usagef("--shards is %d; it is at least 1", c.spec.Shards)
	case c.spec.Partitioner != "" && c.spec.Shards == 1:
		return command.Usagef("--partitioner needs --shards")
	case c.storedFlag() != "" && !c.spec.Stored && cmd.Flags().Changed("stored"):
		return command.Usagef("%s needs a stored view, but --stored is false", c.storedFlag())
	case c.spec.Format != view.JSON && c.spec.Format != view.Avro:
		return command.Usagef("--format is %q; it is json or avro", c.spec.Format)
	case cmd.Flags().Changed("every") && c.spec.Every < 100*time.Millisecond:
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
		if props[key] != c.spec.Config[key] || key == "refresh.interval.ms" {
			return command.Usagef("--set has %s, which the command sets itself", key)
		}
	}
	return nil
}

// storedFlag returns one of the given flags that only a stored view takes, or "".
func (c *creator) storedFlag() string {
	switch {
	case c.spec.Append:
		return "--append"
	case c.spec.Rejects != "":
		return "--rejects"
	case c.spec.Shards > 1:
		return "--shards"
	case c.spec.Stored:
		return "--stored"
	}
	return ""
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

// awaitRefresh waits until a view has caught up with its sources, or says why it has not.
func awaitRefresh(cmd *cobra.Command, w worker, v *view.View) error {
	s, err := awaitStatus(cmd, w, v, func(s view.Status) bool { return s.Current })
	if problems, is := errors.AsType[blocked](err); is {
		if slices.ContainsFunc(problems, isAboutPermissions) {
			problems = append(problems, v.Permissions())
		}
		return fmt.Errorf("the view has no result yet, and keeps trying. %w", problems)
	}
	if err != nil {
		return err
	}
	for _, note := range s.Notes {
		cmd.PrintErrln(note)
	}
	if s.Refresh.Rejected > 0 {
		cmd.PrintErrf("The view has rejected %s; see the topic %s.\n", amount.Of(s.Refresh.Rejected, "record"), v.Rejects)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "The topic %s has %s.\n", v.Name, amount.Of(s.Refresh.Rows, "row"))
	return err
}

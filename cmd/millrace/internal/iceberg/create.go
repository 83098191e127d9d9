package iceberg

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	sink "github.com/millrace-io/millrace/internal/connectors/iceberg"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	tableschema "github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// creator is the command iceberg create.
type creator struct {
	command.Connection
	worker   connect.Setup
	registry schema.RegistryFlag
	yes      command.YesFlag

	name, table, catalog, partitionBy string
	columns, settings                 []string
	every                             time.Duration
	noWait                            bool
}

func createCommand() *cobra.Command {
	var c creator
	cmd := &cobra.Command{
		Use: "create TOPIC [WAREHOUSE]", Short: "Show the columns for a topic, and create the sink that fills its table",
		Long: `Create reads the oldest and the newest records of the topic, and shows the columns that the table gets. On a terminal it then asks
for confirmation. It creates the sink, waits for its first commit, and prints the lines that open the table in PyIceberg, DuckDB and Spark.

WAREHOUSE is a directory of the worker, or s3://BUCKET/PREFIX. The table needs no catalog there. With --catalog it is optional, and is
the name that the catalog has for a warehouse.

Iceberg cannot change a column from long to decimal, or from string to a time. So declare what the records of plain JSON do not show.
A table that exists keeps its partitions and the types of its columns.`,
		Example: `  millrace iceberg create orders ./lake --column 'price=decimal(12,2)' --column at=timestamptz --partition-by 'day(at)'
  millrace iceberg create orders s3://lake/tables --set iceberg.catalog.client.region=eu-west-1
  millrace iceberg create orders --catalog http://localhost:8181 --table shop.orders`,
		Args: command.Arguments(1, 2, "a topic, and a directory or a bucket"), RunE: c.run,
	}
	c.Flags(cmd)
	c.registry.Flag(cmd)
	c.worker.Flags(cmd)
	c.yes.Flag(cmd)
	command.DryRunFlag(cmd)
	cmd.ValidArgsFunction = command.CompleteTopics(&c.Connection, 1)
	f := cmd.Flags()
	f.StringVar(&c.catalog, "catalog", "", "the `URL` of a REST catalog")
	f.StringVar(&c.table, "table", "", "the table as `NAMESPACE.NAME` (default topics.TOPIC)")
	f.StringVar(&c.name, "name", "", "the `NAME` of the connector (default iceberg-TOPIC)")
	f.StringArrayVar(&c.columns, "column", nil, "the type of a column as `NAME=TYPE`, in place of the proposed one; may be repeated")
	f.StringVar(&c.partitionBy, "partition-by", "", "the table's `PARTITIONS`, such as day(_kafka_timestamp) or region,bucket(id,16)")
	command.DurationFlag(f, &c.every, "every", time.Minute, "the interval of commits")
	f.StringArrayVar(&c.settings, "set", nil, "a setting of the connector as `KEY=VALUE`, such as tasks.max=4; may be repeated")
	f.BoolVar(&c.noWait, "no-wait", false, "do not wait for the first commit")
	for _, flag := range []string{"catalog", "table", "name", "column", "partition-by", "set"} {
		cmd.RegisterFlagCompletionFunc(flag, cobra.NoFileCompletions)
	}
	return cmd
}

func (c *creator) run(cmd *cobra.Command, args []string) error {
	topic := args[0]
	props, declared, err := c.declare(cmd, args)
	if err != nil {
		return err
	}
	if stored, err := c.worker.Stored(cmd, props["name"]); err != nil {
		return err
	} else if stored != nil {
		return fmt.Errorf("the connector %s already exists; `millrace connect set` changes it, and --name gives a second one another name", props["name"])
	}
	cl, err := c.Open(cmd, nil)
	if err != nil {
		return err
	}
	defer cl.Close()
	if _, err := cl.Topic(cmd.Context(), topic); err != nil {
		return err
	}
	hasRows, err := c.propose(cmd, cl, props, declared)
	if err != nil {
		return err
	}
	if faults, err := c.worker.Validate(cmd, props); err != nil || faults != nil {
		return redact.Error(cmp.Or(err, errors.New(strings.Join(faults, "\n"))), redact.Secrets(props)...)
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "create the connector %s for the table %s", props["name"], c.table)
	}
	if err := c.yes.Confirm(cmd, "Create the table %s with these columns?", c.table); err != nil {
		return err
	}
	if err := c.worker.Put(cmd, props); err != nil {
		return redact.Error(err, redact.Secrets(props)...)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Created the connector %s, which commits to the table %s every %v.\n", props["name"], c.table, c.every)
	if hasRows && !c.noWait {
		if err := c.awaitCommit(cmd, props); err != nil {
			return err
		}
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), "\n", placeOf(props, c.table).openers())
	return err
}

var notInName = regexp.MustCompile(`\W`)

// declare returns the settings and the columns that the arguments give, and asks no cluster.
func (c *creator) declare(cmd *cobra.Command, args []string) (props map[string]string, declared []tableschema.Field, err error) {
	topic := args[0]
	c.table = cmp.Or(c.table, "topics."+strings.ToLower(notInName.ReplaceAllString(topic, "_")))
	own := map[string]string{
		"name": cmp.Or(c.name, connectorOf(topic)), "connector.class": sink.Class, "topics": topic, sink.Tables.Info().Name: c.table,
		sink.Interval.Info().Name: strconv.FormatInt(c.every.Milliseconds(), 10), sink.PartitionBy.Info().Name: c.partitionBy,
		sink.Columns.Info().Name: "", sink.CatalogPrefix + "uri": c.catalog, sink.CatalogPrefix + "warehouse": strings.Join(args[1:], ""),
	}
	switch {
	case c.catalog == "" && len(args) == 1:
		return nil, nil, command.Usagef("%s needs a directory or s3://BUCKET/PREFIX after the topic, or --catalog URL", cmd.CommandPath())
	case c.every < 100*time.Millisecond:
		return nil, nil, command.Usagef("--every is %v; it is at least 100ms", c.every)
	case c.catalog == "":
		if own[sink.CatalogPrefix+"warehouse"], err = absolute(args[1]); err != nil {
			return nil, nil, err
		}
	}
	var list []string
	for _, column := range c.columns {
		name, kind, _ := strings.Cut(column, "=")
		list = append(list, strconv.Quote(name)+" "+kind)
	}
	if declared, err = rows.ParseColumns(strings.Join(list, ", ")); err != nil {
		return nil, nil, command.Usagef("--column is NAME=TYPE: %w", err)
	}
	chosen, err := command.KeyValues("--set", c.settings)
	if err != nil {
		return nil, nil, err
	}
	for _, key := range command.SortedKeys(chosen) {
		if _, has := own[key]; has {
			return nil, nil, command.Usagef("--set has %s, which the command sets itself", key)
		}
	}
	props = map[string]string{sink.AutoCreate.Info().Name: "true", sink.KafkaColumns.Info().Name: "true"}
	maps.DeleteFunc(own, func(_, value string) bool { return value == "" })
	maps.Copy(props, chosen)
	maps.Copy(props, own)
	return props, declared, nil
}

// propose adds the converters and the columns to the settings, and shows the columns. It reports whether the topic has records.
func (c *creator) propose(cmd *cobra.Command, cl *command.Cluster, props map[string]string, declared []tableschema.Field) (hasRows bool, _ error) {
	records, err := readSample(cmd.Context(), cl.Client, props["topics"])
	if err != nil {
		return false, err
	}
	converters, err := c.converters(cmd, records, props)
	if err != nil {
		return false, err
	}
	for key, value := range converters {
		props[key] = cmp.Or(props[key], value)
	}
	source := "The columns for a sample of " + amount.Of(int64(len(records)), "record") + ":"
	sampled, complete := records, len(records) > 0 && props["transforms"] == ""
	if !complete {
		source, sampled = "The first records that reach the sink add their fields to these columns:", nil
	}
	sample, plain, err := columnsOf(cmd, sampled, props)
	if err != nil {
		return false, err
	}
	fields := withDeclared(sample.Fields(), declared)
	if plain { // the sink would infer them from fewer records
		declared = fields
		if count := rows.Count(fields); count > sink.MaxInferredColumns {
			return false, fmt.Errorf("the sample has %d fields, and plain JSON may have %d; to keep each record as text, add --set "+
				"value.converter=StringConverter", count, sink.MaxInferredColumns)
		}
	}
	if len(declared) > 0 {
		props[sink.Columns.Info().Name] = rows.FormatColumns(declared)
	}
	if strings.EqualFold(props[sink.KafkaColumns.Info().Name], "true") {
		fields = rows.WithKafka(fields)
	}
	fmt.Fprintln(cmd.OutOrStdout(), source)
	table := command.NewTable("COLUMN", "TYPE")
	for _, f := range fields {
		table.Add(f.Name, rows.FormatType(f))
	}
	table.Print(cmd.OutOrStdout())
	return len(records) > 0, c.checkTable(fields)
}

// withDeclared keeps the order of the records' fields.
func withDeclared(inferred, declared []tableschema.Field) []tableschema.Field {
	place := func(f tableschema.Field) uint {
		return uint(slices.IndexFunc(inferred, func(other tableschema.Field) bool { return other.Name == f.Name })) // last if it has none
	}
	fields := rows.Merge(declared, inferred, false)
	slices.SortStableFunc(fields, func(a, b tableschema.Field) int { return cmp.Compare(place(a), place(b)) })
	return fields
}

func (c *creator) checkTable(fields []tableschema.Field) error {
	columns, err := tableschema.New(fields)
	if errors.Is(err, tableschema.ErrName) {
		return err
	} else if c.partitionBy == "" {
		return nil
	}
	if err == nil {
		_, err = partition.Parse(partition.SplitTerms(c.partitionBy), columns)
	}
	if err != nil {
		return command.Usagef("--partition-by: %w; --column NAME=TYPE declares a column, such as at=timestamptz", err)
	}
	return nil
}

// awaitCommit waits until the table has rows, or says why it has none.
func (c *creator) awaitCommit(cmd *cobra.Command, props map[string]string) error {
	name, deadline := props["name"], time.Now().Add(2*time.Minute)
	for backoff := retry.Between(50*time.Millisecond, time.Second); time.Now().Before(deadline); {
		if err := backoff.Wait(cmd.Context()); err != nil {
			return err
		}
		r, err := c.worker.Report(cmd, name)
		switch {
		case err != nil:
			return fmt.Errorf("the connector exists, but its progress is unknown: %w", err)
		case r == nil:
		case r.Figures[sink.CommitsGauge] > 0:
			return nil
		case r.State == "failed" || r.State == "retrying" || r.Figures[sink.PausedGauge] > 0:
			return fmt.Errorf("the connector exists, but has committed nothing. %s", strings.Join(r.Findings, " "))
		case len(r.Progress) > 0: // it names the table, so an earlier connector of this name may have left nothing to commit
			if s := (status{Connector: name}); s.measure(cmd, &c.Connection, props) == nil && *s.Behind == 0 {
				return nil
			}
		}
	}
	return fmt.Errorf("the connector has committed nothing yet; `millrace iceberg status %s` shows its state", name)
}

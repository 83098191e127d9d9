// Package capture is `millrace capture`.
package capture

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
	"github.com/millrace-io/millrace/internal/system/retry"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use: "capture", GroupID: command.ClientGroup, Short: "Stream database tables into topics with change data capture (CDC)",
		Long: `Capture sets up a CDC connector that writes a snapshot of tables, and then each change, to a topic for each table.
It reads PostgreSQL, MySQL and MariaDB. The records have Debezium's format. "millrace connect" manages the connector.`,
		Example: "  millrace capture add postgres://capture@localhost/shop --tables orders,customers",
		Args:    cobra.ArbitraryArgs, RunE: command.Parent,
	}
	cmd.AddCommand(addCommand(), copyCommand(), cancelCommand(), verifyCommand(), dismissCommand())
	return cmd
}

// adder implements `capture add`.
type adder struct {
	connect.Setup
	name, avro       string
	tables, settings []string
	dryRun, noWait   bool
	compact          bool
	manifest         bool
}

func addCommand() *cobra.Command {
	var a adder
	cmd := &cobra.Command{
		Use: "add URL --tables TABLE,…", Short: "Check a database, and start capturing its tables",
		Long: `Add has the worker check the server, the user's privileges and the tables. If something is missing, it prints the SQL for it
and changes nothing. Otherwise it creates the connector, and waits until its initial snapshot is complete.
If you run it again with the same name, it adds tables and does not wait.

The topics keep records as long as the brokers' retention says, 7 days by default. A sink or a query that starts later lacks the
rows that have not changed since. With --compact, new topics of tables with a primary key keep the latest record of each row instead.
Compaction removes a deletion after delete.retention.ms, 1 day by default, and TRUNCATE gives no record.

With --manifest, it checks the database, changes nothing, and prints the connector as a manifest for "millrace apply", without secrets.

In PostgreSQL, give a table with TOAST values of more than about 2 kB REPLICA IDENTITY FULL. Otherwise an update that leaves such a
value unchanged has a placeholder for it, or null or an empty value for a type such as a vector.
With --set reselect.unavailable.values=true the connector reads such a value from the table instead.

The URL is postgres://USER:PASSWORD@HOST:PORT/DATABASE as the worker reaches it, and may have sslmode, sslrootcert, sslcert,
sslkey, sslpassword, channel_binding, connect_timeout and application_name as parameters. The password may come from PGPASSWORD.
With mysql:// or mariadb:// the parameters are ssl-mode and ssl-ca, and the password may come from MYSQL_PWD.`,
		Example: `  millrace capture add postgres://capture@localhost/shop --tables orders,customers
  millrace capture add 'postgres://capture@db/shop?sslmode=verify-full' --tables 'sales.*' --avro http://localhost:8081
  millrace capture add postgres://capture@localhost/shop --tables orders --compact --manifest > shop.yaml
  millrace capture add mysql://capture@localhost/shop --tables orders`,
		Args: command.Arguments(1, 1, "the URL of a database"), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error { return a.run(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&a.tables, "tables", nil,
		"the `TABLES`, each as SCHEMA.TABLE, or as TABLE in public or MySQL's database; * matches any text")
	f.StringVar(&a.name, "name", "", "the `NAME` of the connector, which is also its topic prefix (default: that of the database)")
	f.StringVar(&a.avro, "avro", "", "write Avro with the schema registry at this `URL`, instead of JSON with schemas")
	f.StringArrayVar(&a.settings, "set", nil, "a setting of the connector as `KEY=VALUE`, such as snapshot.mode=no_data")
	f.BoolVar(&a.compact, "compact", false, "create compacted topics for tables with a primary key; existing topics stay as they are")
	f.BoolVar(&a.manifest, "manifest", false, "check the database, and print the connector as a manifest instead of creating it")
	f.BoolVar(&a.dryRun, "dry-run", false, "check the database, and change nothing")
	f.BoolVar(&a.noWait, "no-wait", false, "do not wait for the initial snapshot")
	a.Flags(cmd)
	return cmd
}

func (a *adder) run(cmd *cobra.Command, url string) error {
	db, err := addressOf(url)
	if err != nil {
		return command.Usagef("%w", err)
	}
	tables, levels := db.patterns(patternOf(db.database), a.tables)
	props, exists, err := a.configuration(cmd, db, tables, levels)
	if err != nil {
		return err
	}
	if err := check(cmd, a.Setup, props, tables); err != nil {
		return err
	}
	if err := a.printHiding(cmd, props); err != nil {
		return err
	}
	out, name := cmd.OutOrStdout(), props["name"]
	what := fmt.Sprintf("%s into the topics %s.%s.TABLE", strings.Join(a.tables, ", "), props["topic.prefix"], db.level)
	if a.manifest {
		return printManifest(out, props)
	}
	if a.dryRun {
		fmt.Fprintf(out, "The checks passed. Connector %s would capture %s.\n%s\n", name, what, retentionOf(props))
		return nil
	}
	if err := a.Put(cmd, props); err != nil {
		return err
	}
	fmt.Fprintf(out, "Connector %s captures %s.\n%s\n", name, what, retentionOf(props))
	follows := followsLog(props)
	if !exists && follows {
		fmt.Fprintln(out, db.caution(props))
	}
	fmt.Fprintf(out, "`millrace connect explain %s` shows its progress.\n", command.Quoted(name))
	if a.noWait || exists { // after an update, the report may still be that of the earlier task
		return nil
	}
	return await(cmd, a.Setup, name, func(r *connect.Report) (string, error) {
		return ifCommitted(cmd, a.Setup, name, 0, db.outcomeOf(r, follows))
	})
}

// printHiding says which columns the masks and exclusions match, if there may be any. The standard output may be a manifest.
func (a *adder) printHiding(cmd *cobra.Command, props map[string]string) error {
	hides := func(key string) bool { return strings.HasPrefix(key, "column.") || key == "transforms" }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(props)), hides) {
		return nil
	}
	notes, err := a.Notes(cmd, props)
	for _, note := range notes {
		fmt.Fprintln(cmd.ErrOrStderr(), note)
	}
	return err
}

// faultsOf has the worker validate a configuration that must capture a table for each of some regular expressions.
func faultsOf(cmd *cobra.Command, worker connect.Setup, props map[string]string, tables []string) ([]string, error) {
	checked := map[string]string{"table.required.list": extended("", tables)} // not stored: a table may be dropped later
	maps.Copy(checked, props)
	return worker.Validate(cmd, checked)
}

// check prints what the database lacks, without the prefix of errors, so that the SQL can be pasted.
func check(cmd *cobra.Command, worker connect.Setup, props map[string]string, tables []string) error {
	faults, err := faultsOf(cmd, worker, props, tables)
	if err != nil || faults == nil {
		return err
	}
	// A table that is published before it has a replica identity refuses UPDATE and DELETE, so the publication comes last.
	for _, publishes := range []bool{false, true} {
		for _, fault := range faults {
			if strings.Contains(fault, " PUBLICATION ") == publishes {
				fmt.Fprintln(cmd.ErrOrStderr(), fault)
			}
		}
	}
	return errors.New("nothing was changed; run the command again when this is settled")
}

// configuration lays the command line over the connector that exists, or over the settings of a new one.
func (a *adder) configuration(cmd *cobra.Command, db address, tables, levels []string) (props map[string]string, exists bool, err error) {
	if len(a.tables) == 0 || slices.Contains(a.tables, "") {
		return nil, false, command.Usagef("millrace capture add needs --tables, such as orders,customers or 'public.*'")
	}
	more, err := command.KeyValues("--set", a.settings)
	if err != nil {
		return nil, false, err
	}
	name := cmp.Or(a.name, more["name"], identifier(db.database))
	if props, err = a.Stored(cmd, name); err != nil {
		return nil, false, err
	}
	if exists = props != nil; exists {
		err = db.checkExtension(props, a.avro)
	} else {
		props, err = a.initial(cmd, db.product, name, more)
	}
	former := props[tablesKey]
	props[tablesKey] = extended(former, tables)
	if db.readsBinlog && (!exists || props[databasesKey] != "") { // it limits include.schema.changes too
		props[databasesKey] = extended(props[databasesKey], levels)
	}
	maps.Copy(props, db.login)
	maps.Copy(props, more)
	props["name"] = name
	if a.compact {
		addCompaction(props)
	}
	if err == nil && compacts(props) {
		err = checkCompaction(props)
	}
	if err == nil && exists && !followsLog(props) && props[tablesKey] != former {
		err = fmt.Errorf("the connector %s exists and copies no further tables, because its snapshot.mode reads no log; choose another --name", name)
	}
	return props, exists, err
}

// initial returns the settings of a new connector. more has those of --set.
func (a *adder) initial(cmd *cobra.Command, p *product, name string, more map[string]string) (map[string]string, error) {
	props := newConnector(p.class, name, a.avro)
	maps.Copy(props, p.exactValues)
	yieldTo(props, more)
	if a.compact {
		delete(props, skippedKey)
	}
	if p.readsBinlog {
		props["include.schema.changes"] = "false" // their topic would have the database's name, which may be in use
		return props, nil
	}
	if more["message.prefix.include.list"] == "" { // any user of the database may write a message, also one that is too large
		props["message.prefix.exclude.list"] = ".*"
	}
	cluster, err := a.ClusterID(cmd)
	maps.Copy(props, slotSettings(name, cluster))
	return props, err
}

// await shows the progress of a connector until outcome returns a sentence, and prints that after the findings.
func await(cmd *cobra.Command, worker connect.Setup, name string, outcome func(*connect.Report) (string, error)) error {
	ctx, progress := cmd.Context(), command.NewProgress(cmd.ErrOrStderr())
	defer progress.End()
	for pauses := retry.Between(50*time.Millisecond, 500*time.Millisecond); ; {
		pauses.Wait(ctx)
		var sentence string
		r, err := worker.Report(cmd, name)
		if r != nil {
			sentence, err = outcome(r)
		}
		switch {
		case ctx.Err() != nil:
			progress.End()
			fmt.Fprintln(cmd.ErrOrStderr(), "Stopped waiting; the connector goes on.")
			return command.ExitCode(command.Interrupted(ctx))
		case err != nil:
			return fmt.Errorf("the connector exists, but its progress is unknown: %w", err)
		case r == nil:
			fmt.Fprintln(cmd.ErrOrStderr(), "Warning: the worker reports no progress of this connector, so the command does not wait.")
			return nil
		case r.State == "failed" || r.State == "paused" || r.State == "stopped":
			return fmt.Errorf("the state of connector %s is %s\n%s", name, r.State, strings.Join(r.Findings, "\n"))
		case sentence != "":
			progress.End()
			for _, note := range r.Progress {
				if strings.HasPrefix(note, "Records lack ") {
					fmt.Fprintln(cmd.ErrOrStderr(), note)
				}
			}
			fmt.Fprintln(cmd.OutOrStdout(), strings.Join(append(r.Findings, sentence), "\n"))
			return nil
		default:
			progress.Line(progressOf(r))
		}
	}
}

// ifCommitted returns a sentence once the connector's committed offset has a signal and no snapshot, and "" before that. Only then has
// Kafka acknowledged the rows that the task has read.
func ifCommitted(cmd *cobra.Command, worker connect.Setup, name string, signal int64, sentence string) (string, error) {
	if sentence == "" {
		return "", nil
	}
	var committed struct {
		Offsets []struct{ Offset struct{ Millrace string } }
	}
	err := worker.Offsets(cmd, name, &committed)
	for _, o := range committed.Offsets {
		var state struct {
			Snapshot, Incremental json.RawMessage
			Signal                int64
		}
		if json.Unmarshal([]byte(o.Offset.Millrace), &state) == nil && state.Snapshot == nil && state.Incremental == nil && state.Signal >= signal {
			return sentence, nil
		}
	}
	return "", err
}

// outcomeOf returns "" until the snapshot is read. It also waits for the worker's findings about the log and the tables.
func (p *product) outcomeOf(r *connect.Report, follows bool) string {
	left, begun := r.Figures[remaining]
	_, inspected := r.Figures[p.inspected]
	switch {
	case p.readsBinlog && left > 0:
	case follows && r.Figures["capture_streaming"] == 1 && (inspected || len(r.Findings) > 0):
		return "The connector now follows the changes."
	case !follows && begun && left == 0:
		return "The connector has read all rows."
	}
	return ""
}

// progressOf returns why the task retries, or else its sentence, which follows that of the slot.
func progressOf(r *connect.Report) string {
	sentences := slices.Concat([]string{"Starting"}, r.Findings, r.Progress)
	if r.State == "retrying" {
		sentences = append(sentences, strings.Join(r.Findings, " "))
	}
	return strings.TrimSuffix(sentences[len(sentences)-1], ".")
}

package capture

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/connect"
)

const (
	signalsKey = "signal.list"
	publishKey = "column.publish.list"
	lastSignal = "capture_last_signal"
	remaining  = "capture_snapshot_tables_remaining"
)

// signaler implements `capture copy`, `capture cancel` and `capture dismiss`. They put a signal into the connector's configuration.
type signaler struct {
	connect.Setup
	name, where string
	noWait      bool
	published   []string // columns
	patterns    []string // for the tables of the command line
}

// signal is an item of signal.list.
type signal struct {
	ID   int64           `json:"id"`
	Kind string          `json:"type"`
	Data json.RawMessage `json:"data,omitempty"`
}

type condition struct {
	Tables string `json:"data-collection"`
	Filter string `json:"filter"`
}

func copyCommand() *cobra.Command {
	var s signaler
	cmd := &cobra.Command{
		Use: "copy TABLE…", Short: "Take an incremental snapshot of captured tables",
		Long: `Copy has the connector read tables in chunks while it streams changes, and waits until Kafka has all rows.
It writes nothing to the database. Changes may wait while a table without a key is copied.

A table is SCHEMA.TABLE, or TABLE in public; in MySQL, TABLE is that of each captured database. * matches any text.
The command changes the connector's signal.list, so its task restarts.`,
		Example: `  millrace capture copy orders
  millrace capture copy orders --where "created > '2026-01-01'" --name shop`,
		Args: command.Arguments(1, 1<<20, "a table"), ValidArgsFunction: cobra.NoFileCompletions, RunE: s.copy,
	}
	command.WhereFlag(cmd.Flags(), &s.where, "copy only the rows for which this `SQL` is true")
	cmd.Flags().StringSliceVar(&s.published, "publish", nil,
		"publish these `COLUMNS` of the tables, which the connector hides because they seem to be copies of hidden columns")
	cmd.Flags().BoolVar(&s.noWait, "no-wait", false, "do not wait for the snapshot to complete")
	s.flags(cmd)
	return cmd
}

func cancelCommand() *cobra.Command {
	var s signaler
	cmd := &cobra.Command{
		Use: "cancel [TABLE…]", Short: "Cancel incremental snapshots",
		Long: `Cancel stops the incremental snapshots of these tables, or of all tables. The rows that were written stay, and changes
continue to stream. It does not stop the connector's initial snapshot.`,
		Example: "  millrace capture cancel orders",
		Args:    cobra.ArbitraryArgs, ValidArgsFunction: cobra.NoFileCompletions, RunE: s.cancel,
	}
	s.flags(cmd)
	return cmd
}

func (s *signaler) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.name, "name", "", "the `NAME` of the connector (default: the only CDC connector)")
	command.DryRunFlag(cmd)
	s.Flags(cmd)
}

func (s *signaler) copy(cmd *cobra.Command, tables []string) error {
	id, err := s.send(cmd, "execute-snapshot", tables)
	if err != nil {
		return err
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "restart the task of %s, and copy %s", s.name, strings.Join(tables, ", "))
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Connector %s copies %s. `millrace capture cancel` stops that.\n", s.name, strings.Join(tables, ", "))
	if s.noWait {
		return nil
	}
	err = s.outcome(cmd, id, func(r *connect.Report) (string, error) {
		if r.Figures[remaining] > 0 {
			return "", nil
		}
		return ifCommitted(cmd, s.Setup, s.name, id, "The connector has no table left to copy.")
	})
	if err != nil {
		return err
	}
	return s.checkComplete(cmd, id)
}

// checkComplete fails if the task may have dropped the copy of a signal: capture cancel has come since, or a table is captured no more.
func (s *signaler) checkComplete(cmd *cobra.Command, id int64) error {
	props, err := s.Stored(cmd, s.name)
	if err != nil {
		return err
	}
	list, err := signalsOf(props)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list, func(later signal) bool { return later.ID > id && later.Kind == "stop-snapshot" }) {
		return errors.New("`millrace capture cancel` has stopped copies meanwhile, so this one may be incomplete")
	}
	faults, err := faultsOf(cmd, s.Setup, props, s.patterns)
	for _, fault := range faults {
		if strings.Contains(fault, "no table to capture matches") {
			return fmt.Errorf("a table was dropped or has left the lists meanwhile, so its copy may be incomplete\n%s", fault)
		}
	}
	return err
}

func signalsOf(props map[string]string) (list []signal, err error) {
	if text := strings.TrimSpace(props[signalsKey]); text != "" {
		if err := json.Unmarshal([]byte(text), &list); err != nil {
			return nil, fmt.Errorf("reading %s: %w", signalsKey, err)
		}
	}
	return list, nil
}

func (s *signaler) cancel(cmd *cobra.Command, tables []string) error {
	id, err := s.send(cmd, "stop-snapshot", tables)
	if err != nil {
		return err
	}
	if command.DryRun(cmd) {
		return command.Would(cmd, "restart the task of %s, and stop copying %s", s.name, cmp.Or(strings.Join(tables, ", "), "all tables"))
	}
	return s.outcome(cmd, id, func(r *connect.Report) (string, error) {
		return fmt.Sprintf("Connector %s has taken the request. Tables left to copy: %d.", s.name, r.Figures[remaining]), nil
	})
}

// outcome waits until the task has taken a signal, and done has a sentence.
func (s *signaler) outcome(cmd *cobra.Command, id int64, done func(*connect.Report) (string, error)) error {
	refused := false
	err := await(cmd, s.Setup, s.name, func(r *connect.Report) (string, error) {
		refused = slices.ContainsFunc(r.Findings, func(f string) bool {
			return strings.Contains(f, "was not carried out") || strings.Contains(f, "is given up")
		})
		switch {
		case r.Figures[lastSignal] < id:
			return "", nil
		case refused:
			return "The connector follows the changes.", nil
		}
		return done(r)
	})
	if err == nil && refused {
		return errors.New("the request was not carried out")
	}
	return err
}

// find returns the configuration of the connector, and sets its name if the command line has none.
func (s *signaler) find(cmd *cobra.Command) (map[string]string, error) {
	if s.name == "" {
		switch names, err := s.NamesOf(cmd, func(props map[string]string) bool { return productOf(props) != nil }); {
		case err != nil:
			return nil, err
		case len(names) == 0:
			return nil, errors.New("no connector captures changes; `millrace capture add` creates one")
		case len(names) > 1:
			return nil, command.Usagef("choose a connector with --name: %s", strings.Join(names, ", "))
		default:
			s.name = names[0]
		}
	}
	props, err := s.Stored(cmd, s.name)
	if err == nil && productOf(props) == nil {
		err = fmt.Errorf("there is no connector %s that captures changes", s.name)
	}
	return props, err
}

// connector is find for a connector whose task may restart.
func (s *signaler) connector(cmd *cobra.Command) (map[string]string, error) {
	switch props, err := s.find(cmd); {
	case err != nil:
		return nil, err
	case !followsLog(props):
		return nil, fmt.Errorf("the connector %s takes no signals, because its snapshot.mode reads no log", s.name)
	case isSet(props, "slot.drop.on.stop", "true") || isSet(props, "snapshot.mode", "always"):
		return nil, fmt.Errorf("the task of %s must not restart, because of slot.drop.on.stop or snapshot.mode=always; "+
			"insert a signal into the table of signal.data.collection", s.name)
	default:
		return props, nil
	}
}

// send adds a signal to the configuration, and drops those that the task has taken.
func (s *signaler) send(cmd *cobra.Command, kind string, tables []string) (id int64, err error) {
	props, err := s.connector(cmd)
	if err != nil {
		return 0, err
	}
	s.patterns, _ = productOf(props).patterns(".*", tables)
	if kind != "stop-snapshot" {
		if err := check(cmd, s.Setup, props, s.patterns); err != nil {
			return 0, err
		}
	}
	report, err := s.Report(cmd, s.name)
	if err != nil {
		return 0, err
	}
	if report == nil {
		return 0, errors.New("the worker is Apache Kafka's, whose connector takes signals only from a table or a topic")
	}
	list, err := signalsOf(props)
	if err != nil {
		return 0, err
	}
	id = max(time.Now().UnixMilli(), report.Figures[lastSignal]+1) // the offset of a deleted connector of this name has an id too
	for _, earlier := range list {
		id = max(id, earlier.ID+1)
	}
	list = slices.DeleteFunc(list, func(earlier signal) bool { return earlier.ID <= report.Figures[lastSignal] })
	text, _ := json.Marshal(append(list, signal{id, kind, s.data()})) // numbers, texts and valid JSON
	props[signalsKey] = string(text)
	for _, table := range s.patterns {
		for _, column := range s.published {
			props[publishKey] = extended(props[publishKey], []string{table + `\.` + patternOf(column)})
		}
	}
	if command.DryRun(cmd) {
		return id, nil
	}
	return id, s.Put(cmd, props)
}

func (s *signaler) data() json.RawMessage {
	var data struct {
		Tables     []string    `json:"data-collections,omitempty"`
		Conditions []condition `json:"additional-conditions,omitempty"`
	}
	data.Tables = s.patterns
	if s.where != "" {
		data.Conditions = []condition{{extended("", s.patterns), s.where}}
	}
	text, _ := json.Marshal(data) // texts
	return text
}

package connectors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// takeoverKey allows Millrace's connector to resume from an offset that Debezium has stored.
const takeoverKey = "debezium.takeover"

// readsBinlog reports whether the connector captures from MySQL or MariaDB, and moves between Java and Millrace.
func (m Move) readsBinlog(origin *deployment) bool {
	class := shortClass(origin.class())
	return m.From.java() != m.To.java() && (class == "MySql" || class == "MariaDb")
}

// binlogState is what Millrace's connector adds to Debezium's offset.
type binlogState struct {
	Partial, Prepared, Snapshot, Incremental, Joining json.RawMessage

	Unconfirmed json.RawMessage `json:"doubts"`
}

func binlogStateOf(e entry) (own binlogState) {
	_ = json.Unmarshal([]byte(e.Offset.text("millrace")), &own) // Java's offsets lack the field
	return own
}

// binlogOffsets keeps the position in the binary log.
func binlogOffsets(from offsets, _ map[string]string, _ bool) (offsets, error) {
	if len(from) == 0 {
		return nil, errors.New("it has stored no position yet, so the other side could skip changes; wait for its first record")
	}
	for _, e := range from {
		_, is := e.Offset.integer("pos")
		switch own := binlogStateOf(e); {
		case !is || e.Offset.text("file") == "" || e.partition().text("server") == "":
			return nil, differs(e, "it is not a position in the binary log")
		case own.Snapshot != nil || own.Incremental != nil || own.Joining != nil || e.Offset["incremental_snapshot_collections"] != nil:
			return nil, errors.New(snapshotUnderWay)
		case own.Prepared != nil:
			return nil, errors.New("an XA transaction is prepared, and Debezium would skip its rows; wait until XA RECOVER lists none")
		}
	}
	return from, nil
}

// These are the settings of Debezium's schema history. That history lacks the DDL statements that Millrace has read meanwhile, and Debezium
// rebuilds only a history that is missing.
const (
	historyClass   = "schema.history.internal"
	historyTopic   = historyClass + ".kafka.topic"
	historyBrokers = historyClass + ".kafka.bootstrap.servers"
	historyFile    = historyClass + ".file.filename"
)

var historySuffix = regexp.MustCompile(`-moved-\d+$`)

// newHistory returns the settings with which Debezium builds a new history from the database's catalog. It omits the settings that changes has.
func newHistory(config, changes map[string]string, now time.Time) (map[string]string, error) {
	settings, key := map[string]string{"snapshot.mode": "recovery"}, historyTopic
	switch class := shortClass(config[historyClass]); {
	case class == "FileSchemaHistory":
		key = historyFile
	case class != "" && class != "KafkaSchemaHistory" || config["topic.prefix"] == "":
		if changes["snapshot.mode"] != "" {
			return nil, nil
		}
		return nil, errors.New("name an empty one as KEY=VALUE, with snapshot.mode=recovery (before Debezium 2.6, schema_only_recovery)")
	case config[historyBrokers] == "":
		return nil, fmt.Errorf("add %s=HOST:PORT", historyBrokers)
	}
	name := historySuffix.ReplaceAllString(config[key], "")
	if name == "" {
		name = "schema-history." + config["topic.prefix"]
	}
	settings[key] = fmt.Sprint(name, "-moved-", now.UnixMilli())
	maps.DeleteFunc(settings, func(key, _ string) bool { return changes[key] != "" })
	return settings, nil
}

// backlog is what Millrace's connector finds between an offset and the end of the log. An empty field is nothing.
type backlog struct {
	gap      string // why it cannot read some rows
	ddl      string // the last change of a captured table's definition
	booleans string // the columns of the type TINYINT(1)
	risk     string // a sentence on how the server could lose changes without a sign
}

// backlog has the Millrace worker of the two read the log from the origin's offset on. Only the workers can reach the database.
func (m Move) backlog(ctx context.Context, origin *deployment, at offsets) (backlog, error) {
	w, config := m.To, m.config(origin)
	if w.java() {
		w, config = m.From, maps.Clone(origin.Config)
	}
	for _, e := range at {
		config[markKey+".offset."+e.partition().text("server")] = e.Offset.String()
	}
	tasks, err := w.plan(ctx, config)
	if err != nil || len(tasks) == 0 {
		return backlog{}, err
	}
	found := tasks[0].Config
	if _, checked := found[markKey+".gap"]; !checked {
		return backlog{}, errors.New("no offset has its topic.prefix")
	}
	return backlog{found[markKey+".gap"], found[markKey+".ddl"], found[markKey+".booleans"], found[markKey+".risk"]}, nil
}

// tableList matches the keys that choose the captured tables.
var tableList = regexp.MustCompile(`^(database|table)\.(include\.|exclude\.|white|black)list$`)

// checkBinlog checks that the target can read the log from the origin's offset on.
func (m Move) checkBinlog(ctx context.Context, origin *deployment, v *Assessment) error {
	at, err := origin.offsets(ctx)
	if err != nil {
		return err
	}
	refuse := func(format string, args ...any) { v.Obstacles = append(v.Obstacles, fmt.Sprintf(format, args...)) }
	warn := func(format string, args ...any) { v.Warnings = append(v.Warnings, fmt.Sprintf(format, args...)) }
	found, err := m.backlog(ctx, origin, at)
	switch {
	case err != nil && m.To.java() && (origin.failed() || origin.stopped()): // it must be able to leave a worker where it fails
		warn("Debezium misreads the rows of a table that was altered after the offset, and the log cannot be checked for that: %v.", err)
	case err != nil:
		refuse("The log after its offset cannot be checked: %v.", err)
	case m.To.java() && found.ddl != "":
		refuse("Debezium would misread the rows before %s. Let the connector store an offset after it.", found.ddl)
	case m.From.java() && found.gap != "":
		refuse("Millrace cannot continue at its offset: %s. With binlog_row_metadata=FULL, let Debezium store a later offset.", found.gap)
	case found.gap != "":
		warn("Debezium may pass over missing changes without an error: %s.", found.gap)
	}
	if slices.ContainsFunc(at, func(e entry) bool { return binlogStateOf(e).Unconfirmed != nil }) {
		warn("The rows of some tables may differ from their topics, and Debezium does not report that. Their names are in its offset.")
	}
	for _, key := range slices.Sorted(maps.Keys(m.Changes)) {
		if tableList.MatchString(key) && m.Changes[key] != origin.Config[key] {
			warn("A table that joins through %s during a move is not copied. Ask for its snapshot afterwards.", key)
		}
	}
	if found.risk != "" {
		warn("%s", found.risk)
	}
	if found.booleans != "" {
		warn("Debezium writes a BOOLEAN as true or false if it has read its DDL from the log. After the move these are numbers: %s. "+
			"TinyIntOneToBooleanConverter gives booleans on both sides.", found.booleans)
	}
	if m.From.java() {
		return nil
	}
	if v.settings, err = newHistory(m.config(origin), m.Changes, time.Now()); err != nil {
		refuse("Debezium needs a new history of schemas: %v.", err)
	} else if len(v.settings) > 0 {
		warn("The move sets %s, so that Debezium builds a new history of schemas. Run no DDL until Debezium has written a change, "+
			"and then set snapshot.mode back.", strings.Join(slices.Sorted(maps.Keys(v.settings)), " and "))
	}
	return nil
}

// stopsMax is how often a move stops Millrace's connector in search of an offset that suits Debezium.
const stopsMax = 5

// stopForDebezium stops the origin between two transactions, with no DDL ahead. After a stop elsewhere it lets the origin run on.
func (m Move) stopForDebezium(ctx context.Context, origin *deployment) error {
	runs := origin.state() == "RUNNING" && !origin.failed()
	for stops := 1; ; stops++ {
		if err := origin.stop(ctx); err != nil {
			return err
		}
		at, err := origin.offsets(ctx)
		if err != nil {
			return err
		}
		_, pending := m.translate(origin, at)
		if found, err := m.backlog(ctx, origin, at); err != nil && runs {
			pending = err
		} else if found.ddl != "" {
			pending = fmt.Errorf("%s has stopped before %s, so Debezium would misread rows", m.Name, found.ddl)
		}
		inside := slices.ContainsFunc(at, func(e entry) bool { return binlogStateOf(e).Partial != nil })
		if pending == nil && !inside {
			return nil
		}
		if !runs || stops == stopsMax {
			if pending == nil {
				m.Report("Warning: it has stopped inside a transaction, whose first rows Debezium writes again.")
			}
			return pending
		}
		m.Report("It has stopped inside a transaction or before DDL, and runs on for a moment.")
		if err := origin.resume(ctx); err != nil {
			return err
		}
		if err := retry.Sleep(ctx, m.Settle<<(stops-1)); err != nil {
			return err
		}
	}
}

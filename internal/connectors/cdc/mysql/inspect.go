package mysql

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// inspect reports on the log and the tables. It does not depend on the task, because the server purges its log when no task runs.
func inspect(ctx context.Context, c connect.Config, stored func(connect.Fields) connect.Fields) (r connect.Report, err error) {
	if !modeOf(c).Streams {
		return r, nil
	}
	reports, failures := onEachHost(ctx, c, func(s *serverInfo, ctx context.Context, c connect.Config) (connect.Report, error) {
		return s.report(ctx, c, stored)
	})
	if len(reports) == 0 {
		return r, failures[0]
	}
	// The task can go on if one server has the log.
	return slices.MinFunc(reports, func(a, b connect.Report) int { return cmp.Compare(len(a.Conditions), len(b.Conditions)) }), nil
}

func (s *serverInfo) report(ctx context.Context, c connect.Config, offsets capture.Offsets) (r connect.Report, err error) {
	cascading, err := s.cascading(ctx)
	if err != nil {
		return r, err
	}
	r.Findings = s.findings(c, cascading)
	r.Gauges = []connect.Gauge{{
		Name: "capture_log_retention_seconds", Help: "How long the server keeps its binary log. 0: no limit.",
		Value: int64(s.retention.limit.Seconds()),
	}}
	stored := offsets.Of(c)
	if stored == nil {
		return r, nil
	}
	risk, err := s.risk(ctx, stored)
	if risk != "" {
		r.Conditions = []connect.Condition{{Code: string(finding.CaptureLogAtRisk), Text: risk}}
	}
	return r, err
}

// risk returns a sentence if the log after an offset is lost, or soon will be.
func (s *serverInfo) risk(ctx context.Context, stored connect.Fields) (string, error) {
	p, err := parsePosition(stored)
	if err != nil {
		return "", err
	}
	if why, err := missingLog(ctx, s.conn, s.server, &p); why != "" {
		return "Changes are missing: " + why + ".", nil
	} else if err != nil {
		return "", err
	}
	age, limit := time.Since(time.Unix(p.seconds, 0)), s.retention.limit
	if p.at.File == s.lastFile || p.seconds == 0 || limit == 0 || age < limit/2 { // the server never purges the file that it writes
		return "", nil
	}
	return fmt.Sprintf("The offset is %s old, and the server purges its binlog after %s.", age.Round(time.Second), limit), nil
}

// findings names what makes changes go missing while the task runs without an error.
func (s *serverInfo) findings(c connect.Config, cascading []relation) capture.Findings {
	all := s.losses()
	// Verdict: harmless.
	all.Add(s.retention.warning != "", "%s", s.retention.warning)
	for _, err := range s.server.check(c, s.channels) { // a setting that has changed since the task connected
		// Verdict: harmless.
		all.Add(true, "The server is not ready: %s", strings.ReplaceAll(err.Error(), "\n", " "))
	}
	// Verdict: harmless.
	all.Add(len(s.tables) == 0, "No table that the user may see matches the lists of databases and tables.")
	for _, expression := range capture.Unmatched(envelope.List(c, "table.include.list"), s.tables) {
		// Verdict: harmless.
		all.Add(true, "%s of table.include.list matches no captured table that the user may see; names are DATABASE.TABLE.", expression)
	}
	signals := capture.SignalTable.Get(c)
	// Verdict: harmless.
	all.Add(signals != "" && !s.signals, "The table %s of signal.data.collection does not exist, or the user may not see it.", signals)
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(cascading) > 0, "The binlog lacks the changes that foreign keys with CASCADE or SET NULL make to %s, so a sink keeps the old "+
		"rows. Have the application change these rows first, or correct a JDBC sink at intervals with `millrace capture verify --repair`.",
		capture.Names(cascading))
	// Verdict: harmless.
	all.Add(slices.ContainsFunc(s.channels, func(c channel) bool { return c.hidden }),
		"The server is a replica whose own lag is unknown. Grant SLAVE MONITOR to the user %s.", user.Get(c))
	queries := s.server.on("binlog_rows_query_log_events") || s.server.on("binlog_annotate_row_events")
	// Verdict: harmless.
	all.Add(includeQuery.Get(c) && !queries,
		"include.query has no effect. Turn on binlog_rows_query_log_events in MySQL, or binlog_annotate_row_events in MariaDB.")
	return all
}

// logsCascades reports whether the binlog has the changes that foreign keys make, as that of MySQL 9.6 does.
func (s server) logsCascades() bool { return s.variables["innodb_native_foreign_keys"] == "OFF" }

// CascadingTopics returns the topics, before the connector's transforms, of the captured tables whose changes by foreign keys the binlog
// lacks. It returns none if no server answers.
func CascadingTopics(ctx context.Context, c connect.Config) (topics []string) {
	f, err := newFormat(c, slog.New(slog.DiscardHandler))
	if err != nil || !modeOf(c).Streams {
		return nil
	}
	found, _ := onEachHost(ctx, c, func(s *serverInfo, ctx context.Context, _ connect.Config) ([]relation, error) {
		return s.cascading(ctx)
	})
	for _, r := range slices.Concat(found...) {
		topics = append(topics, f.frame.TopicOf(r.Database, r.Name))
	}
	return topics
}

// cascading returns the captured tables that InnoDB changes by itself.
func (s *serverInfo) cascading(ctx context.Context) (all []relation, err error) {
	if s.server.logsCascades() {
		return nil, nil
	}
	// MariaDB hides REFERENTIAL_CONSTRAINTS, which has the actions, from a user who may only read.
	references, err := queryAbout(ctx, s.conn, s.tables, `SELECT table_schema, table_name, constraint_name, referenced_table_schema,
		referenced_table_name, referenced_column_name FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL`)
	for _, row := range references {
		child := relation{row[0], row[1]}
		if slices.Contains(all, child) {
			continue
		}
		switch is, err := s.cascades(ctx, child, row[2], relation{row[3], row[4]}, row[5]); {
		case slices.Contains([]uint16{noTable, lockTimedOut, tableDenied}, errorNumber(err)):
		case err != nil:
			return nil, err
		case is:
			all = append(all, child)
		}
	}
	return all, err
}

// cascades checks one column of a foreign key. ON UPDATE does not count for an AUTO_INCREMENT column, which applications do not update.
func (s *serverInfo) cascades(ctx context.Context, child relation, constraint string, parent relation, column string) (bool, error) {
	created, err := s.conn.One(ctx, "SHOW CREATE TABLE "+child.quoted())
	if err != nil {
		return false, err
	}
	for _, m := range cascade.FindAllStringSubmatch(created[1], -1) {
		if m[2] == "DELETE" {
			return true, nil
		}
		if withoutQuotes.Replace(m[1]) == withoutQuotes.Replace(constraint) {
			serial, err := s.conn.All(ctx, "SELECT 1 FROM information_schema.columns WHERE "+parent.condition()+
				" AND column_name = "+mywire.String(column)+" AND extra LIKE '%auto_increment%'")
			return len(serial) == 0, err
		}
	}
	return false, nil
}

var cascade = regexp.MustCompile(`(?m)^ +CONSTRAINT (.*) FOREIGN KEY .*? ON (DELETE|UPDATE) (?:CASCADE|SET NULL)`)

package mysql

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// probe finds all that would keep a task from running. It changes nothing. SQL that is missing follows an error's sentence, on lines of
// its own. It checks each server that answers, since a failover may lead to any.
func probe(ctx context.Context, c connect.Config) []connect.KeyError {
	refusals, failures := onEachHost(ctx, c, (*serverInfo).refusals)
	if len(refusals) > 0 {
		failures = slices.DeleteFunc(failures, temporary)
	}
	return append(slices.Concat(refusals...), capture.KeyErrors(hostname, failures...)...)
}

func (s *serverInfo) refusals(ctx context.Context, c connect.Config) ([]connect.KeyError, error) {
	r, err := readRights(ctx, s.conn)
	if err != nil {
		return nil, err
	}
	all := capture.KeyErrors(hostname, slices.Concat(s.server.check(c, s.channels), []error{r.check(c, s.server), s.checkID(ctx, c)},
		s.checkLists(c, r), s.checkOverrides(c), s.checkTables(ctx, c, r))...)
	if len(hosts(c)) > 1 {
		for i := range all {
			all[i].Err = fmt.Errorf("on %s, %w", s.host, all[i].Err)
		}
	}
	return all, nil
}

// checkID looks at the replicas that have registered. Connectors do not register.
func (s *serverInfo) checkID(ctx context.Context, c connect.Config) error {
	if !serverID.IsSet(c) {
		return nil
	}
	query := "SHOW REPLICAS"
	if s.server.mariaDB {
		query = "SHOW SLAVE HOSTS"
	}
	replicas, err := s.conn.All(ctx, query)
	if slices.ContainsFunc(replicas, func(row []string) bool { return row[0] == fmt.Sprint(serverID.Get(c)) }) {
		return keyError(serverID, "a replica of the server has the id %d, and would be disconnected; remove database.server.id", serverID.Get(c))
	}
	return unlessDenied(err)
}

// plainName matches an expression that names its database in full, and perhaps its table.
var plainName = regexp.MustCompile(`^([\pL\d_-]+)\\?\.(?:([\pL\d_-]+)$)?`)

func (s *serverInfo) checkLists(c connect.Config, r privileges) (all []error) {
	required := capture.RequiredTables.Get(c)
	for _, expression := range capture.Unmatched(required, s.tables) {
		advice := ""
		if m := plainName.FindStringSubmatch(expression); m != nil && !r.has("*.*", "SELECT") && !r.has(mywire.Quote(m[1])+".*", "SELECT") {
			object := mywire.Quote(m[1], m[2])
			if m[2] == "" {
				object = mywire.Quote(m[1]) + ".*"
			}
			advice = ". If there is one, the user may not see it. Run:" + r.grant("SELECT", object)
		}
		all = append(all, keyError(capture.RequiredTables, "no table to capture matches %s%s", expression, advice))
	}
	if required == "" { // a file of Debezium runs, with findings
		return all
	}
	for _, text := range s.losses() {
		all = append(all, keyError(capture.RequiredTables, "%s", text))
	}
	return all
}

// checkOverrides refuses a name that misses its table by its case or its database, since the copy would have all rows.
func (s *serverInfo) checkOverrides(c connect.Config) (all []error) {
	for _, written := range capture.Overrides.Get(c) {
		name := withoutQuotes.Replace(written)
		near := func(t relation) bool { return strings.EqualFold(name, t.String()) || strings.EqualFold(name, t.Name) }
		at := slices.IndexFunc(s.tables, near)
		if at >= 0 && !slices.ContainsFunc(s.tables, func(t relation) bool { return t.String() == name }) {
			all = append(all, keyError(capture.Overrides, "the query for %q would not act; write the name as %s", written, s.tables[at]))
		}
	}
	return all
}

// checkTables looks at as many tables as the time allows. The task checks each too.
func (s *serverInfo) checkTables(ctx context.Context, c connect.Config, r privileges) (all []error) {
	var closed []relation
	var grants strings.Builder
	copied, _ := envelope.ParsePatterns(capture.SnapshotTables.Get(c)) // checked with the key
	deadline := time.Now().Add(10 * time.Second)
	const maxOutlined = 1000                                                         // MariaDB opens each table
	outlined, _ := outlines(ctx, s.conn, s.tables[:min(len(s.tables), maxOutlined)]) // after an error each table is described
	all = s.format.frame.CheckHiding(columnNames(outlined))
	for _, t := range s.tables {
		if time.Now().After(deadline) || !s.conn.IsValid() {
			break
		}
		named, _ := copied.Match(t.String())
		reads := modeOf(c).Copies && (named || len(copied) == 0) && capture.OverrideOf(c, t.String()) == ""
		granted := r.has("*.*", "SELECT") || r.has(mywire.Quote(t.Database)+".*", "SELECT") || r.has(t.quoted(), "SELECT")
		if granted && !r.hasPartialRevokes() && s.canCapture(outlined[t]) {
			continue
		}
		switch err := s.checkTable(ctx, t, reads); errorNumber(err) {
		case tableDenied, columnDenied:
			closed = append(closed, t)
			grants.WriteString(r.grant("SELECT", t.quoted()))
		case lockTimedOut, noTable:
		default:
			all = append(all, err)
		}
	}
	if len(closed) > 0 {
		all = append(all, keyError(user, "the user %s may not read all columns of %s. Run:%s", user.Get(c), capture.Names(closed), &grants))
	}
	return all
}

// columnNames returns the sorted columns of some tables, as DATABASE.TABLE.COLUMN.
func columnNames(tables map[relation]*definition) (names []string) {
	for r, d := range tables {
		for _, a := range d.columns {
			names = append(names, r.String()+"."+a.Name)
		}
	}
	slices.Sort(names)
	return names
}

// describeHiding implements connect.Source.Describe, with the first server that answers.
func describeHiding(ctx context.Context, c connect.Config) ([]string, error) {
	frame, err := quietFrame(c)
	if err != nil || !frame.HasProtections() {
		return nil, err
	}
	columns, failures := onEachHost(ctx, c, func(s *serverInfo, ctx context.Context, _ connect.Config) ([]string, error) {
		tables, err := outlines(ctx, s.conn, s.tables)
		return columnNames(tables), err
	})
	if len(columns) == 0 {
		return nil, errors.Join(failures...)
	}
	return frame.DescribeHiding(columns[0]), nil
}

// canCapture reports whether the outline of a table, which may be nil, shows no reason for further queries.
func (s *serverInfo) canCapture(outline *definition) bool {
	if outline == nil || outline.columns == nil {
		return false
	}
	return s.checkDefinition(outline) == nil
}

// checkDefinition returns the reason why a table would give no records.
func (s *serverInfo) checkDefinition(d *definition) error {
	t, err := s.format.table(d)
	if err != nil {
		return err
	}
	return t.writer.KeyRefusal()
}

func (s *serverInfo) checkTable(ctx context.Context, t relation, tryReading bool) error {
	if tryReading {
		if _, err := t.tryColumns(ctx, s.conn); err != nil {
			return err
		}
	}
	d, err := describe(ctx, s.conn, t)
	if d != nil {
		err = s.checkDefinition(d)
	}
	return err
}

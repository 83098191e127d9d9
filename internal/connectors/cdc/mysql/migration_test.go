package mysql

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// migrationOutcome is outcomeWithSink for a sink that the source has long known.
func migrationOutcome(script string, settings ...string) string {
	return outcomeWithSink("LIST | "+script, settings...)
}

// outcomeWithSink reads a script with a restart after each transaction. It returns the records, the jobs and the causes of the divergences.
// A sink hides ssn and pin. The step LIST is a listing of the catalog, which finds in t the hidden columns that follow the word.
func outcomeWithSink(script string, settings ...string) string {
	b := benchOf("BEGIN; COMMIT", settings...)
	b.account(shop("t u")...)
	var all []string
	for i, step := range strings.Split(script, " | ") {
		b = newBench(b.config, b.source, b.offset())
		b.hidden = []string{"ssn", "pin"}
		if found, lists := strings.CutPrefix(step, "LIST"); lists {
			t := shop("t")[0]
			hidden := hiddenColumns{b.hidden, map[relation][]string{t: strings.Fields(found)}}
			b.noteHiddenColumns(listing{tables: []listedTable{{relation: t}}, hidden: hidden})
			continue
		}
		b.source.log(i+2, step)
		sure(0, b.readAll())
		all = append(all, b.topic...)
	}
	for range len(b.Snapshot) + len(b.Incremental) {
		all = append(all, "copy")
	}
	for _, d := range b.Divergences {
		all = append(all, string(d.Cause))
	}
	return strings.Join(all, " ")
}

func TestWhatFollowsDDL(t *testing.T) {
	const alter, create = "ALTER TABLE t ", "CREATE TABLE t (id int)"
	for _, c := range []struct{ script, byDefault, automatic string }{
		{alter + "ADD INDEX (v), DROP FOREIGN KEY f, ALTER v DROP DEFAULT, RENAME INDEX a TO b, DROP v, COMMENT 'a, ADD b'", "", ""},
		{alter + "ADD secret int NOT NULL | ALTER TABLE x ADD w int NOT NULL | ALTER TABLE _t_gho MODIFY v text", "", ""},
		{alter + "ADD COLUMN IF NOT EXISTS w decimal(5,2) DEFAULT NULL CHECK (w IS NOT NULL)", "", ""},
		{alter + "ADD w int | " + alter + "ALTER COLUMN w SET DEFAULT 1", "altered", "copy altered"},
		{alter + "ALTER v SET DEFAULT 1, RENAME COLUMN secret TO w", "", ""},
		{alter + "ADD w bool DEFAULT 0 NOT NULL | " + alter + "ADD z int DEFAULT 1", "altered", "copy altered"},
		{alter + "ADD (w int, z int AS (v))", "altered", "copy altered"},
		{alter + "ADD w timestamp(6)", "altered", "copy altered"},
		{alter + "ADD w timestamp(6) NULL, ADD z TIMESTAMP DEFAULT NULL, ADD timestamp int", "", ""},
		{alter + "RENAME COLUMN v TO pin", "altered", "copy altered"},
		{alter + "RENAME COLUMN ssn TO pin", "altered", "copy altered"},
		{alter + "DROP ssn, RENAME COLUMN v TO w", "altered", "copy altered"},
		{alter + "CHANGE SSN w int | " + alter + "ADD z int NOT NULL", "exposed altered", "exposed altered"},
		{alter + "ADD z int NOT NULL | " + alter + "RENAME COLUMN ssn TO w", "exposed altered", "exposed altered"},
		{alter + "RENAME COLUMN ssn TO w | TRUNCATE t", "exposed altered removed", "t exposed"},
		{alter + "RENAME TO fresh, CHANGE ssn w int", "exposed skipped", "exposed skipped"},
		{"ALTER TABLE _t_gho CHANGE ssn w int | RENAME TABLE t TO _t_del, _t_gho TO t", "exposed altered", "exposed altered"},
		{"RENAME TABLE t TO x, users TO t", "exposed skipped removed", "exposed skipped removed"},
		{alter + "ADD ssn int | RENAME TABLE t TO x, u TO t", "exposed skipped removed", "exposed skipped removed"},
		{alter + "ADD ssn int | DROP TABLE t | " + create, "exposed removed", "t exposed"},
		{alter + "ADD ssn int | " + alter + "DROP ssn | RENAME TABLE t TO x, u TO t", "copy removed", "t copy"},
		{alter + "NOWAIT ADD period int NOT NULL", "altered", "copy altered"},
		{alter + "DROP `V` | " + alter + "ADD v int", "altered", "copy altered"},
		{alter + "RENAME COLUMN v TO w", "altered", "copy altered"},
		{alter + "ALGORITHM=COPY, CHANGE v w int", "altered", "copy altered"},
		{alter + "MODIFY v decimal(5,1)", "altered", "copy altered"},
		{alter + "MODIFY id BIGINT NOT NULL", "altered", "copy altered"},
		{alter + "CHANGE id ID uuid", "removed altered", "copy removed altered"},
		{alter + "CONVERT TO CHARACTER SET ascii", "altered", "copy altered"},
		{"RENAME TABLE t TO _t_del, _t_gho TO t | DROP TABLE _t_del", "altered", "copy altered"},
		{alter + "DROP PRIMARY KEY, ADD PRIMARY KEY (id, v)", "key", "key"},
		{alter + "DROP id, ADD k int PRIMARY KEY", "key", "key"},
		{"TRUNCATE t", "removed", "t"},
		{"DROP TABLE t", "", ""},
		{"DROP TABLE IF EXISTS fresh | CREATE TABLE fresh (id int)", "", ""},
		{"DROP TABLE t | " + create + " | CREATE TABLE IF NOT EXISTS t (id int)", "removed", "t"},
		{"DROP DATABASE shop | " + create, "removed", "t"},
		{"CREATE OR REPLACE TABLE t (id int)", "removed", "t"},
		{"RENAME TABLE t TO x | " + create, "removed", "t"},
		{"RENAME TABLE t TO x, u TO t", "copy removed", "t copy"},
		{"INCIDENT", "copy copy removed removed", "copy copy removed removed"},
	} {
		for setting, want := range map[string]string{"skipped.operations=t": c.byDefault, "schema.change.handling.mode=snapshot": c.automatic} {
			if got := migrationOutcome(c.script, setting, "column.exclude.list=shop.t.secret", "snapshot.mode=when_needed"); got != want {
				t.Errorf("%s, with %s: got %q, want %q", c.script, setting, got, want)
			}
		}
	}
	if got := migrationOutcome("DROP TABLE t | "+create, "schema.change.handling.mode=snapshot", "skipped.operations=c"); got != "removed" {
		t.Errorf("without insertions: %q", got)
	}
	if got := migrationOutcome(alter+"MODIFY v text | DROP TABLE t | "+create, "schema.change.handling.mode=ignore"); got != "" {
		t.Errorf("with ignore: %q", got)
	}
}

// The table that takes the name t has the columns id and v.
func TestACopyThatLacksAHiddenColumnIsReported(t *testing.T) {
	const swap, ghost = "RENAME TABLE t TO x, u TO t", "RENAME TABLE t TO _t_del, _t_gho TO t"
	const recreate = "DROP TABLE t | CREATE TABLE t (id int, v int)"
	for script, want := range map[string]string{
		// No listing has looked for the sink's columns, so t may have had both.
		swap:     "exposed exposed skipped removed",
		recreate: "t exposed exposed",
		ghost:    "exposed exposed altered",

		"LIST ssn | " + ghost:                                       "exposed altered",
		"LIST ssn | RENAME TABLE t TO _t_old, _t_new TO t":          "exposed altered",
		"LIST ssn | ALTER TABLE _t_gho DROP ssn | " + ghost:         "exposed altered",
		"LIST ssn | ALTER TABLE t CHANGE ssn v int | " + swap:       "exposed skipped removed",
		"LIST ssn | " + ghost + " | LIST | " + recreate:             "t exposed",
		"LIST ssn | ALTER TABLE _t_gho CHANGE ssn v int | " + ghost: "exposed altered",

		"LIST | " + ghost:     "copy altered",
		"LIST | " + swap:      "t copy",
		"RENAME TABLE n TO u": "copy",
	} {
		if got := outcomeWithSink(script, "schema.change.handling.mode=snapshot"); got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestANewCreationTimeNeedsDDLInTheLog(t *testing.T) {
	for _, ddl := range []string{"ALTER TABLE t FORCE", "OPTIMIZE TABLE x, t"} {
		b := benchOf(ddl)
		b.watchCreations(100)
		b.expect(t, "")
		list := func(second, created int64) {
			b = newBench(b.config, b.source, b.offset())
			b.checkCreations(listing{second: second, accounted: tableSet{}.with(shop("t")...),
				tables: []listedTable{{relation: shop("t")[0], created: created}, {relation: shop("joining")[0], created: created}}})
		}
		list(110, 110)
		list(120, 110)
		b.expect(t, "")
		list(130, 125)
		b.expect(t, "divergence t")
	}
}

func TestTheRetentionOfHostedServices(t *testing.T) {
	const hour = "binlog_expire_logs_seconds=3600"
	for _, c := range []struct {
		variables, host string
		rds             []string
		limit           time.Duration
		warning         string
	}{
		{"", "db", nil, 0, ""},
		{hour, "db", []string{""}, immediately, "rds_set_configuration"},
		{hour, "db", []string{"24"}, 24 * time.Hour, ""},
		{hour, "a.rds.amazonaws.com:3306", nil, time.Hour, "Grant SELECT"},
		{"", "a.mysql.database.azure.com:3306", nil, immediately, "Azure"},
		{"aad_auth_only=OFF", "db", nil, immediately, "Azure"},
		{hour + " aad_auth_only=OFF", "db", nil, time.Hour, ""},
	} {
		got := retentionOf(serverWith(c.variables), c.host, c.rds)
		if got.limit != c.limit || !strings.Contains(got.warning, c.warning) || c.warning == "" && got.warning != "" {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestAReaderOfAuroraIsRetriedAndNoGap(t *testing.T) {
	reader := serverWith("log_bin=OFF innodb_read_only=ON")
	p := position{state: state{Log: fileID{Name: "a", Server: reader.id, UUID: reader.uuid}}}
	if err := errors.Join(reader.check(benchConfig(), nil)...); !temporary(err) || p.isInterrupted(reader, nil) {
		t.Errorf("the error is %v", err)
	}
}

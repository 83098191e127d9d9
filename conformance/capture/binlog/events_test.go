package binlog

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// runScript writes events of most kinds.
func (r rig) runScript() {
	r.exec("SET sql_mode = ANSI_QUOTES, NAMES latin1, auto_increment_increment = 2; CREATE TABLE t (j JSON, id INT PRIMARY KEY)")
	r.exec(`BEGIN; INSERT INTO t (id) VALUES (1), (2); SAVEPOINT s; UPDATE t SET j = '["some long text", 1]' WHERE id = 1; COMMIT`)
	r.exec("XA START 'a', 'b', 7; INSERT INTO t (id) VALUES (3); XA END 'a', 'b', 7; XA PREPARE 'a', 'b', 7; XA ROLLBACK 'a', 'b', 7")
	r.exec("XA START 'c'; INSERT INTO t (id) VALUES (4); XA END 'c'; XA COMMIT 'c' ONE PHASE")
	r.exec(r.choose("SET gtid_next = 'AUTOMATIC:tag', binlog_rows_query_log_events = ON", "SET gtid_domain_id = 5, server_id = 9") +
		"; DELETE FROM t WHERE id = 2")
	r.exec(r.choose("SET gtid_next = 'ffffffff-0000-4000-8000-0123456789ab:far:9000000000000000000'", "SET gtid_domain_id = 5") +
		"; INSERT INTO t (id) VALUES (5)")
	r.exec("SET binlog_row_image = MINIMAL; DELETE FROM t WHERE id = 4")
	r.exec("SET GLOBAL binlog_row_metadata = MINIMAL; DELETE FROM t WHERE id = 5; SET GLOBAL binlog_row_metadata = FULL")
	r.exec(r.choose("SET binlog_row_value_options = PARTIAL_JSON; UPDATE t SET j = JSON_SET(j, '$[1]', 2)", "DO 0"))
	r.exec("SET binlog_format = STATEMENT, @v = 6; INSERT INTO t VALUES (JSON_ARRAY(RAND(), LAST_INSERT_ID()), @v)")
	r.compress(true)
	r.exec("ALTER TABLE t ADD c INT FIRST; BEGIN; INSERT INTO t (id, j) VALUES (7, JSON_QUOTE(REPEAT('x', 40))); " +
		"UPDATE t SET c = 1 WHERE id = 7; DELETE FROM t WHERE id = 7; COMMIT")
	r.compress(false)
}

func (r rig) testEvents() {
	r.runScript()
	log := r.read("-file=" + firstFile)
	var got []string
	for _, e := range log.of("Insert", "Update", "Delete", "Prepare", "Unreadable", "Incident") {
		got = append(got, e.Kind+e.XID+regexp.MustCompile(`_row_\w+`).FindString(e.Reason))
		if e.OnePhase {
			got = append(got, "OnePhase")
		}
	}
	want := "Insert Insert Update Insert PrepareX'61',X'62',7 Insert " + r.choose("PrepareX'63',X'',1 OnePhase ", "") + "Delete Insert " +
		"Unreadable_row_image Unreadable_row_metadata " + r.choose("Unreadable_row_value_options ", "") + "Insert Update Delete"
	if strings.Join(got, " ") != want {
		r.Errorf("got %s\nwant %s", got, want)
	}
	ddl := log.of("Query")[0]
	if ddl.SQLMode != 4 || ddl.Collation != 8 || ddl.Database != "d" || log.of("Begin")[0].Standalone != r.mariaDB() {
		r.Errorf("%+v", ddl)
	}
	listed := map[string]string{}
	for _, row := range r.server.Rows("SHOW BINLOG EVENTS") { // file, start, type, server, end, text
		listed[row[1]+" "+row[4]] += row[5]
		listed[row[4]] += row[5]
	}
	for _, e := range log.Events[1:] {
		_, found := listed[fmt.Sprint(e.At.Offset, e.End)]
		text := listed[fmt.Sprint(e.End)]
		if e.Standalone && e.XID != "" { // the server lists it only with the statement
			text += "X'61',X'62',7"
		}
		if !found || !strings.Contains(text, e.GTID) || !strings.Contains(text, e.XID) || !strings.Contains(text, string(e.SQL)) {
			r.Errorf("%+v; the server lists %q", e, text)
		}
		if e.Kind == "Begin" && !r.mariaDB() && time.Since(time.UnixMicro(e.Committed)).Abs() > time.Hour {
			r.Errorf("%+v has a wrong time", e)
		}
	}
}

// testStarts starts at each transaction, by position and by GTIDs, in files with and without checksums.
func (r rig) testStarts() {
	r.runScript()
	executed := strings.ReplaceAll(r.server.Value("SELECT "+r.choose("@@gtid_executed", "@@gtid_binlog_pos")), "\n", "")
	r.exec("SET GLOBAL binlog_checksum = NONE; INSERT INTO t (id) VALUES (10); INSERT INTO t (id) VALUES (11)")
	r.exec("SET GLOBAL binlog_checksum = CRC32; INSERT INTO t (id) VALUES (12)")
	log := r.read("-file=" + firstFile)
	if got := log.of("PreviousGTIDs")[1].Previous; got != executed {
		r.Errorf("the second file follows %s; want %s", got, executed)
	}
	created := map[string]int64{}
	for _, e := range log.of("FileStart") {
		created[e.At.File] = e.Time
	}
	kinds := []string{"Begin", "Query", "Insert", "Commit"}
	all, passed := log.of(kinds...), "-after="
	for i, e := range all {
		if e.Kind != "Begin" {
			continue
		}
		for _, flags := range [][]string{{passed}, {"-file=" + e.At.File, fmt.Sprint("-offset=", e.At.Offset)}} {
			got := r.read(flags...)
			first := got.of("FileStart", "Begin")[0]
			if first.Kind != "FileStart" || first.Time != created[first.At.File] {
				r.Errorf("%s begins with %+v; the files were created at %v", flags, first, created)
			}
			if !reflect.DeepEqual(got.of(kinds...), all[i:]) {
				r.Fatalf("%s gives %+v\nwant %+v", flags, got.of(kinds...), all[i:])
			}
		}
		passed += "," + e.GTID
	}
	idle := r.read("-idle", passed)
	file, end := r.server.LogEnd()
	last := idle.Events[len(idle.Events)-1]
	if last.At.File != file || last.End < all[len(all)-1].End || last.End > end || idle.Rows > 0 {
		r.Errorf("the last heartbeat is %+v; the log ends at %s:%d", last, file, end)
	}
	r.server.PurgeLog()
	errors := []string{r.try("-file=" + firstFile).Error, r.try("-after=" + all[0].GTID).Error}
	if slices.ContainsFunc(errors, func(text string) bool { return !strings.Contains(text, "1236") }) {
		r.Errorf("a purged log: %q", errors)
	}
}

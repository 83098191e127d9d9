package connect

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// TestPostgres runs the JDBC connectors against a real PostgreSQL, each case in a database of its own.
func TestPostgres(t *testing.T) {
	server := startPostgres(t)
	// First and alone: in these two the source waits for the transactions of all databases.
	t.Run("WithoutLocks", func(t *testing.T) { testWithoutLocks(t, server.database(t)) })
	t.Run("Standby", func(t *testing.T) { testStandby(t, server.database(t)) })
	cases := map[string]func(*testing.T, *database){
		"LateRows": testLateRows, "LongTransaction": testLongTransaction, "WaitLimit": testWaitLimit,
		"SourceThroughCrashes": testSourceThroughCrashes, "IDs": testIDs, "Clocks": testClocks, "SpecialValues": testSpecialValues,
		"StoredOffsets": testStoredOffsets, "Tables": testTables, "SourceSettings": testSourceSettings, "SourceErrors": testSourceErrors,
		"SinkThroughCrashes": testSinkThroughCrashes, "SinkWithoutTable": testSinkWithoutTable, "RefusedRecords": testRefusedRecords,
		"LongNames": testLongNames, "SinkSettings": testSinkSettings, "TasksCreateOneTable": testTasksCreateOneTable, "Killed": testKilledSource,
		"LogicalTypes": testPostgresLogicalTypes, "TableOfAnotherTask": testTableOfAnotherTask, "Rounding": testPostgresRounding,
		"WidenedColumns": testWidenedColumns, "SinksInWorker": testSinksInWorker, "RetryLimit": testRetryLimit,
		"ManyShapes": testManyShapes, "Encoding": testEncoding, "RetriedKeyChange": testRetriedKeyChange,
		"RevokedKeyChange": testRevokedKeyChange, "NumbersForTimes": testNumbersForTimes, "LargeRows": testPostgresLargeRows,
		"Vectors": testPostgresVectors, "ProgressInAPublishedDatabase": testProgressInAPublishedDatabase,
		"DeferredKeyInTheFirstBatch": testDeferredKeyInTheFirstBatch,
		"DeferredTrigger":            testDeferredTriggerInTheFirstBatch,
		"PlainProtobufStrings":       testPlainProtobufStrings,
		"JoinedRows":                 testJoinedRows, "JoinedRowsWithEqualKeys": testJoinedRowsWithEqualKeys, "UnjoinedRows": testUnjoinedRows,
		"JoinedDeletions": testJoinedDeletions, "NullPositions": testNullPositions, "ServerZone": testServerZone,
		"UnvalidatedNotNull": testUnvalidatedNotNull,
		"SourceBesideASink":  testSourceBesideASink,
	}
	for name, test := range commonCases {
		cases[name] = func(t *testing.T, db *database) { test(t, db) }
	}
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cases[name](t, server.database(t))
		})
	}
}

// postgresServer is a server, with the address of a superuser.
type postgresServer struct {
	url       url.URL
	databases atomic.Int32
}

func startPostgres(t *testing.T) *postgresServer { return &postgresServer{url: StartPostgres(t)} }

// database is a session in a database that is dropped with the test.
type database struct {
	t    *testing.T
	url  url.URL
	conn *pgx.Conn
}

func (s *postgresServer) database(t *testing.T) *database {
	name := fmt.Sprintf("test_%d_%d", os.Getpid(), s.databases.Add(1))
	admin := (&database{t: t, url: s.url}).session()
	admin.exec("CREATE DATABASE " + name)
	admin.exec("CREATE USER " + name + " PASSWORD 'plain'")
	t.Cleanup(func() {
		_, _ = admin.conn.Exec(context.Background(), "DROP DATABASE "+name+" WITH (FORCE)")
		_, _ = admin.conn.Exec(context.Background(), "DROP USER "+name)
	})
	db := &database{t: t, url: s.url}
	db.url.Path = "/" + name
	db = db.session()
	db.exec("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO " + name)
	return db
}

// session opens another session in the same database.
func (db *database) session() *database {
	db.t.Helper()
	conn, err := pgx.Connect(db.t.Context(), db.url.String())
	if err != nil {
		db.t.Fatal(err)
	}
	db.t.Cleanup(func() { conn.Close(context.Background()) })
	return &database{db.t, db.url, conn}
}

// name is that of the database, and of a user that may only read its tables.
func (db *database) name() string { return db.url.Path[1:] }

func (db *database) jdbc() string {
	u := db.url
	u.Scheme = "postgresql"
	return "jdbc:" + u.String()
}

func (db *database) exec(sql string) {
	db.t.Helper()
	if _, err := db.conn.Exec(db.t.Context(), sql); err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
}

// read returns the rows of a query as text.
func (db *database) read(query string) (out string) {
	db.t.Helper()
	if err := db.conn.QueryRow(db.t.Context(), "SELECT coalesce(string_agg(r::text, ' '), '') FROM ("+query+") r").Scan(&out); err != nil {
		db.t.Fatalf("%s: %v", query, err)
	}
	return out
}

func (db *database) expect(query, want string) {
	db.t.Helper()
	if got := db.read(query); got != want {
		db.t.Errorf("%s:\n have %s\n want %s", query, got, want)
	}
}

// settings returns a connector's configuration. The text has key=value pairs, separated by semicolons.
func (db *database) settings(text string) map[string]string {
	return pairs("connection.url=" + db.jdbc() + ";" + text)
}

func pairs(text string) map[string]string {
	props := map[string]string{}
	for pair := range strings.SplitSeq(text, ";") {
		if key, value, ok := strings.Cut(strings.TrimSpace(pair), "="); ok {
			props[key] = value
		}
	}
	return props
}

func (db *database) sink(text string) *connecttest.Sink {
	db.t.Helper()
	return connecttest.NewSink(db.t, jdbc.Sink, db.settings("retry.backoff.ms=10;"+text))
}

// sourceTask is a task of the source, with its log.
type sourceTask struct {
	*connecttest.Source
	log      *taskLog
	settings string
}

type taskLog struct {
	testing.TB
	mu   sync.Mutex
	text strings.Builder
}

func (l *taskLog) Logf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(&l.text, format, args...)
}

// Log drops the task's events, which repeat its warnings.
func (l *taskLog) Log(...any) {}

func (l *taskLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (s *sourceTask) logged(text string) bool { return strings.Contains(s.log.String(), text) }

// source starts a source as a user without special rights.
func (db *database) source(text string) *sourceTask {
	db.t.Helper()
	return db.sourceOf(jdbc.Source, text)
}

func (db *database) sourceOf(class sdk.Source, text string) *sourceTask {
	db.t.Helper()
	log := &taskLog{TB: db.t}
	props := db.settings("poll.interval.ms=0; connection.user=" + db.name() + "; connection.password=plain;" + text)
	return &sourceTask{connecttest.NewSource(log, class, props), log, text}
}

// expect polls for the records that have these values in their field v, and checks that no more are ready.
func (s *sourceTask) expect(want string) {
	s.log.Helper()
	var got []string
	take := func(records []sdk.SourceRecord) {
		for _, r := range records {
			if v, _ := r.Value.Field("v"); r.Topic != "" { // a record without a topic only stores a position
				got = append(got, v.String())
			}
		}
	}
	for len(got) < len(strings.Fields(want)) {
		take(s.Poll(1))
	}
	take(s.Quiet())
	if strings.Join(got, " ") != want {
		s.log.Errorf("%s: the source sent %v, want [%s]", s.settings, got, want)
	}
}

// restart stores the offsets and ends the task. The next poll starts a new one.
func (s *sourceTask) restart() {
	s.Commit()
	s.Crash()
}

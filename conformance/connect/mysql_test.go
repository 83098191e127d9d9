package connect

import (
	"database/sql"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestMySQL runs the JDBC connectors against a real MariaDB, and in a long run against a real MySQL. The cases run one by one,
// since a source waits for the transactions of all databases.
func TestMySQL(t *testing.T) {
	cases := map[string]func(*testing.T, *mysqlDatabase){
		"Types": testMySQLTypes, "Unreadable": testMySQLUnreadable, "Zones": testMySQLZones, "Positions": testMySQLPositions,
		"Tables": testMySQLTables, "LateRows": testMySQLLateRows, "OldList": testMySQLOldList, "Writers": testMySQLWriters,
		"Refused": testMySQLRefused, "Keys": testMySQLKeys, "Names": testMySQLNames, "SinkThroughCrashes": testMySQLSinkThroughCrashes,
		"Growth": testMySQLGrowth, "TLS": testMySQLTLS, "Files": testMySQLFiles, "LogicalTypes": testMySQLLogicalTypes,
		"Scheduler": testMySQLScheduler, "MyISAM": testMyISAM, "ChainedCommits": testMySQLChainedCommits, "Routines": testMySQLRoutines,
		"Isolation": testMySQLIsolation, "WidenedColumns": testMySQLWidenedColumns, "Expressions": testMySQLExpressions,
		"KilledQuery": testMySQLKilledQuery, "LargeRows": testMySQLLargeRows, "InvisibleKey": testMySQLInvisibleKey,
		"Signal": testMySQLSignal, "Emoji": testMySQLEmoji, "Vectors": testMySQLVectors, "Points": testMySQLPoints,
		"KeyCollation": testMySQLKeyCollation, "UnknownZone": testMySQLUnknownZone, "Replica": testMySQLReplica,
	}
	for name, test := range commonCases {
		cases[name] = func(t *testing.T, db *mysqlDatabase) { test(t, db) }
	}
	for _, product := range []string{"MariaDB", "MySQL"} {
		t.Run(product, func(t *testing.T) {
			server := startMySQL(t, product)
			for _, name := range slices.Sorted(maps.Keys(cases)) {
				t.Run(name, func(t *testing.T) { cases[name](t, server.database(t)) })
			}
		})
	}
}

// mysqlServer has the defaults that do the most harm: no strict mode, Latin-1, and a small packet.
type mysqlServer struct {
	*mysqlserver.Server
	product   string
	databases int
}

func startMySQL(t *testing.T, name string) *mysqlServer {
	product := mysqlserver.MariaDB
	if name == "MySQL" {
		testrun.NeedsLong(t)
		product = mysqlserver.MySQL9
	}
	return &mysqlServer{product: name, Server: mysqlserver.Start(t, product, "--skip-log-bin", "--innodb-flush-log-at-trx-commit=0",
		"--performance-schema="+product.Choose("ON", "OFF"), "--sql-mode=", "--character-set-server=latin1", "--max-allowed-packet=1M")}
}

// pool has one session of root, which ends with the case.
func (s *mysqlServer) pool(t *testing.T, database string) *sql.DB {
	pool := s.Open(database)
	t.Cleanup(func() { pool.Close() })
	return pool
}

// mysqlDatabase is a session in a database, which has a user of the same name.
type mysqlDatabase struct {
	*mysqlServer
	t    *testing.T
	name string
	conn *sql.DB
}

func (s *mysqlServer) database(t *testing.T) *mysqlDatabase {
	s.databases++
	db := &mysqlDatabase{s, t, fmt.Sprint("shop", s.databases), s.pool(t, "")}
	db.exec("CREATE DATABASE $db; USE $db; CREATE USER $db IDENTIFIED BY 'plain'; GRANT ALL ON $db.* TO $db; GRANT PROCESS ON *.* TO $db")
	return db
}

func (db *mysqlDatabase) session() *mysqlDatabase {
	return &mysqlDatabase{db.mysqlServer, db.t, db.name, db.pool(db.t, db.name)}
}

// expand replaces $db, $addr and $url.
func (db *mysqlDatabase) expand(text string) string {
	return strings.NewReplacer("$db", db.name, "$addr", db.Addr, "$url", "jdbc:mysql://"+db.Addr+"/"+db.name).Replace(text)
}

// exec may be called from any goroutine.
func (db *mysqlDatabase) exec(sql string) {
	db.t.Helper()
	if _, err := db.conn.Exec(db.expand(sql)); err != nil {
		db.t.Errorf("%s: %v", sql, err)
	}
}

// read returns the rows of a query as (a,b) (c,d), or its error.
func (db *mysqlDatabase) read(query string) string {
	rows, err := db.conn.Query(db.expand(query))
	if err != nil {
		return err.Error()
	}
	defer rows.Close()
	var all []string
	for texts, _ := rows.Columns(); rows.Next(); {
		values := make([]any, len(texts))
		for i := range values {
			values[i] = new([]byte)
		}
		if err := rows.Scan(values...); err != nil {
			return err.Error()
		}
		for i, v := range values {
			texts[i] = string(*v.(*[]byte))
		}
		all = append(all, "("+strings.Join(texts, ",")+")")
	}
	return strings.Join(all, " ")
}

func (db *mysqlDatabase) expect(query, want string) {
	db.t.Helper()
	if got := db.read(query); got != want {
		db.t.Errorf("%s:\n have %.2000s\n want %.2000s", query, got, want)
	}
}

func (db *mysqlDatabase) settings(text string) map[string]string {
	return pairs(db.expand("connection.url=$url?user=$db&password=plain;" + text))
}

// source takes more parameters of the address.
func (db *mysqlDatabase) source(text string, parameters ...string) *sourceTask {
	log, props := &taskLog{TB: db.t}, db.settings("poll.interval.ms=0;"+text)
	props["connection.url"] = strings.Join(append([]string{props["connection.url"]}, parameters...), "&")
	return &sourceTask{connecttest.NewSource(log, jdbc.Source, props), log, text}
}

// sinkTask is a task of a sink, with its log.
type sinkTask struct {
	*connecttest.Sink
	log *taskLog
}

func newSinkTask(t *testing.T, class sdk.Sink, props map[string]string) sinkTask {
	log := &taskLog{TB: t}
	return sinkTask{connecttest.NewSink(log, class, props), log}
}

func (db *mysqlDatabase) sink(text string) sinkTask {
	return newSinkTask(db.t, jdbc.Sink, db.settings("retry.backoff.ms=10;"+text))
}

// rejects puts records, and checks that one of them is rejected with these words.
func (k sinkTask) rejects(records []sdk.SinkRecord, words ...string) {
	k.log.Helper()
	before := len(k.Rejected())
	k.Put(records...)
	if now := k.Rejected()[before:]; len(now) != 1 {
		k.log.Errorf("rejected: %v; want one with %q", now, words)
	} else {
		mentions(k.log, now[0].Err.Error(), words...)
	}
}

func mentions(t testing.TB, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Errorf("%q is not in: %s", word, text)
		}
	}
}

// jsonRows returns records without schemas.
func jsonRows(t *testing.T, topic string, values ...string) (all []sdk.SinkRecord) {
	for _, text := range values {
		v, err := sdk.ParseJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, sdk.SinkRecord{Record: sdk.Record{Topic: topic, Value: sdk.Datum{Value: v}}})
	}
	return all
}

// MariaDB has no certificate here. MySQL makes one with an authority of its own, which names no host.
func testMySQLTLS(t *testing.T, db *mysqlDatabase) {
	outcomes := map[string]string{"": "", "useSSL=true": "TLS", "requireSSL=true": "TLS", "sslMode=VERIFY_CA": "TLS", "useCompression": ""}
	if db.product == "MySQL" {
		db.exec("ALTER USER $db REQUIRE SSL")
		trust := "&trustCertificateKeyStoreUrl=file:" + filepath.Join(db.Dir, "ca.pem")
		outcomes = map[string]string{"": "", "useSSL=true": "", "useSSL=false": "denied", "sslMode=VERIFY_CA": "x509",
			"sslMode=VERIFY_CA" + trust: "", "sslMode=VERIFY_IDENTITY" + trust: "x509"}
	}
	for parameters, want := range outcomes {
		k := db.sink("auto.create=true; max.retries=0; connection.url=$url?user=$db&password=plain&" + parameters)
		if row := jsonRows(t, "t", `{"v":1}`); want == "" {
			k.Put(row...)
		} else {
			mentions(t, k.Err(row...).Error(), want)
		}
	}
}

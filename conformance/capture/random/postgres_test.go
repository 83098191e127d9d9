package random

import (
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// postgresEngine is a version of PostgreSQL.
type postgresEngine struct {
	*installation
	previous *installation // from which it is upgraded; nil before 18, where an upgrade loses the slot
}

func newPostgres(t *testing.T, major int) engine {
	e := postgresEngine{installation: install(t, major)}
	if major >= 18 {
		e.previous = install(t, major-1)
	}
	return e
}

func (e postgresEngine) events() []event {
	events := []event{
		{name: "large message", weight: 2, run: own((*postgres).largeMessage)},
		{name: "stopped sender", weight: 2, run: own((*postgres).stopSender)},
		{name: "restore", weight: 2, run: own((*postgres).restore), once: true, noSink: true},
	}
	if e.previous == nil {
		return events
	}
	return append(events,
		event{name: "stopped standby", weight: 1, run: own((*postgres).stopStandby), once: true},
		event{name: "failover", weight: 1, run: own((*postgres).failOver), once: true},
		event{name: "upgrade", weight: 1, run: own((*postgres).upgrade), once: true})
}

// publisher says where the publication comes from.
type publisher string

const (
	filtered      publisher = "filtered"
	allTables     publisher = "all_tables"
	administrator publisher = "disabled" // the connector's user may only read
)

// postgres is the database of a trial.
type postgres struct {
	*trial
	engine           postgresEngine
	primary, standby *server
	fromStandby      bool
	publication      publisher
	virtual          []string // tables with a virtual column
}

func (e postgresEngine) start(tr *trial) database {
	db := &postgres{trial: tr, engine: e, publication: pick(tr.random, filtered, allTables, administrator)}
	if tr.chance(5) { // each table then takes a session of its own
		tr.settings["snapshot.transaction.max.ms"] = "20"
	}
	if tr.reselect = tr.chance(3) && tr.knows("reselect.unavailable.values"); tr.reselect {
		tr.settings["reselect.unavailable.values"] = "true"
	}
	if tr.plan.has("lock") {
		tr.settings["table.poll.interval.ms"] = "2000"
	}
	first, failover := e.installation, tr.plan.has("failover") || tr.plan.has("stopped standby")
	if tr.plan.has("upgrade") {
		first = e.previous
	}
	db.primary = first.startServer(tr.t)
	db.fromStandby = tr.chance(5) && first.major >= 18 && !failover && !tr.plan.has("restore")
	if db.fromStandby {
		db.publication, tr.settings["snapshot.transaction.max.ms"] = administrator, pick(tr.random, "20", "20", "600000")
	}
	if tr.byAdd = tr.byAdd && !db.fromStandby && !failover; tr.byAdd {
		db.publication = filtered
	} else {
		tr.settings["message.prefix.exclude.list"] = "noise"
	}
	if db.publication == administrator {
		db.primary.query("CREATE PUBLICATION dbz_publication FOR ALL TABLES WITH (publish_via_partition_root = true)")
		db.publishGenerated()
	}
	if db.fromStandby || failover {
		db.standby = db.primary.startStandby()
	}
	if failover {
		tr.settings["slot.failover"] = "true"
		db.primary.query("ALTER SYSTEM SET synchronized_standby_slots = standby", "SELECT pg_reload_conf()")
	}
	tr.note("PostgreSQL %d, publication %s, from a standby %t", first.major, db.publication, db.fromStandby)
	return db
}

// knows reports whether the binary has a setting, since an earlier release may be judged.
func (tr *trial) knows(key string) bool {
	_, keys := tr.worker.call("GET", "/connector-plugins/PostgresConnector/config", nil)
	return strings.Contains(keys, `"`+key+`"`)
}

func (db *postgres) publishGenerated() {
	if db.primary.major >= 18 && db.publication == administrator {
		db.primary.query("ALTER PUBLICATION dbz_publication SET (publish_generated_columns = stored)")
	}
}

// source is the server that the connector reads.
func (db *postgres) source() *server {
	if db.fromStandby {
		return db.standby
	}
	return db.primary
}

func (db *postgres) session() session { return db.primary.session() }

func (db *postgres) transaction() transaction { return plainTransaction }

// onSource returns the first value of a query, or "".
func (db *postgres) onSource(sql string) string {
	if db.fromStandby {
		return db.standby.query(sql)
	}
	values, err := db.app.admin.run(sql)
	check(err)
	return append(values, "")[0]
}

func (db *postgres) connector() (url string, settings map[string]string) {
	user, hosts := "postgres", db.source().addr
	if db.publication == administrator {
		user = "capture"
	}
	if db.fromStandby { // the connector checks the tables on the standby
		end := db.primary.query("SELECT pg_current_wal_flush_lsn()")
		db.await(testbed, "the standby has the tables", func() bool { return db.onSource("SELECT pg_last_wal_replay_lsn() >= '"+end+"'") == "t" })
	} else if db.standby != nil {
		hosts += "," + db.standby.addr
	}
	return db.source().url(user), map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "database.sslmode": "disable",
		"database.hostname": hosts, "database.user": user, "database.dbname": "postgres",
		"publication.autocreate.mode": string(db.publication), "publish.via.partition.root": "true",
	}
}

func (db *postgres) heed(refusal string) (advised bool) {
	for _, name := range db.virtual {
		if strings.Contains(refusal, "virtual") && strings.Contains(refusal, db.qualified(name)) {
			db.app.settle()
			db.app.exec("ALTER TABLE %s DROP COLUMN half", name)
			advised = true
		}
	}
	return advised
}

func (db *postgres) begun() bool {
	if db.fromStandby {
		db.app.exec("SELECT pg_log_standby_snapshot()")
	}
	return db.onSource("SELECT true FROM pg_replication_slots WHERE confirmed_flush_lsn IS NOT NULL") == "t"
}

// reads is always true, since the connector passes over a value that does not fit.
func (db *postgres) reads(int) bool { return true }

func (db *postgres) slowFilter() (string, func()) {
	holder := db.source().session()
	_, err := holder.run("SELECT pg_advisory_lock(1)")
	check(err)
	return "slow()", holder.close
}

func (db *postgres) disconnect() {
	db.onSource("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'millrace-capture'")
}

// shutDown stops a server. It waits until the connector has confirmed all of the log.
func (db *postgres) shutDown(s *server) {
	if !s.stop(syscall.SIGINT) {
		overdue(harmless, "the server does not shut down")
	}
}

func (db *postgres) restart(crash bool) {
	if s := db.source(); crash {
		s.stop(syscall.SIGQUIT)
	} else {
		db.shutDown(s)
	}
	db.source().start()
}

func (db *postgres) purge() {
	const drop = "SELECT pg_drop_replication_slot(slot_name) IS NULL FROM pg_replication_slots WHERE plugin = 'pgoutput' AND NOT active"
	db.await(lives, "the slot is free", func() bool { return db.onSource(drop) != "" })
}

// restore takes the server back to a copy of its disk, which has the slot, but lacks changes that the topics have.
func (db *postgres) restore() {
	s := db.primary
	db.shutDown(s)
	putBack := backUp(s.dir)
	s.start()
	db.app.reconnect()
	db.rewind(func() {
		s.stop(syscall.SIGQUIT)
		putBack()
		s.start()
	})
}

func (db *postgres) close(bool) {
	for _, s := range []*server{db.standby, db.primary} {
		if s != nil {
			s.stop(syscall.SIGQUIT)
		}
	}
}

// largeMessage is what any user of the database may write.
func (db *postgres) largeMessage() {
	db.app.exec("SELECT pg_logical_emit_message(%t, 'noise', repeat('x', %d))", db.chance(2), min(db.largeSize()+100_000, 41e6))
}

func (db *postgres) stopSender() {
	var sender int
	db.await(equal, "the connector reads the log", func() bool {
		sender, _ = strconv.Atoi(db.onSource("SELECT active_pid FROM pg_replication_slots WHERE plugin = 'pgoutput'"))
		return sender != 0
	})
	db.standstill("the sender of the log is stopped", func() func() {
		check(syscall.Kill(sender, syscall.SIGSTOP))
		return func() { check(syscall.Kill(sender, syscall.SIGCONT)) }
	})
}

func (db *postgres) stopStandby() {
	db.standstill("a standby of synchronized_standby_slots is down", func() func() {
		db.shutDown(db.standby)
		return db.standby.start
	})
}

func (db *postgres) failOver() {
	db.standby.query("ALTER SYSTEM SET sync_replication_slots = on", "SELECT pg_reload_conf()")
	db.await(testbed, "the standby has the slot", func() bool {
		db.app.mark()
		db.app.exec("SELECT pg_log_standby_snapshot()")
		return db.standby.query("SELECT true FROM pg_replication_slots WHERE synced AND NOT temporary") == "t"
	})
	db.write(15)
	db.note("the standby takes over")
	db.shutDown(db.primary)
	db.standby.query("SELECT pg_promote()")
	db.primary, db.standby = db.standby, nil
	db.app.reconnect()
}

// upgrade follows the procedure of the manual.
func (db *postgres) upgrade() {
	old, next := db.primary, db.engine.newServer(db.t)
	db.note("pg_upgrade")
	db.shutDown(old)
	next.initdb(next.dir)
	work := filepath.Dir(next.dir)
	next.run(work, "pg_upgrade", "-b", old.bin, "-d", old.dir, "-D", next.dir, "-p", next.port(), "-P", next.port(), "-s", work,
		"-U", "postgres", "--no-sync", "--no-statistics", "--link")
	next.addr, db.primary = old.addr, next
	next.start()
	db.publishGenerated()
	db.app.reconnect()
	db.catchUp()
	for _, t := range db.app.tables {
		for _, c := range t.columns {
			if c.value == nil {
				c.since = db.app.version
			}
		}
	}
}

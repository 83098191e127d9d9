package capture

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/millrace-io/millrace/conformance/connect"
)

// alterSystem changes a setting of the server.
func (db *database) alterSystem(name, value string) (reset func()) {
	db.exec("ALTER SYSTEM SET " + name + " = '" + value + "'")
	db.exec("SELECT pg_reload_conf()")
	return func() {
		db.exec("ALTER SYSTEM RESET " + name)
		db.exec("SELECT pg_reload_conf()")
	}
}

func invalidatedSlot(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	r.put()
	r.drain()
	r.stop()
	defer r.alterSystem("max_slot_wal_keep_size", "16MB")()
	r.says("The server gives it up after")
	r.servesAlerts()
	r.w.Until("the loss of the slot", func() bool {
		r.exec("UPDATE a SET v = DEFAULT; SELECT pg_switch_wal(); CHECKPOINT")
		return r.number("SELECT count(*) FROM pg_replication_slots WHERE slot_name = $1 AND wal_status = 'lost'", r.name()) > 0
	})
	r.call("PUT", "/resume")
	r.recovers("was invalidated")
}

func overTLS(r rig) {
	r.fill("a", "int PRIMARY KEY", 10)
	refused := func(want string, more ...string) {
		if refusal := r.w.try(r.name(), r.props(more...)); !strings.Contains(refusal, want) {
			r.t.Fatalf("%s: %q, want %q", more, refusal, want)
		}
	}
	refused("refused TLS", "database.sslmode=require")
	authority := r.installCertificate()
	defer r.alterSystem("ssl", "on")()
	r.until("SELECT (current_setting('ssl') = 'on')::int")
	refused("unknown authority", "database.sslmode=verify-full")
	r.put("database.sslmode=verify-full", "database.sslrootcert="+authority)
	r.drain()
	r.until("SELECT count(*) FROM pg_stat_ssl JOIN pg_replication_slots ON pid = active_pid WHERE ssl AND slot_name = $1", r.name())
	r.exec("UPDATE a SET v = DEFAULT")
	r.drain()
	r.mirrorsExactly("a")
}

// installCertificate gives the server a certificate for 127.0.0.1, and returns its file.
func (db *database) installCertificate() string {
	web := httptest.NewTLSServer(nil)
	web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	check(db.t, err)
	var dir string
	check(db.t, db.conn.QueryRow(db.t.Context(), "SHOW data_directory").Scan(&dir))
	info, err := os.Stat(dir)
	check(db.t, err)
	for name, block := range map[string]*pem.Block{
		"server.crt": {Type: "CERTIFICATE", Bytes: web.Certificate().Raw}, "server.key": {Type: "PRIVATE KEY", Bytes: key},
	} {
		check(db.t, os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600))
		check(db.t, os.Chown(filepath.Join(dir, name), int(info.Sys().(*syscall.Stat_t).Uid), -1))
	}
	return filepath.Join(dir, "server.crt")
}

// shutDown stops the rig's server. A server does not end before the readers of its log have confirmed all of it.
func (r rig) shutDown() {
	var file string
	var pid int
	check(r.t, r.conn.QueryRow(r.t.Context(), `SELECT current_setting('data_directory') || '/postmaster.pid',
		split_part(pg_read_file('postmaster.pid'), E'\n', 1)::int`).Scan(&file, &pid))
	check(r.t, syscall.Kill(pid, syscall.SIGINT))
	r.w.Until("the end of the server", func() bool { _, err := os.Stat(file); return err != nil })
}

// From PostgreSQL 17 on the standby has the slot, and nothing is lost or repeated. Before, the task says that changes are missing.
func failover(r rig) {
	r.database = newDatabase(r.t, connect.StartPostgres(r.t))
	defer r.call("DELETE", "")
	r.fill("a", "int PRIMARY KEY", 10)
	standby := (&database{t: r.t, url: connect.StartStandby(r.t, r.url, "--create-slot", "--slot=standby")}).session()
	settings := []string{"database.hostname=" + standby.url.Host + "," + r.url.Host}
	synchronizes := r.number("SELECT current_setting('server_version_num')::int") >= 170000
	if synchronizes {
		settings = append(settings, "slot.failover=true")
		standby.alterSystem("hot_standby_feedback", "on")
		standby.alterSystem("sync_replication_slots", "on")
		r.alterSystem("synchronized_standby_slots", "standby")
	}
	r.put(settings...)
	r.drain()
	r.w.Until("the standby's slot", func() bool {
		r.exec("UPDATE a SET v = DEFAULT; CHECKPOINT")
		return !synchronizes || standby.number("SELECT count(*) FROM pg_replication_slots WHERE NOT temporary") > 0
	})
	r.shutDown()
	r.says("has been retrying")
	standby.exec("SELECT pg_promote()")
	standby.exec("UPDATE a SET v = DEFAULT")
	if r.database = standby; !synchronizes {
		r.recovers("does not exist", settings...)
		return
	}
	r.drain()
	r.mirrorsExactly("a")
}

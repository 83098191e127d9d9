package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// pairsOf reads KEY=VALUE between spaces.
func pairsOf(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all
}

func fileWith(t *testing.T, more string) connect.Config {
	t.Helper()
	c, err := settings.Parse(pairsOf("database.hostname=localhost database.user=u database.server.name=p " + more))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func serverWith(more string) server {
	return newServer(pairsOf("version=8.4.2 server_id=1 read_only=OFF log_bin=ON binlog_format=ROW binlog_row_image=FULL " +
		"binlog_row_metadata=FULL " + more))
}

func TestEachKeyActsOrIsNamed(t *testing.T) {
	for more, want := range map[string]string{
		"database.whitelist=a table.whitelist=a.b database.history.kafka.topic=h snapshot.mode=schema_only":  "[] []",
		"database.allowPublicKeyRetrieval=true database.useSSL=false database.connectionTimeZone=Asia/Seoul": "[] []",

		"gtid.source.includes=a":                         "gtid.source.includes is not supported",
		"driver.socketFactory=a":                         "socketFactory is not supported",
		"database.ssl.mode=disabled driver.useSSL=true":  "asks for TLS",
		"database.ssl.mode=trust driver.sslMode=disable": "set twice",
		"database.hostname=a/b":                          "must be a host name",
		"database.hostname=localhost,":                   "must be a host name",
		"snapshot.select.statement.overrides=a.b":        "overrides.a.b is missing",
	} {
		c := fileWith(t, more)
		if got := fmt.Sprint(settings.Review(c.Map()), validate(t.Context(), c)); !strings.Contains(got, want) {
			t.Errorf("%s: %s", more, got)
		}
	}
}

func TestTheAddressHasAllHostsAndTheModeOfTLS(t *testing.T) {
	a, err := endpoint(fileWith(t, "database.hostname=localhost:1,127.0.0.1,::1 database.port=2 database.ssl.mode=verify-full"))
	if err != nil || fmt.Sprint(a.Hosts, a.SSLMode) != "[localhost:1 127.0.0.1:2 [::1]:2]VERIFY_IDENTITY" {
		t.Errorf("%+v, %v", a, err)
	}
}

func TestTwoSemicolonsStandForOne(t *testing.T) {
	if got := splitStatements("SET @a = ';;'; DO 1;"); !slices.Equal(got, []string{"SET @a = ';'", "DO 1"}) {
		t.Errorf("%q", got)
	}
}

func TestWhichErrorsANewConnectionMayFix(t *testing.T) {
	serverErr := func(number uint16, state string) error {
		return &mywire.Error{Number: number, SQLState: [5]byte([]byte(state))}
	}
	for err, want := range map[error]bool{
		io.ErrUnexpectedEOF: true, context.DeadlineExceeded: true, serverErr(1053, "08S01"): true, serverErr(1226, "42000"): true,
		connect.Retry(serverErr(noTable, "42S02")): true,

		serverErr(1045, "28000"): false, mywire.ErrSettings: false, errOfDebezium: false,
	} {
		if temporary(fmt.Errorf("connecting: %w", err)) != want {
			t.Errorf("%v: want %t", err, want)
		}
	}
}

func TestWhatAServerLacks(t *testing.T) {
	running, stopped := []channel{{running: true}}, []channel{{}}
	for _, x := range []struct {
		variables string
		channels  []channel
		want      string
	}{
		{"", stopped, "<nil>"},
		{"log_replica_updates=ON", running, "<nil>"},
		{"", running, "log_slave_updates"},
		{"read_only=ON", stopped, "log_slave_updates"},
		{"wsrep_on=ON", nil, "log_slave_updates"},
		{"version=8.0.28-log", nil, "java.md"},
		{"version=10.4.34-MariaDB", nil, "java.md"},
		{"log_bin=OFF", nil, "restart"},
		{"binlog_storage_engine=innodb", nil, "binlog_storage_engine"},
		{"binlog_row_metadata=MINIMAL", nil, "no restart:\nSET PERSIST binlog_row_metadata = FULL;"},
		{"binlog_format=MIXED version=10.11.6-MariaDB", nil, "connect again:\nSET GLOBAL binlog_format = ROW;"},
		{"binlog_row_image=NOBLOB", nil, "binlog_row_image = FULL;"},
		{"binlog_row_value_options=PARTIAL_JSON", nil, "binlog_row_value_options = '';"},
		{"server_id=7", nil, "<nil>"},
		{"aurora_version=3.08.0 innodb_read_only=ON", nil, "writer endpoint"},
		{"log_bin=OFF innodb_read_only=ON", nil, "writer endpoint"},
	} {
		got := errors.Join(serverWith(x.variables).check(fileWith(t, "database.server.id=7"), x.channels)...)
		if !strings.Contains(fmt.Sprint(got), x.want) {
			t.Errorf("%+v: %v", x, got)
		}
	}
}

func TestTheRetentionOfTheLog(t *testing.T) {
	for variables, want := range map[string]time.Duration{
		"binlog_expire_logs_seconds=60":                                   time.Minute,
		"binlog_expire_logs_seconds=0 expire_logs_days=0.5":               12 * time.Hour,
		"binlog_expire_logs_seconds=60 binlog_expire_logs_auto_purge=OFF": 0,
	} {
		if got := serverWith(variables).retention(); got != want {
			t.Errorf("%s: %s", variables, got)
		}
	}
}

func TestOnlyMissingRightsAreAskedFor(t *testing.T) {
	for _, x := range []struct{ granted, variables, more, want string }{
		{"ALL PRIVILEGES ON *.*", "", "", "<nil>"},
		{"ALL PRIVILEGES ON `a`.*", "", "", "GRANT REPLICATION SLAVE, REPLICATION CLIENT, RELOAD ON"},
		{"BINLOG MONITOR, REPLICATION SLAVE ADMIN ON *.*", "gtid_mode=ON", "", "GRANT REPLICATION SLAVE ON"},
		{"REPLICATION SLAVE, REPLICATION CLIENT ON *.*", "", "snapshot.mode=no_data", "<nil>"},
		{"REPLICATION SLAVE, SUPER ON *.*", "", "snapshot.mode=no_data signal.data.collection=a.s", "GRANT RELOAD ON"},
	} {
		r := privileges{"u", [][]string{{"GRANT " + x.granted + " TO u"}}}
		if got := r.check(fileWith(t, x.more), serverWith(x.variables)); !strings.Contains(fmt.Sprint(got), x.want) {
			t.Errorf("%+v: %v", x, got)
		}
	}
}

func TestWhichTablesAFilterDrops(t *testing.T) {
	tables := []relation{{"a", "t_1"}, {"a", "tx1"}, {"b", "t"}}
	for options, want := range map[string]string{
		"":                                   "[]",
		"Do_DB=c,a Ignore_DB=a":              "[b.t]",
		"Ignore_DB=b Do_Table=b.t,a.tx1":     "[a.t_1 b.t]",
		"Ignore_Table=b.t Wild_Do_Table=%.%": "[b.t]",
		`Wild_Ignore_Table=a.t\_%,_.t`:       "[a.t_1 b.t]",
	} {
		if got := fmt.Sprint(newFilter(pairsOf(options), "").dropped(tables)); got != want {
			t.Errorf("%s: %s", options, got)
		}
	}
}

package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// server has the server's global variables.
type server struct {
	mariaDB   bool
	version   int // 80402 for 8.4.2
	id        uint32
	uuid      string
	gtids     bool // each transaction has one
	readOnly  bool
	lowerCase bool // names of tables are stored so
	variables map[string]string
}

const variablesQuery = `SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'binlog%' OR Variable_name IN ('version', 'server_id', 'server_uuid',
	'server_uid', 'gtid_mode', 'read_only', 'lower_case_table_names', 'log_bin', 'log_slave_updates', 'log_replica_updates', 'wsrep_on', 'expire_logs_days',
	'innodb_native_foreign_keys', 'innodb_read_only', 'aad_auth_only', 'aurora_version')`

func describeServer(ctx context.Context, k *mywire.Conn) (server, error) {
	rows, err := k.Named(ctx, variablesQuery)
	variables := map[string]string{}
	for _, row := range rows {
		variables[row["Variable_name"]] = row["Value"]
	}
	return newServer(variables), err
}

func newServer(v map[string]string) server {
	var major, minor, patch int
	_, _ = fmt.Sscanf(v["version"], "%d.%d.%d", &major, &minor, &patch) // 0 is refused as too old
	id, _ := strconv.ParseUint(v["server_id"], 10, 32)
	mariaDB := strings.Contains(v["version"], "MariaDB")
	return server{
		mariaDB: mariaDB, version: major*10000 + minor*100 + patch, id: uint32(id), uuid: v["server_uuid"], variables: v,
		gtids: mariaDB || v["gtid_mode"] == "ON", readOnly: v["read_only"] != "OFF", lowerCase: v["lower_case_table_names"] == "1",
	}
}

func (s server) on(variable string) bool { return s.variables[variable] == "ON" }

// logsReplicated reports whether the log also has the changes that the server receives as a replica.
func (s server) logsReplicated() bool {
	return s.on("log_replica_updates") || s.on("log_slave_updates")
}

// With these errors, rows change without a trace in the log.
var (
	errNoLog        = errors.New("log_bin is OFF, so the server has no log. Put log_bin into its option file, and restart it")
	errNoReplicaLog = errors.New("the server is a replica, and does not log the changes that it receives. " +
		"Put log_slave_updates into its option file and restart it, or name the primary. A former replica counts as one while it is read-only")
)

// isReader reports whether the server is like a reader instance of Aurora. It has no binlog, but cannot change rows either.
// Amazon documents only innodb_read_only for a reader, and not the value of log_bin.
func (s server) isReader() bool {
	return s.on("innodb_read_only") && (!s.on("log_bin") || s.variables["aurora_version"] != "")
}

var errReader = connect.Retry(errors.New("the server has innodb_read_only=ON and no binlog, like a reader instance of Aurora. " +
	"Unless a failover is in progress, name the writer endpoint"))

const useJava = "Debezium reads it on a worker of Apache Kafka; see docs/connect/java.md"

// check returns all that the server lacks. SQL follows an error's sentence, on a line of its own.
func (s server) check(c connect.Config, channels []channel) (all []error) {
	if s.version < 80029 || s.mariaDB && s.version < 100500 { // early releases of MySQL 8.0 give YEAR no bit among the signs
		return []error{fmt.Errorf("the connector needs MySQL 8.0.29 or MariaDB 10.5 or later, and the server has version %s. %s",
			s.variables["version"], useJava)}
	}
	if s.isReader() {
		return []error{errReader}
	}
	if engine := s.variables["binlog_storage_engine"]; engine != "" {
		all = append(all, fmt.Errorf("binlog_storage_engine is %s, and the connector cannot read that log. Restart without the option", engine))
	}
	if !s.on("log_bin") {
		all = append(all, errNoLog)
	}
	if !modeOf(c).Streams {
		return all
	}
	for _, need := range [][2]string{{"binlog_format", "ROW"}, {"binlog_row_image", "FULL"}, {"binlog_row_metadata", "FULL"}} {
		if name, value := need[0], need[1]; s.variables[name] != value {
			all = append(all, fmt.Errorf("%s is %s, and must be %s. %s", name, s.variables[name], value, s.howToSet(name, value)))
		}
	}
	if name := "binlog_row_value_options"; s.variables[name] != "" {
		all = append(all, fmt.Errorf("%s is %s, and must be empty. %s", name, s.variables[name], s.howToSet(name, "''")))
	}
	if s.replicates(channels) && !s.logsReplicated() {
		all = append(all, errNoReplicaLog)
	}

	return all
}

// howToSet returns the end of a refusal.
func (s server) howToSet(variable, value string) string {
	sentence, scope := "Run this", "PERSIST"
	if s.mariaDB {
		sentence, scope = "Put that into the server's option file, and run this", "GLOBAL"
	}
	after := "; open sessions keep the old value, so have the applications connect again"
	if variable == "binlog_row_metadata" {
		after = "; it needs no restart"
	}
	return fmt.Sprintf("%s%s:\nSET %s %s = %s;", sentence, after, scope, variable, value)
}

// retention returns how long the server keeps a file of the log after its last write, or 0 for no limit.
func (s server) retention() time.Duration {
	if s.variables["binlog_expire_logs_auto_purge"] == "OFF" {
		return 0
	}
	if seconds, _ := strconv.ParseInt(s.variables["binlog_expire_logs_seconds"], 10, 64); seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	days, _ := strconv.ParseFloat(s.variables["expire_logs_days"], 64)
	return time.Duration(days * float64(24*time.Hour))
}

// statusQuery asks for the end of the log, and for its filter.
func (s server) statusQuery() string {
	if s.mariaDB || s.version < 80200 {
		return "SHOW MASTER STATUS"
	}
	return "SHOW BINARY LOG STATUS"
}

package mysqlserver

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// LogEnd returns the end of the binary log.
func (s *Server) LogEnd() (file string, position int64) {
	s.t.Helper()
	files := s.Rows("SHOW BINARY LOGS")
	last := files[len(files)-1]
	position, _ = strconv.ParseInt(last[1], 10, 64)
	return last[0], position
}

// ResetLog deletes the binary log and the GTIDs.
func (s *Server) ResetLog() {
	s.t.Helper()
	s.Exec(s.Product.Choose("RESET BINARY LOGS AND GTIDS", "RESET MASTER; SET GLOBAL gtid_slave_pos = ''"))
}

// PurgeLog begins a new file of the binary log, and deletes the others. The server keeps a file as long as a replica reads it.
func (s *Server) PurgeLog() {
	s.t.Helper()
	s.Exec("FLUSH NO_WRITE_TO_BINLOG BINARY LOGS")
	file, _ := s.LogEnd()
	testrun.Await(s.t, patience, "the purge of the binary log", func() bool {
		return s.Value("FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS; PURGE BINARY LOGS TO '"+file+"'; SHOW BINARY LOGS") == file
	})
}

// StartReplica starts a server with the same flags and some more, which follows this one.
func (s *Server) StartReplica(flags ...string) *Server {
	s.t.Helper()
	replica := Start(s.t, s.Product, slices.Concat(s.Flags, flags)...)
	replica.Follow(s)
	return replica
}

// Follow makes the server a read-only replica. It continues after its own GTIDs, and without GTIDs begins at the start of the log.
func (s *Server) Follow(primary *Server) {
	s.t.Helper()
	change := s.Product.Choose(
		"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%s', SOURCE_PORT = %s, SOURCE_USER = 'root', SOURCE_CONNECT_RETRY = 1, "+
			"SOURCE_RETRY_COUNT = 1000, SOURCE_SSL = 0",
		"SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos; "+
			"CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = 'root', MASTER_CONNECT_RETRY = 1, MASTER_USE_GTID = slave_pos")
	if s.Product != MariaDB {
		change += ", SOURCE_AUTO_POSITION = " + s.Value("SELECT @@gtid_mode = 'ON'")
	}
	s.Exec("SET GLOBAL read_only = ON; " + fmt.Sprintf(change, primary.Host, primary.Port) + "; START REPLICA")
}

// CatchUp waits until a replica has applied all that its primary has logged.
func (s *Server) CatchUp(primary *Server) {
	s.t.Helper()
	const seconds = 150
	var wait string
	switch {
	case s.Product == MariaDB:
		wait = fmt.Sprintf("MASTER_GTID_WAIT('%s', %d) = 0", primary.Value("SELECT @@gtid_binlog_pos"), seconds)
	case s.Value("SELECT @@gtid_mode") == "ON":
		wait = fmt.Sprintf("WAIT_FOR_EXECUTED_GTID_SET('%s', %d) = 0", primary.Value("SELECT @@gtid_executed"), seconds)
	default:
		file, position := primary.LogEnd()
		wait = fmt.Sprintf("SOURCE_POS_WAIT('%s', %d, %d) >= 0", file, position, seconds)
	}
	if s.Value("SELECT "+wait) != "1" {
		s.GiveUp(s.t, "the replica does not catch up: %v\n%s", s.Rows("SHOW REPLICA STATUS"), s.Output())
	}
}

// Promote ends replication, and lets the server take writes.
func (s *Server) Promote() {
	s.t.Helper()
	s.Exec("STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF")
}

package mysql

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// version is the release of Debezium whose records the connector writes.
const version = "3.7.1.Final"

// Source and MariaDBSource each read both kinds of server. They differ in the names of their schemas.
var (
	Source        = newSource("io.debezium.connector.mysql.MySqlConnector", "MySQL")
	MariaDBSource = newSource("io.debezium.connector.mariadb.MariaDbConnector", "MariaDB")
)

func newSource(class, product string) connect.Source {
	return connect.Source{
		Class: class, Version: version, Config: settings,
		Doc:      "Change data capture (CDC) for " + product + ": a snapshot of the tables, followed by each insert, update and delete from the binlog.",
		Validate: validate, Plan: plan, Probe: probe, Describe: describeHiding, InspectStored: inspect, Open: openOwn, CheckOffsets: checkOffsets,
		ExactlyOnce:   func(connect.Config) bool { return true },
		InFlightBytes: 2 << 20, // enough for 200 MB/s where a write takes 10 ms
	}
}

var settings = slices.Concat(connect.ConfigDef{
	hostname, port, user, password, sslMode, trustStore, trustStorePassword, keyStore, keyStorePassword, driverParameters,
	initialStatements, connectTimeout, queryTimeout, keepAlive, serverID, statusInterval, takeover,
	snapshotMode, capture.SnapshotData, capture.SnapshotStream, capture.SnapshotOnGap, capture.SnapshotTables, capture.SnapshotDelay,
	capture.SignalTable, capture.SignalList, capture.ChunkRows, capture.RequiredTables, capture.MigrationMode, capture.MigrationRows,
	schemaChanges, onlyCapturedDDL, includeQuery, capture.HeartbeatInterval, capture.HeartbeatQuery,
	capture.OnFailure, capture.MaxRetries, capture.RetryWait, capture.BatchRecords, capture.PollInterval, capture.Overrides,
}, otherKeys, capture.OtherKeys, envelope.MySQL.Config, mytypes.Config)

// Connections.
var (
	hostname = connect.Required[string]("database.hostname", "The server, or for a failover several as HOST[:PORT],HOST[:PORT].",
		connect.NotEmpty())
	port = connect.Optional("database.port", 3306, "The port of the server.", connect.AtLeast(1), connect.AtMost(65535))
	user = connect.Required[string]("database.user", "The user name for authentication. It needs SELECT, REPLICATION SLAVE and REPLICATION CLIENT.",
		connect.NotEmpty())
	password = connect.Optional("database.password", connect.Password(""), "The password of that user.", connect.NullDefault())
	sslMode  = connect.Optional("database.ssl.mode", "preferred", "Whether TLS is used, and what is verified, as in either Connector/J.",
		connect.AnyCase("disabled", "preferred", "required", "verify_ca", "verify_identity", "disable", "trust", "verify-ca", "verify-full"))
	trustStore = connect.Optional("database.ssl.truststore", "",
		"A file with the certificate authorities that may have signed the server's certificate.")
	trustStorePassword = connect.Optional("database.ssl.truststore.password", connect.Password(""), "Its password.", connect.NullDefault())
	keyStore           = connect.Optional("database.ssl.keystore", "", "A file with the client's key and certificate.")
	keyStorePassword   = connect.Optional("database.ssl.keystore.password", connect.Password(""), "Its password.", connect.NullDefault())
	driverParameters   = connect.Family("database.*, driver.*",
		"A parameter of Connector/J, as in the connection.url of the JDBC connectors. One that is not supported there is refused.")
	initialStatements = connect.Optional("database.initial.statements", "",
		"SQL that runs on each new connection, except the binlog connection. A semicolon separates statements; two stand for one.")
	connectTimeout = connect.Optional("connect.timeout.ms", 30*time.Second, "How long it may take to connect.",
		connect.AtLeast(1), connect.AtMost(math.MaxInt32))
	queryTimeout = connect.Optional("database.query.timeout.ms", 10*time.Minute,
		"How long a query may take, except those of a snapshot. 0: no limit.", connect.AtLeast(0))
	keepAlive = connect.Optional("connect.keep.alive.interval.ms", time.Minute,
		"How long the binlog connection may be idle before the task connects again.", connect.AtLeast(1))
	serverID = connect.Optional("database.server.id", int64(0),
		"The server id with which the connector reads the binlog. Each replica and each connector of a server needs its own. Not set, or the id "+
			"of the server itself: a random one.",
		connect.NullDefault(), connect.AtLeast(1), connect.AtMost(math.MaxUint32))
	statusInterval = connect.Optional("status.update.interval.ms", 10*time.Second,
		"How often the task commits its offset. Debezium has this key only for PostgreSQL.", connect.AtLeast(1))
)

// Snapshots and records.
var (
	snapshotMode = connect.Optional("snapshot.mode", "initial",
		"When a snapshot is taken: at the first start, at each start (always), also after a gap in the binlog (when_needed), or not at all "+
			"(no_data, schema_only, recovery). never begins at the oldest binlog. initial_only streams no changes.",
		connect.AnyCase("initial", "always", "when_needed", "no_data", "schema_only", "recovery", "schema_only_recovery", "never",
			"initial_only", "configuration_based"))
	schemaChanges = connect.Optional("include.schema.changes", true,
		"Whether the DDL of captured databases goes to the topic that topic.prefix names. Its tableChanges are empty.")
	onlyCapturedDDL = connect.Optional("schema.history.internal.store.only.captured.tables.ddl", false,
		"Whether that topic gets only the DDL of captured tables.",
		connect.Formerly("database.history.store.only.captured.tables.ddl", "database.history.store.only.monitored.tables.ddl"))
	includeQuery = connect.Optional("include.query", false,
		"Whether source.query has the statement of a change, also with the values of masked and excluded columns.")
)

var otherKeys = connect.ConfigDef{
	connect.Refused("post.processors", capture.NoJava),
	connect.Refused("sourceinfo.struct.maker", capture.NoJava,
		"io.debezium.connector.mysql.MySqlSourceInfoStructMaker", "io.debezium.connector.mariadb.MariaDbSourceInfoStructMaker"),
	connect.Refused("source.struct.version", "The field source is that of Debezium 3.", "v2"),
	connect.Refused("database.protocol", "For a failover, list the servers in database.hostname.", "jdbc:mysql", "jdbc:mariadb"),
	connect.Refused("database.useCompression, driver.useCompression", "Have the server compress its binlog.", "false"),
	connect.Refused("gtid.source.includes, gtid.source.excludes",
		"The transactions of all servers are read; keep this connector on an Apache Kafka worker, or remove the key."),
	connect.Refused("gtid.new.channel.position", "All transactions of a new server are read.", "earliest"),
	connect.Refused("gtid.ignore.on.recovery", "Set an offset that has only file and pos.", "false"),
	connect.Refused("event.deserialization.failure.handling.mode",
		"An event that cannot be read is never skipped. snapshot.mode=when_needed takes a snapshot after a gap.", "fail"),
	connect.Refused("table.ignore.builtin", "The server's own databases are never captured.", "true"),
	connect.Refused("include.schema.comments", "Records have no comments of tables or columns.", "false"),

	connect.Ignored("snapshot.locking.mode, snapshot.lock.timeout.ms, snapshot.isolation.mode, streaming.delay.ms, "+
		"min.row.count.to.stream.results", "A snapshot reads chunks while the binlog is streamed, and locks no table."),
	connect.Ignored("snapshot.new.tables", "A table that is added to the captured tables gets a snapshot."),
	connect.Ignored("inconsistent.schema.handling.mode, ddl.parser.mode, ddl.parser.type, resolve.create.table.like.schema",
		"The binlog describes each row."),
	connect.Ignored("offset.activity.monitor.interval.ms", "A stalled stream is always reported as a finding."),
	connect.Ignored("binlog.buffer.size", "The connector always buffers up to 8 MB of a transaction, to drop rows that are rolled back."),
	connect.Ignored("gtid.source.filter.dml.events", "It belongs to gtid.source.includes, which is refused."),
	connect.Ignored("database.connectionTimeZone, database.serverTimezone, database.forceConnectionTimeZoneToSession", "Sessions use UTC."),
	connect.Ignored("database.zeroDateTimeBehavior, database.yearIsDateType", "A snapshot gives the same values as the binlog."),
	connect.Ignored("database.jdbc.driver, connector.adapter", "The connector recognizes MySQL and MariaDB by itself."),
	connect.Ignored("connect.keep.alive, connect.keep.alive.max.reconnect.attempts, use.nongraceful.disconnect, binlog.net.read.timeout, "+
		"binlog.net.write.timeout", "The task sets its own time limits, and connects again as errors.max.retries says."),
	connect.Ignored("database.dbname, database.server.id.offset, schema.include.list, schema.exclude.list, unavailable.value.placeholder",
		"Debezium 3 has no use for it with these databases either."),
}

var keyError = capture.KeyError

// ofMariaDB reports whether the class is MariaDbConnector. That says nothing of the server.
func ofMariaDB(c connect.Config) bool {
	class, _ := c.Lookup("connector.class")
	return strings.Contains(class, "MariaDb")
}

func modeOf(c connect.Config) capture.Mode { return capture.ModeOf(c, snapshotMode.Get(c)) }

// replicaID is random by default, since a server disconnects a reader when another comes with its id.
// It is also random in place of the id of the server itself, which Debezium accepts.
func replicaID(c connect.Config, s server) uint32 {
	if serverID.IsSet(c) && uint32(serverID.Get(c)) != s.id {
		return uint32(serverID.Get(c))
	}
	return 1<<31 | rand.Uint32()
}

func validate(_ context.Context, c connect.Config) []connect.KeyError {
	_, errAddress := endpoint(c)
	_, errFrame := quietFrame(c)
	return slices.Concat(capture.CheckOverrides(c), capture.KeyErrors(hostname, errAddress), capture.KeyErrors(envelope.TopicPrefix, errFrame))
}

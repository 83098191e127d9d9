package postgres

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// version is the release of Debezium whose records the connector writes.
const version = "3.7.1.Final"

// Source writes a record for each row of the captured tables, and then for each change.
var Source = connect.Source{
	Class: "io.debezium.connector.postgresql.PostgresConnector", Version: version,
	Doc: "Change data capture (CDC) for PostgreSQL: a snapshot of the tables, followed by each insert, update and delete from the WAL.",
	Config: slices.Concat(connect.ConfigDef{
		hostname, port, user, password, database, sslMode, sslRoot, sslCert, sslKey, sslPassword, initialStatements, queryTimeout,
		channelBinding, connectTimeout, applicationName,
		plugin, slotName, slotDrop, slotFailover, slotParams, slotRetries, slotDelay, mismatch, flushMode, flushSource, statusInterval,
		retainedLimit,
		publicationName, publicationMode, viaRoot, identities,
		snapshotMode, capture.SnapshotData, capture.SnapshotStream, capture.SnapshotOnGap, capture.SnapshotTables, capture.Overrides,
		capture.SnapshotDelay, streamDelay, lockTimeout, runLimit, capture.SignalTable, capture.SignalList, capture.ChunkRows,
		tableInterval, requiredTables, capture.HeartbeatInterval, capture.HeartbeatQuery, reselect, capture.MigrationMode, capture.MigrationRows,
		capture.OnFailure, capture.MaxRetries, capture.RetryWait, capture.BatchRecords, capture.PollInterval,
	}, otherKeys, capture.OtherKeys, envelope.PostgreSQL.Config, pgtypes.Config),
	Validate: validate, Probe: probe, Describe: describeHiding, Inspect: inspect, Open: open, CheckOffsets: checkOffsets,
	ExactlyOnce:   func(connect.Config) bool { return true },
	InFlightBytes: 2 << 20, // enough for 200 MB/s where a write takes 10 ms
}

// Connections.
var (
	hostname = connect.Required[string]("database.hostname",
		"The server, or several as HOST[:PORT],HOST[:PORT]. Of several, the one that accepts writes is used.", connect.NotEmpty())
	port     = connect.Optional("database.port", 5432, "The port of the server.", connect.AtLeast(1), connect.AtMost(65535))
	user     = connect.Required[string]("database.user", "The user name for authentication. It needs the attribute REPLICATION.", connect.NotEmpty())
	password = connect.Optional("database.password", connect.Password(""), "The password of that user.", connect.NullDefault())
	database = connect.Required[string]("database.dbname", "The database.", connect.NotEmpty())
	sslMode  = connect.Optional("database.sslmode", "prefer", "Whether TLS is used, and what is verified, as in libpq.",
		connect.AnyCase("disable", "allow", "prefer", "require", "verify-ca", "verify-full"))
	sslRoot = connect.Optional("database.sslrootcert", "",
		"A PEM file with the certificate authorities that may have signed the server's certificate.")
	sslCert           = connect.Optional("database.sslcert", "", "A PEM file with the client's certificate.")
	sslKey            = connect.Optional("database.sslkey", "", "A PEM file with the client's key.")
	sslPassword       = connect.Optional("database.sslpassword", connect.Password(""), "The password of that key.", connect.NullDefault())
	initialStatements = connect.Optional("database.initial.statements", "",
		"SQL that runs on each new connection, except the replication connection. A semicolon separates statements; two stand for one.")
	queryTimeout = connect.Optional("database.query.timeout.ms", 10*time.Minute,
		"How long a query may take, except those of a snapshot. 0: no limit.", connect.AtLeast(0), connect.AtMost(1<<31-1))
	channelBinding = connect.Optional("database.channelBinding", "prefer", "Whether authentication is bound to the TLS connection, as in libpq.",
		connect.AnyCase("disable", "prefer", "require"), connect.Lenient())
	connectTimeout = connect.Optional("database.connectTimeout", 10, "How many seconds it may take to connect. 0: no limit.",
		connect.AtLeast(0), connect.Lenient())
	applicationName = connect.Optional("database.ApplicationName", "millrace-capture", "The name of the connections in pg_stat_activity.")
)

// The slot and the publication.
var (
	plugin = connect.Optional("plugin.name", "pgoutput", "The output plug-in. pgoutput is used in place of decoderbufs too.",
		connect.Check(checkPlugin), connect.AnyCase("pgoutput", "decoderbufs"))
	slotName = connect.Optional("slot.name", "debezium", "The replication slot. Each connector of a server needs its own.",
		matching(`[a-z0-9_]{1,63}`, "up to 63 lower-case letters, digits and underscores"))
	slotDrop     = connect.Optional("slot.drop.on.stop", false, "Whether a task drops the slot when it stops. Changes until its next start are lost.")
	slotFailover = connect.Optional("slot.failover", false, "Whether a new slot is synchronized to standbys. It needs PostgreSQL 17.")
	slotParams   = connect.Optional("slot.stream.params", "",
		"origin=none leaves out changes that logical replication has brought to this server. It needs PostgreSQL 16.",
		connect.AnyCase("", "origin=any", "origin=none"))
	slotRetries = connect.Optional("slot.max.retries", 6,
		"The task waits this many times slot.retry.delay.ms for a slot that is in use.", connect.AtLeast(0))
	slotDelay = connect.Optional("slot.retry.delay.ms", 10*time.Second, "See slot.max.retries.", connect.AtLeast(0))
	mismatch  = connect.Optional("offset.mismatch.strategy", "",
		"What happens if the slot is ahead of the stored offset: trust_offset fails, and the others resume from the slot. Not set: the task "+
			"fails, unless Debezium or a user wrote the offset.",
		connect.NullDefault(), connect.AnyCase("no_validation", "trust_offset", "trust_slot", "trust_greater_lsn"))
	flushMode = connect.Optional("lsn.flush.mode", "connector",
		"manual: the task never advances the slot. Otherwise it does, also over the WAL of other tables and databases.",
		connect.AnyCase("manual", "connector", "connector_and_driver"))
	flushSource    = connect.Optional("flush.lsn.source", true, "false is lsn.flush.mode=manual, unless that key is set.")
	statusInterval = connect.Optional("status.update.interval.ms", 10*time.Second,
		"How often the task commits its offset and advances the slot.", connect.AtLeast(1))
	retainedLimit = connect.Optional("slot.retained.warning.bytes", int64(5e9),
		"How much WAL the slot may retain before a finding is raised. Debezium lacks this key.", connect.AtLeast(1))
	publicationName = connect.Optional("publication.name", "dbz_publication", "The publication.", matching(`[^\x00]{1,63}`, "1 to 63 characters"))
	publicationMode = connect.Optional("publication.autocreate.mode", "all_tables",
		"Which tables a missing publication is created for. filtered selects the captured tables, including those added later.",
		connect.AnyCase("all_tables", "filtered", "no_tables", "disabled"))
	viaRoot = connect.Optional("publish.via.partition.root", false,
		"Whether a new publication reports the changes of partitions as those of their partitioned table.")
	identities = connect.Optional("replica.identity.autoset.values", []string(nil),
		"Replica identities that the task sets, as REGEX:DEFAULT, REGEX:FULL, REGEX:NOTHING or REGEX:INDEX NAME.",
		connect.Check(func(items []string) error { _, err := parseIdentities(items); return err }))
	tableInterval = connect.Optional("table.poll.interval.ms", 30*time.Second,
		"How often the task looks for new tables. Debezium lacks this key.", connect.AtLeast(1))
	requiredTables = capture.RequiredTables
)

// Snapshots.
var (
	snapshotMode = connect.Optional("snapshot.mode", "initial",
		"When a snapshot is taken: at the first start, at each start (always), also after the slot was lost (when_needed), or not at all "+
			"(no_data, never). initial_only streams no changes.",
		connect.AnyCase("initial", "always", "when_needed", "no_data", "never", "initial_only", "configuration_based"))
	streamDelay = connect.Optional("streaming.delay.ms", time.Duration(0), "The delay between a snapshot and the start of streaming.", connect.AtLeast(0))
	lockTimeout = connect.Optional("snapshot.lock.timeout.ms", 10*time.Second,
		"How long the task waits for the lock of a table before it tries again.", connect.AtLeast(0), connect.AtMost(1<<31-1))
	runLimit = connect.Optional("snapshot.transaction.max.ms", 10*time.Minute,
		"After this time a snapshot continues in a new transaction, so that vacuum can work. Debezium lacks this key.", connect.AtLeast(1))
)

// Records.
var (
	reselect = connect.Optional("reselect.unavailable.values", false,
		"Whether a TOAST value that an update did not change is read from its table. Streaming waits for that query. "+
			"Not set: only if its type has no placeholder. Debezium has this key in a post-processor.")
)

var otherKeys = connect.ConfigDef{
	connect.Refused("converters", capture.NoJava),
	connect.Refused("post.processors", "In place of ReselectColumnsPostProcessor, set reselect.unavailable.values=true. "+capture.NoJava),
	connect.Refused("sourceinfo.struct.maker", capture.NoJava, "io.debezium.connector.postgresql.PostgresSourceInfoStructMaker"),
	connect.Refused("database.sslfactory", "Set database.sslmode and database.sslrootcert.", "org.postgresql.ssl.LibPQFactory"),
	connect.Refused("database.*, driver.*", "The JDBC driver is not used; remove its parameters. TLS is set with database.sslmode."),
	connect.Refused("snapshot.locking.mode", "A snapshot takes the lock of a SELECT, and yields it to DDL.", "none", "shared"),
	connect.Refused("xmin.fetch.interval.ms", "The field source.xmin is always null.", "0"),
	connect.Refused("slot.seek.to.known.offset.on.start", "Set offset.mismatch.strategy=trust_offset.", "false"),

	connect.Ignored("snapshot.isolation.mode", "A snapshot reads in REPEATABLE READ, which makes no writer wait."),
	connect.Ignored("schema.refresh.mode, include.schema.changes, include.schema.comments", "The WAL describes each table, and has no DDL."),
	connect.Ignored("database.server.id, database.include.list, database.exclude.list, database.whitelist",
		"Debezium 3 does not read it for PostgreSQL either: topic.prefix and database.dbname count."),
	connect.Ignored("table.ignore.builtin", "The WAL has no changes of system tables."),
	connect.Ignored("lsn.flush.timeout.ms, lsn.flush.timeout.action", "It tunes a Java thread."),
}

func checkPlugin(name string) error {
	if strings.HasPrefix(name, "wal2json") {
		return errors.New("set pgoutput, and a new slot.name: a slot keeps the plug-in that it was created with")
	}
	return nil
}

func matching(pattern, expected string) connect.Option {
	return connect.Check(func(text string) error {
		if !regexp.MustCompile(`^` + pattern + `$`).MatchString(text) {
			return errors.New("expected " + expected)
		}
		return nil
	})
}

func modeOf(c connect.Config) capture.Mode { return capture.ModeOf(c, snapshotMode.Get(c)) }

func advancesSlot(c connect.Config) bool {
	if flushMode.IsSet(c) {
		return flushMode.Get(c) != "manual"
	}
	return flushSource.Get(c)
}

var keyError = capture.KeyError

func validate(_ context.Context, c connect.Config) []connect.KeyError {
	_, err := quietFrame(c)
	return append(capture.CheckOverrides(c), capture.KeyErrors(envelope.TopicPrefix, err)...)
}

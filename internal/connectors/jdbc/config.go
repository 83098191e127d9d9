package jdbc

import (
	"errors"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// The keys that the source and the sink share.
var (
	address = connect.Required[string]("connection.url",
		"The database, as jdbc:postgresql://HOST:PORT/DATABASE, or the same with jdbc:mysql or jdbc:mariadb.",
		connect.Check(func(text string) error { _, err := parseAddress(text); return err }))
	user         = connect.Optional("connection.user", "", "The user name for authentication.", connect.NullDefault())
	password     = connect.Optional("connection.password", connect.Password(""), "The password of that user.", connect.NullDefault())
	dialAttempts = connect.Optional("connection.attempts", 0, "How many times a task tries to connect. Then a source fails, and a sink uses up "+
		"one of max.retries. Not set: a source tries indefinitely, and a sink once for each retry.",
		connect.NullDefault(), connect.AtLeast(1), connect.Lenient())
	dialBackoff = connect.Optional("connection.backoff.ms", 10*time.Second, "The pause between the tries of connection.attempts.",
		connect.AtLeast(0), connect.Lenient())
	dialectName = connect.Optional("dialect.name", "", "PostgreSqlDatabaseDialect or MySqlDatabaseDialect. It must agree with connection.url.",
		connect.OneOf("", "PostgreSqlDatabaseDialect", "MySqlDatabaseDialect"), connect.RefuseIf(checkDialect))
	timezone = connect.Optional("db.timezone", "UTC",
		"The time zone of PostgreSQL's TIMESTAMP and MySQL's DATETIME: a name such as Europe/Berlin, or an offset such as GMT+08:00.",
		connect.Check(func(name string) error { _, err := loadZone(name); return err }), connect.Lenient())
	calendar = connect.Optional("date.calendar.system", "PROLEPTIC_GREGORIAN",
		"The calendar of dates before October 1582: PROLEPTIC_GREGORIAN, as in PostgreSQL, or LEGACY (Julian), as in java.util.Date.",
		connect.AnyCase("PROLEPTIC_GREGORIAN", "LEGACY"), connect.Lenient())
	quoting = connect.Optional("quote.sql.identifiers", "always",
		"always: names are taken as written. never: a name also matches its lower-case form, and in PostgreSQL new tables and columns "+
			"get that form.", connect.AnyCase("always", "never"), connect.Lenient())
)

var sharedKeys = connect.ConfigDef{
	address, user, password, dialAttempts, dialBackoff, dialectName, timezone, calendar, quoting,
	connect.Refused("jdbc.credentials.provider.class", "Set connection.user and connection.password; a config provider can supply them.",
		"io.confluent.connect.jdbc.util.DefaultJdbcCredentialsProvider"),
	connect.Ignored("jdbc.credentials.provider.*", "Only a credentials provider in Java reads these keys."),
	connect.Refused("connection.username", "Set connection.user."),
	connect.Refused("connection.*", "Put parameters of the driver into connection.url."),
	connect.Refused("sql.quote.identifiers", "Set quote.sql.identifiers=never.", "true"),
}

func checkDialect(c connect.Config) error {
	if name, _ := c.Lookup("dialect.name"); name != "" && address.Get(c) != "" && (strings.TrimSpace(name) == "MySqlDatabaseDialect") != isMySQL(c) {
		return errors.New("dialect.name names another database than connection.url; remove dialect.name")
	}
	return nil
}

package capture

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// product has what differs between the kinds of database.
type product struct {
	class, usualPort string
	passwordVariable string
	parameters       map[string]string // the keys below "database." for the parameters of a URL
	exactValues      map[string]string // overrides for Debezium's defaults that would alter values
	level            string            // the part of a table's name before the dot
	inspected        string            // a figure that shows that the worker has looked at the database
	// readsBinlog says that one connector reads all databases of a server, and snapshots tables while it reads the binlog.
	readsBinlog bool
}

var (
	postgres = &product{
		class: "io.debezium.connector.postgresql.PostgresConnector", usualPort: "5432", passwordVariable: "PGPASSWORD",
		level: "SCHEMA", inspected: "capture_slot_retained_bytes",
		exactValues: map[string]string{
			"interval.handling.mode": "string", "varbit.handling.mode": "string",
			"datatype.propagate.source.type": `.+\.bpchar,.+\.citext`, // SQL compares these otherwise than other strings
		},
		parameters: map[string]string{
			"user": "user", "password": "password", "sslmode": "sslmode", "sslrootcert": "sslrootcert", "sslcert": "sslcert", "sslkey": "sslkey",
			"sslpassword": "sslpassword", "channel_binding": "channelBinding", "connect_timeout": "connectTimeout",
			"application_name": "ApplicationName",
		},
	}
	mysql   = binlogProduct("io.debezium.connector.mysql.MySqlConnector")
	mariadb = binlogProduct("io.debezium.connector.mariadb.MariaDbConnector")

	schemes = map[string]*product{"postgres": postgres, "postgresql": postgres, "mysql": mysql, "mariadb": mariadb}
)

func binlogProduct(class string) *product {
	return &product{
		class: class, usualPort: "3306", passwordVariable: "MYSQL_PWD", level: "DATABASE", inspected: "capture_log_retention_seconds",
		parameters: map[string]string{
			"user": "user", "password": "password", "ssl-mode": "ssl.mode", "sslMode": "ssl.mode", "ssl-ca": "ssl.truststore",
		},
		exactValues: map[string]string{
			"enable.time.adjuster": "false", "bigint.unsigned.handling.mode": "precise", "collation.propagate.enabled": "true",
		},
		readsBinlog: true,
	}
}

// productOf returns nil for a connector that captures no changes.
func productOf(props map[string]string) *product {
	class := "." + strings.TrimSuffix(strings.TrimSpace(props["connector.class"]), "Connector") + "Connector"
	for _, p := range schemes {
		if strings.HasSuffix("."+p.class, class) {
			return p
		}
	}
	return nil
}

// slotSettings returns the slot and the publication of a new connector for PostgreSQL.
func slotSettings(name, cluster string) map[string]string {
	// Two connectors with one slot would each miss the changes that the other reads, so the name depends on the cluster too.
	sum := sha256.Sum256([]byte(cluster + "/" + name))
	slot := fmt.Sprintf("millrace_%.40s_%x", identifier(name), sum[:4])
	return map[string]string{
		"plugin.name": "pgoutput", "slot.name": slot,
		"publication.name": slot, "publication.autocreate.mode": "filtered", "publish.via.partition.root": "true",
	}
}

// caution returns a warning about how the database retains its WAL or binlog for a new connector.
func (p *product) caution(props map[string]string) string {
	if p.readsBinlog {
		return "The server purges its log also if the connector has not read it, so do not stop the connector for long."
	}
	return fmt.Sprintf("Its slot %s makes PostgreSQL keep the log that the connector has not read, also while it is stopped.",
		props["slot.name"])
}

// notShadow keeps a * from matching the tables that gh-ost and pt-online-schema-change create.
const notShadow = `(?!_.+_(gho|ghc|ghk|del|new|old)$)`

// patterns returns regular expressions for tables, and for the parts of their names before the dot. A table of MySQL without that
// part is in a database, which is an expression too.
func (p *product) patterns(database string, names []string) (tables, levels []string) {
	if !p.readsBinlog {
		database = "public"
	}
	for _, name := range names {
		level, table, qualified := strings.Cut(patternOf(strings.TrimSpace(name)), `\.`)
		if !qualified {
			level, table = database, level
		}
		if p.readsBinlog && strings.HasPrefix(table, ".*") {
			table = notShadow + table
		}
		tables, levels = append(tables, level+`\.`+table), append(levels, level)
	}
	return tables, levels
}

package capture

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

const (
	class     = "io.debezium.connector.postgresql.PostgresConnector"
	tablesKey = "table.include.list"
	usualPort = "5432"
)

// errURL does not quote the URL, which may have a password.
var errURL = errors.New("the database must be given as postgres://USER:PASSWORD@HOST:PORT/DATABASE; " +
	"the password and the port may be left out, and special characters need %XX")

// parameterKeys has the keys below "database." for the parameters of a URL.
var parameterKeys = map[string]string{
	"user": "user", "password": "password", "sslmode": "sslmode", "sslrootcert": "sslrootcert", "sslcert": "sslcert", "sslkey": "sslkey",
	"sslpassword": "sslpassword", "channel_binding": "channelBinding", "connect_timeout": "connectTimeout",
	"application_name": "ApplicationName",
}

// loginOf returns the connector's settings for the URL of a database.
func loginOf(address, password string) (map[string]string, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "postgres" && u.Scheme != "postgresql" || u.Hostname() == "" || len(u.Path) < 2 || u.Fragment != "" {
		return nil, errURL
	}
	parameters, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // for libpq, + is no space
	if err != nil {
		return nil, errURL
	}
	login := map[string]string{
		"database.hostname": u.Hostname(), "database.port": cmp.Or(u.Port(), usualPort),
		"database.dbname": u.Path[1:], "database.user": u.User.Username(),
	}
	if own, _ := u.User.Password(); own+password != "" {
		login["database.password"] = cmp.Or(own, password)
	}
	for name, values := range parameters {
		if parameterKeys[name] == "" {
			return nil, fmt.Errorf("the parameter %s of the URL is not supported; --set takes the connector's settings", name)
		}
		login["database."+parameterKeys[name]] = values[len(values)-1]
	}
	if login["database.user"] == "" {
		return nil, errURL
	}
	return login, nil
}

// identifier returns a name in the characters that slots, topics and Avro allow.
func identifier(name string) string {
	return strings.Map(func(c rune) rune {
		if 'a' <= c && c <= 'z' || '0' <= c && c <= '9' {
			return c
		}
		return '_'
	}, strings.ToLower(name))
}

// newConnector returns the settings that do not depend on the database. registry is "" for JSON.
func newConnector(name, cluster, registry string) map[string]string {
	// Two connectors with one slot would each miss the changes that the other reads, so the name depends on the cluster too.
	sum := sha256.Sum256([]byte(cluster + "/" + name))
	slot := fmt.Sprintf("millrace_%.40s_%x", identifier(name), sum[:4])
	props := map[string]string{
		"connector.class": class, "topic.prefix": name, "plugin.name": "pgoutput", "slot.name": slot,
		"publication.name": slot, "publication.autocreate.mode": "filtered", "publish.via.partition.root": "true",
	}
	// By default both converters write a column's default in place of its NULL.
	converter := map[string]string{
		"": "org.apache.kafka.connect.json.JsonConverter", ".schemas.enable": "true", ".replace.null.with.default": "false",
	}
	if registry != "" {
		converter = map[string]string{
			"": "io.confluent.connect.avro.AvroConverter", ".schema.registry.url": registry, ".ignore.default.for.nullables": "true",
		}
		props["schema.name.adjustment.mode"], props["field.name.adjustment.mode"] = "avro", "avro"
	}
	for key, value := range converter {
		props["key.converter"+key], props["value.converter"+key] = value, value
	}
	return props
}

// checkExtension refuses to change a connector in a way that its position or its topics would not fit.
func checkExtension(stored, login map[string]string, registry string) error {
	database := func(props map[string]string) string {
		return props["database.hostname"] + ":" + cmp.Or(props["database.port"], usualPort) + "/" + props["database.dbname"]
	}
	var why string
	switch {
	case !strings.Contains(stored["connector.class"], "Postgres"):
		why = "is of the class " + stored["connector.class"]
	case database(stored) != database(login):
		why = "captures " + database(stored)
	case stored[tablesKey] == "":
		why = "has no " + tablesKey + " to add to"
	case registry != "" && stored["value.converter.schema.registry.url"] != registry:
		why = "does not write Avro with this registry"
	default:
		return nil
	}
	return fmt.Errorf("the connector %s exists and %s; choose another --name", stored["name"], why)
}

func isSet(props map[string]string, key, value string) bool {
	return strings.EqualFold(strings.TrimSpace(props[key]), value)
}

func followsLog(props map[string]string) bool {
	if isSet(props, "snapshot.mode", "configuration_based") {
		return isSet(props, "snapshot.mode.configuration.based.start.stream", "true")
	}
	return !isSet(props, "snapshot.mode", "initial_only")
}

// withTables adds tables to a list of regular expressions.
func withTables(list string, tables []string) string {
	for _, table := range tables {
		if table = strings.TrimSpace(table); !strings.Contains(table, ".") {
			table = "public." + table
		}
		pattern := strings.NewReplacer(`\*`, ".*", ",", `\,`).Replace(regexp.QuoteMeta(table))
		if !strings.Contains(","+list+",", ","+pattern+",") {
			list += "," + pattern
		}
	}
	return strings.TrimPrefix(list, ",")
}

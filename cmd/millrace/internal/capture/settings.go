package capture

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strings"
)

const (
	tablesKey     = "table.include.list"
	databasesKey  = "database.include.list"
	migrationsKey = "schema.change.handling.mode"
	skippedKey    = "skipped.operations"
)

// errURL does not quote the URL, which may have a password.
var errURL = errors.New("the database must be given as postgres://USER:PASSWORD@HOST:PORT/DATABASE, or with mysql:// or mariadb://; " +
	"the password and the port may be left out, and special characters need %XX")

// address is the URL of a database.
type address struct {
	*product
	database string
	login    map[string]string // the connector's settings for it
}

func addressOf(text string) (a address, err error) {
	u, err := url.Parse(text)
	if err != nil || schemes[u.Scheme] == nil || u.Hostname() == "" || len(u.Path) < 2 || u.Fragment != "" {
		return a, errURL
	}
	parameters, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // for libpq, + is no space
	if err != nil {
		return a, errURL
	}
	a.product, a.database = schemes[u.Scheme], u.Path[1:]
	a.login = map[string]string{
		"database.hostname": u.Hostname(), "database.port": cmp.Or(u.Port(), a.usualPort), "database.user": u.User.Username(),
	}
	if !a.readsBinlog {
		a.login["database.dbname"] = a.database
	}
	own, _ := u.User.Password()
	if password := cmp.Or(own, os.Getenv(a.passwordVariable)); password != "" {
		a.login["database.password"] = password
	}
	for name, values := range parameters {
		if a.parameters[name] == "" {
			return a, fmt.Errorf("the parameter %s of the URL is not supported; --set takes the connector's settings", name)
		}
		a.login["database."+a.parameters[name]] = values[len(values)-1]
	}
	if a.login["database.user"] == "" {
		return a, errURL
	}
	return a, nil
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
func newConnector(class, name, registry string) map[string]string {
	props := map[string]string{
		"connector.class": class, "topic.prefix": name,
		// Sinks follow migrations. A truncate event is only ordered with the rows if its topic has one partition.
		migrationsKey: "snapshot", skippedKey: "none",
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "-1",
	}
	// Unless they are told otherwise, both converters write a column's default in place of its NULL in keys. On a worker of Apache
	// Kafka or of Millrace 0.9.0, they do that in values too.
	converter := map[string]string{
		"": "org.apache.kafka.connect.json.JsonConverter", ".schemas.enable": "true", ".replace.null.with.default": "false",
	}
	if registry != "" {
		converter = map[string]string{
			"": "io.confluent.connect.avro.AvroConverter", ".schema.registry.url": registry, ".ignore.default.for.nullables": "true",
			".subject.compatibility.fallback": "NONE", // the database decides the schema
		}
		props["schema.name.adjustment.mode"], props["field.name.adjustment.mode"] = "avro", "avro"
	}
	for key, value := range converter {
		props["key.converter"+key], props["value.converter"+key] = value, value
	}
	return props
}

// yieldTo takes back the settings of a new connector that would conflict with the user's.
func yieldTo(props, chosen map[string]string) {
	for key, value := range chosen {
		switch {
		case strings.HasSuffix(key, ".cleanup.policy") && strings.Contains(value, "compact"), // a truncate event has no key
			strings.HasPrefix(key, "topic.creation.") && strings.HasSuffix(key, ".partitions") && value != "1":
			delete(props, skippedKey)
		case strings.HasSuffix(key, ".type") && strings.HasSuffix(value, "EventRouter"): // a snapshot would send an outbox again
			props[migrationsKey] = "ignore"
		case strings.HasSuffix(key, ".type") && strings.Contains(value, "Logical"): // other tables share the topic
			delete(props, skippedKey)
		}
	}
}

// checkExtension refuses to change a connector in a way that its position or its topics would not fit.
func (a address) checkExtension(stored map[string]string, registry string) error {
	database := func(props map[string]string) string {
		server := props["database.hostname"] + ":" + cmp.Or(props["database.port"], a.usualPort)
		if a.readsBinlog {
			return server
		}
		return server + "/" + props["database.dbname"]
	}
	var why string
	switch p := productOf(stored); {
	case p == nil || p.readsBinlog != a.readsBinlog:
		why = "is of the class " + stored["connector.class"]
	case database(stored) != database(a.login):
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

// patternOf returns the regular expression for a name, in which * matches any text.
func patternOf(name string) string {
	return strings.NewReplacer(`\*`, ".*", ",", `\,`).Replace(regexp.QuoteMeta(name))
}

// extended adds regular expressions to a list.
func extended(list string, patterns []string) string {
	for _, pattern := range patterns {
		if !strings.Contains(","+list+",", ","+pattern+",") {
			list += "," + pattern
		}
	}
	return strings.TrimPrefix(list, ",")
}

package connectors

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A format rewrites the offsets of a source for the other implementation of its class, or refuses them. Workers accept any offset for
// most classes, and a source that does not understand its offset starts over or skips records.
type format func(from offsets, config map[string]string, toJava bool) (offsets, error)

// formats has the sources whose offsets are known on both sides.
var formats = map[string]format{
	"FileStreamSource": fileOffsets, "JdbcSource": jdbcOffsets, "Postgres": captureOffsets, "MySql": binlogOffsets, "MariaDb": binlogOffsets,
}

// shortClass returns the part of a class name that all its aliases have.
func shortClass(class string) string {
	return strings.TrimSuffix(class[strings.LastIndexByte(class, '.')+1:], "Connector")
}

// translate returns the offsets that the target needs to continue where the origin is.
func (m Move) translate(origin *deployment, from offsets) (offsets, error) {
	if origin.Type == "sink" || m.From.java() == m.To.java() {
		return from, nil
	}
	f := formats[shortClass(origin.class())]
	if f == nil {
		return nil, fmt.Errorf("the offsets of %s are not known to have the same format in Java and in Millrace", origin.class())
	}
	return f(from, m.config(origin), m.To.java())
}

func differs(e entry, why string) error {
	return fmt.Errorf("the format of the offset %s of %s differs between Java and Millrace: %s", e.Offset, e.partition(), why)
}

// fileOffsets keeps the position. Java's source ignores the fingerprints that Millrace's adds.
func fileOffsets(from offsets, _ map[string]string, _ bool) (offsets, error) {
	for _, e := range from {
		if _, is := e.Offset.integer("position"); !is || e.partition().text("filename") == "" {
			return nil, differs(e, "it is not a position in a file")
		}
	}
	return from, nil
}

const snapshotUnderWay = "a snapshot is under way, which the other side cannot continue; let it finish"

// captureOffsets keeps the position in PostgreSQL's WAL. It refuses an offset during a snapshot, for which each implementation has its own
// fields.
func captureOffsets(from offsets, _ map[string]string, _ bool) (offsets, error) {
	for _, e := range from {
		if _, is := e.Offset.integer("lsn"); !is || e.partition().text("server") == "" {
			return nil, differs(e, "it is not a position in the write-ahead log")
		}
		var own struct{ Snapshot, Incremental, Runs json.RawMessage }
		_ = json.Unmarshal([]byte(e.Offset.text("millrace")), &own) // Java's offsets lack the field
		if own.Snapshot != nil || own.Incremental != nil || own.Runs != nil || e.Offset["incremental_snapshot_collections"] != nil {
			return nil, differs(e, snapshotUnderWay)
		}
	}
	return from, nil
}

// jdbcFields are those of an offset of Java's JDBC sources.
var jdbcFields = []string{"timestamp", "timestamp_nanos", "incrementing"}

var mysqlURL = regexp.MustCompile(`^\s*(jdbc:)?(mysql|mariadb):`)

// jdbcOffsets renames the tables. Millrace's source calls one DATABASE.SCHEMA.TABLE. Confluent's leaves the database out, and Aiven's
// may have it; the REST API does not show which. So Java gets both names, with the mark in their offsets. Java's next offset replaces
// the one that it uses, without the mark. The other stays behind, and is ahead of the true one after a user has set that back.
// All three call a table of MySQL DATABASE.TABLE, so that name stays.
func jdbcOffsets(from offsets, config map[string]string, toJava bool) (out offsets, err error) {
	own, unused, database := map[string][]fields{}, map[string][]fields{}, databaseOf(config["connection.url"])
	preferred := map[string][]fields{}
	for _, e := range from {
		by, marked := own, e.Offset[markKey] != nil
		if marked {
			by, e.Offset = unused, maps.Clone(e.Offset)
			delete(e.Offset, markKey)
		}
		for _, key := range slices.Sorted(maps.Keys(e.Offset)) {
			if _, is := e.Offset.integer(key); !is || !slices.Contains(jdbcFields, key) {
				return nil, differs(e, "both know only the integers "+strings.Join(jdbcFields, ", "))
			}
		}
		p := e.partition()
		if len(p) == 1 && p.text("query") == "query" {
			out = append(out, e)
			continue
		}
		parts := strings.Split(p.text("table"), ".")
		if len(p) != 2 || p.text("protocol") != "1" || len(parts) < 2 || len(parts) > 3 {
			return nil, differs(e, "both know only protocol 1, with a table that is named [DATABASE.]SCHEMA.TABLE")
		}
		if len(parts) == 3 && database != "" && parts[0] != database {
			return nil, differs(e, "its table is not in the database of connection.url")
		}
		if len(parts) == 3 && toJava && !marked { // Millrace's source prefers this name to one that it took over from Java
			by = preferred
		}
		if len(parts) == 3 {
			database, parts = parts[0], parts[1:]
		}
		table := strings.Join(parts, ".")
		by[table] = append(by[table], e.Offset)
	}
	maps.Copy(own, preferred)
	tables := maps.Clone(unused)
	maps.Copy(tables, own)
	for _, table := range slices.Sorted(maps.Keys(tables)) {
		all := tables[table]
		if all[0].String() != all[len(all)-1].String() || own[table] == nil && len(all) == 1 {
			return nil, fmt.Errorf("it is unclear which offset of %s counts; remove the one under the name that Java does not use, "+
				"and store the other without %s", table, markKey)
		}
		names, offset := []string{database + "." + table}, maps.Clone(all[0])
		switch {
		case mysqlURL.MatchString(config["connection.url"]):
			names = []string{table}
		case database == "":
			return nil, fmt.Errorf("the offset of %s in Millrace needs the name of the database, and connection.url does not show it", table)
		case toJava:
			names, offset[markKey] = append(names, table), json.RawMessage("true")
		}
		for _, name := range names {
			partition, _ := json.Marshal(map[string]string{"protocol": "1", "table": name})
			out = append(out, entry{partition, offset})
		}
	}
	return out, nil
}

// databaseOf returns the database of a JDBC URL, or "" if it has none, if a config provider gives it, or if it has a dot.
func databaseOf(address string) string {
	address, _, _ = strings.Cut(address, "?")
	_, address, _ = strings.Cut(address, "//")
	name, err := url.PathUnescape(address[strings.LastIndexByte(address, '/')+1:])
	if err != nil || !strings.Contains(address, "/") || strings.ContainsAny(name, "${}.") {
		return ""
	}
	return name
}

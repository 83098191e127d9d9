package jdbc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// Source polls tables, and makes a record of each row that is new or, with a column for the time of the last change, was changed. It does not see
// deletions.
var Source = connect.Source{
	Class: "io.confluent.connect.jdbc.JdbcSourceConnector", Version: "1.0", Aliases: []string{"io.aiven.connect.jdbc.JdbcSourceConnector",
		"PostgresSourceConnector"},
	Doc: "The rows of tables in PostgreSQL, MySQL or MariaDB become records.", Validate: validateSource, Plan: plan, Watch: watch, Open: openSource,
	Probe:       probeZone,
	ExactlyOnce: usesID,
	NeverWaits:  true,
	Config: slices.Concat(sharedKeys, connect.ConfigDef{
		mode, incrementing, incrementingMapping, timestamps, timestampMapping, initial, delay, maxWait, missedRows, nonNull,
		whitelist, blacklist, includeList, excludeList, sourceTypes, schemaPattern, catalogPattern, query, maskedQuery, suffix, prefix,
		pollInterval, batchRows, tableInterval, queryAttempts, isolation, numeric, precisionMapping, granularity,
		connect.Ignored("max.buffer.size, poll.linger.ms",
			"The source has no buffer of its own: it reads batch.max.rows rows when the worker asks for records."),
		connect.Ignored("table.monitoring.startup.polling.limit.ms", "The connector lists the tables before it starts tasks."),
		connect.Refused("incrementing.initial", "Set the offset with PATCH /connectors/NAME/offsets.", "-1"),
		connect.Refused("timestamp.initial.ms",
			"Remove it, and set timestamp.initial to its value if that is positive. Do not copy -1: there it means now, and skips older rows.", "0"),
		connect.Refused("table.names.qualify", "The source always names a table with its schema.", "true"),
	}),
}

var (
	mode = connect.Required[string]("mode",
		"Which rows are new: bulk (all rows, each time), incrementing (by a column that grows), timestamp (by a column with the time of the "+
			"last change), or timestamp+incrementing.", connect.OneOf("bulk", "incrementing", "timestamp", "timestamp+incrementing"))
	incrementing = connect.Optional("incrementing.column.name", "",
		"The incrementing column. Empty: the table's serial, identity or AUTO_INCREMENT column.")
	incrementingMapping = connect.Optional("incrementing.column.mapping", []string(nil), "The incrementing column, for each table: "+
		"REGEX:COLUMN,REGEX:COLUMN. Each table must match exactly one expression.",
		checkMapping, connect.Lenient(), excludes("incrementing.column.mapping", "incrementing.column.name", "query", "query.masked"))
	timestamps = connect.Optional("timestamp.column.name", []string(nil),
		"The columns with the time of the last change; the first that is not null counts.")
	timestampMapping = connect.Optional("timestamp.columns.mapping", []string(nil),
		"The columns with the time of the last change, for each table: REGEX:[COLUMN|COLUMN],REGEX:[COLUMN]. "+
			"Each table must match exactly one expression.", checkMapping, connect.Lenient(),
		excludes("timestamp.columns.mapping", "timestamp.column.name", "query", "query.masked"))
	initial = connect.Optional("timestamp.initial", int64(0),
		"The time to start at, in milliseconds since 1970; -1: now. Not set: all rows are read.", connect.NullDefault(), connect.AtLeast(-1))
	delay = connect.Optional("timestamp.delay.interval.ms", time.Duration(0),
		"How old a change must be before it is read. It is needed when applications take the time from their own clocks.", connect.AtLeast(0))
	maxWait = connect.Optional("transaction.wait.max.ms", -time.Millisecond,
		"How long new rows are held back for open transactions, which may still commit earlier rows. -1: until these end. 0: not at all. "+
			"Rows of a transaction that takes longer can be missed.", connect.AtLeast(-1), connect.Lenient())
	nonNull = connect.Optional("validate.non.null", false,
		"Whether the task fails if a table's incrementing column, or all its timestamp columns, allow null. Not set: it logs a warning, "+
			"and raises a finding if a row has null there.",
		connect.NullDefault(), connect.Lenient())

	whitelist   = connect.Optional("table.whitelist", []string(nil), "The tables, as TABLE or SCHEMA.TABLE. Empty: all.")
	blacklist   = connect.Optional("table.blacklist", []string(nil), "Tables that are left out, as TABLE or SCHEMA.TABLE.")
	includeList = connect.Optional("table.include.list", []string(nil),
		"The tables, as regular expressions that match SCHEMA.TABLE or DATABASE.SCHEMA.TABLE. Empty: all.", checkPatterns, connect.Lenient(),
		excludes("table.include.list", "table.whitelist", "query", "query.masked"))
	excludeList = connect.Optional("table.exclude.list", []string(nil),
		"Tables that are left out, as regular expressions like those of table.include.list.", checkPatterns, connect.Lenient(),
		excludes("table.exclude.list", "query", "query.masked"))
	sourceTypes = connect.Optional("table.types", []string{"TABLE"},
		"What is read: TABLE (includes partitioned tables), PARTITIONED TABLE, VIEW, MATERIALIZED VIEW, FOREIGN TABLE, SYSTEM TABLE, SYSTEM VIEW.",
		checkTypes("TABLE", "PARTITIONED TABLE", "VIEW", "MATERIALIZED VIEW", "FOREIGN TABLE", "SYSTEM TABLE", "SYSTEM VIEW",
			"GLOBAL TEMPORARY", "LOCAL TEMPORARY", "ALIAS", "SYNONYM"), connect.Lenient())
	schemaPattern  = connect.Optional("schema.pattern", "", "The schemas, as a pattern of LIKE. Empty: all.", connect.NullDefault())
	catalogPattern = connect.Optional("catalog.pattern", "",
		"A pattern of LIKE. No table is read unless it matches the name of the database. Empty: that of connection.url.", connect.NullDefault())
	query = connect.Optional("query", "", "A query to read instead of tables. Its result must have the columns that the mode uses.",
		connect.RefuseIf(checkQuery))
	maskedQuery = connect.Optional("query.masked", connect.Password(""), "The same as query, but its text stays out of logs and errors.",
		connect.RefuseIf(checkQuery), excludes("query.masked", "query", "table.whitelist", "table.blacklist"))
	suffix = connect.Optional("query.suffix", "", "SQL that is appended to each query for rows, such as a LIMIT.")
	prefix = connect.Optional("topic.prefix", "", "The topic of a table is this prefix and the table's name. For a query it is the whole topic.")

	pollInterval = connect.Optional("poll.interval.ms", 5*time.Second, "The pause before a table is read again.", connect.AtLeast(0))
	batchRows    = connect.Optional("batch.max.rows", 100,
		"The maximum number of rows that are handed to the worker at once.", connect.AtLeast(1), connect.AtMost(100_000))
	tableInterval = connect.Optional("table.poll.interval.ms", time.Minute, "How often the connector looks for new and dropped tables.", connect.AtLeast(1))
	queryAttempts = connect.Optional("query.retry.attempts", -1, "How many times in a row a table's query may end in a temporary error before "+
		"the task fails. -1 or 0: no limit.", connect.AtLeast(-1), connect.Lenient())
	isolation = connect.Optional("transaction.isolation.mode", "DEFAULT", "The isolation level of the queries.",
		connect.AnyCase("DEFAULT", "READ_UNCOMMITTED", "READ_COMMITTED", "REPEATABLE_READ", "SERIALIZABLE"), connect.Lenient())
	numeric = connect.Optional("numeric.mapping", "none",
		"What a NUMERIC becomes: none (a decimal), precision_only (an integer, if it has up to 18 digits and no fraction), best_fit (also a "+
			"float, if it has up to 18 digits), or best_fit_eager_double (a float whenever it has a fraction).",
		connect.AnyCase("none", "precision_only", "best_fit", "best_fit_eager_double"))
	precisionMapping = connect.Optional("numeric.precision.mapping", false, "true is numeric.mapping=precision_only, unless that key is set.",
		connect.Lenient())
	granularity = connect.Optional("timestamp.granularity", "connect_logical",
		"What a timestamp becomes: Kafka Connect's Timestamp in milliseconds, microseconds or nanoseconds since 1970 as a number or a string, "+
			"or ISO 8601 in db.timezone.",
		connect.AnyCase("connect_logical", "micros_long", "micros_string", "micros_iso_datetime_string", "nanos_long", "nanos_string",
			"nanos_iso_datetime_string"), connect.Lenient())
)

func usesID(c connect.Config) bool   { return strings.HasSuffix(mode.Get(c), "incrementing") }
func usesTime(c connect.Config) bool { return strings.HasPrefix(mode.Get(c), "timestamp") }

func queryOf(c connect.Config) string { return cmp.Or(query.Get(c), string(maskedQuery.Get(c))) }

func numericMapping(c connect.Config) string {
	if !numeric.IsSet(c) && precisionMapping.Get(c) {
		return "precision_only"
	}
	return numeric.Get(c)
}

func validateSource(_ context.Context, c connect.Config) (all []connect.KeyError) {
	refuse := func(key connect.Setting, text string) {
		all = append(all, connect.KeyError{Key: key.Info().Name, Err: errors.New(text)})
	}
	if usesTime(c) && len(timestamps.Get(c))+len(timestampMapping.Get(c)) == 0 {
		refuse(timestamps, "This mode needs a column with the time of the last change.")
	}
	if query.Get(c) != "" && len(whitelist.Get(c))+len(blacklist.Get(c)) > 0 {
		refuse(query, "Set either a query or a list of tables.")
	}
	return all
}

// checkQuery returns what a query lacks, which the source would find out by itself for a table.
func checkQuery(c connect.Config) error {
	text, _ := c.Lookup("query")
	masked, _ := c.Lookup("query.masked")
	switch {
	case text == "" && masked == "":
	case usesID(c) && incrementing.Get(c) == "":
		return errors.New("a query needs incrementing.column.name in this mode")
	case prefix.Get(c) == "":
		return errors.New("a query needs topic.prefix, which is the name of its topic")
	}
	return nil
}

// excludes refuses a key together with any of the others.
func excludes(key string, others ...string) connect.Option {
	return connect.RefuseIf(func(c connect.Config) error {
		set := func(key string) bool {
			text, _ := c.Lookup(key)
			return strings.TrimSpace(text) != ""
		}
		if at := slices.IndexFunc(others, set); at >= 0 && set(key) {
			return fmt.Errorf("%s and %s can't be set together; remove one of them", key, others[at])
		}
		return nil
	})
}

// checkTypes refuses other table types than these, in any case of letters.
func checkTypes(known ...string) connect.Option {
	return connect.Check(func(types []string) error {
		if len(types) == 0 || slices.ContainsFunc(types, func(t string) bool { return !slices.Contains(known, strings.ToUpper(t)) }) {
			return fmt.Errorf("expected a list of %s", strings.Join(known, ", "))
		}
		return nil
	})
}

var checkPatterns = connect.Check(func(list []string) error { _, err := compilePatterns(list); return err })

// tablePatterns are regular expressions for the names of tables.
type tablePatterns []*javaregex.Expression

func compilePatterns(list []string) (all tablePatterns, err error) {
	for _, text := range list {
		p, err := expression.Parse(text)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// matching returns the indexes of the patterns that match a table.
func (all tablePatterns) matching(database string, r relation) (indexes []int, err error) {
	for i, p := range all {
		ok, err := p.Match(r.String())
		if err == nil && !ok {
			ok, err = p.Match(database + "." + r.String())
		}
		if err != nil {
			return nil, fmt.Errorf("matching the table %s: %w", r.quoted(), err)
		}
		if ok {
			indexes = append(indexes, i)
		}
	}
	return indexes, nil
}

var checkMapping = connect.Check(func(list []string) error { _, _, err := parseMapping(list); return err })

// parseMapping reads entries of the forms REGEX:COLUMN and REGEX:[COLUMN|COLUMN].
func parseMapping(list []string) (_ tablePatterns, columns [][]string, err error) {
	var patterns []string
	for _, entry := range list {
		colon := strings.LastIndexByte(entry, ':')
		names := strings.Split(strings.Trim(entry[colon+1:], "[] "), "|")
		for i := range names {
			names[i] = strings.TrimSpace(names[i])
		}
		if colon <= 0 || slices.Contains(names, "") {
			return nil, nil, fmt.Errorf("expected REGEX:COLUMN or REGEX:[COLUMN|COLUMN], found %q", entry)
		}
		patterns, columns = append(patterns, strings.TrimSpace(entry[:colon])), append(columns, names)
	}
	compiled, err := compilePatterns(patterns)
	return compiled, columns, err
}

// orderOf returns the configured columns that order the rows of a table. id is "" for the serial column.
func orderOf(c connect.Config, database string, r relation) (id string, times []string, err error) {
	mapped := func(key *connect.Key[[]string]) ([]string, error) {
		patterns, columns, err := parseMapping(key.Get(c))
		if err != nil {
			return nil, err
		}
		matches, err := patterns.matching(database, r)
		if err != nil {
			return nil, err
		}
		if len(matches) != 1 {
			return nil, fmt.Errorf("the table %s matches %d expressions of %s; it must match exactly one", r.quoted(), len(matches), key.Info().Name)
		}
		return columns[matches[0]], nil
	}
	id, times = incrementing.Get(c), timestamps.Get(c)
	if usesTime(c) && len(times) == 0 {
		if times, err = mapped(timestampMapping); err != nil {
			return "", nil, err
		}
	}
	if usesID(c) && id == "" && len(incrementingMapping.Get(c)) > 0 {
		names, err := mapped(incrementingMapping)
		if err != nil {
			return "", nil, err
		}
		id = strings.Join(names, "|") // one name, which may have that character
	}
	return id, times, nil
}

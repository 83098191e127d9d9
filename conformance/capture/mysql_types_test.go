package capture

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestMySQLCopiesEqualTheLog(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	w := c.worker()
	eachProduct(t, mysqlserver.MySQL9, func(t *testing.T, p mysqlserver.Product) {
		server := mysqlserver.Start(t, p, "--default-time-zone=+05:30", "--max-sort-length=64")
		for name, test := range map[string]func(*mysqlRig){
			"values": copiesValues, "charsets": copiesCharsets, "keys": copiesKeys, "queries": copiesQueries, "locks": copyYieldsToDDL,
			"ranges": copiesInRanges,
		} {
			t.Run(name, func(t *testing.T) {
				if name == "charsets" {
					testrun.NeedsLong(t)
				}
				r := newMySQLRig(t, name+"_"+strings.ReplaceAll(string(p), ".", ""), server, c, w)
				defer r.call("DELETE", "")
				r.exec("SET sql_mode = 'ALLOW_INVALID_DATES', group_concat_max_len = 1000000")
				test(r)
			})
		}
	})
}

// typedRow is what a copy and an insertion have in common.
type typedRow struct {
	key, schema string
	after       map[string]json.RawMessage
}

// bothWays captures the rows that write inserts, first from the log and then by a copy, and checks that the records are equal.
// It returns those of the log, by table. about names a table in a failure.
func (r *mysqlRig) bothWays(about map[string]string, write func(), settings ...string) map[string][]typedRow {
	settings = append(settings, "column.propagate.source.type=.*", "decimal.handling.mode=string", "include.schema.changes=false")
	for _, side := range []string{"key", "value"} {
		settings = append(settings, side+".converter="+jsonConverter, side+".converter.replace.null.with.default=false")
	}
	r.start(append(settings, "snapshot.mode=no_data")...)
	write()
	r.drain()
	r.stopped(func() {
		r.call("DELETE", "/offsets")
		r.put(settings...)
	})
	rows := map[string]map[string][]typedRow{"c": {}, "r": {}}
	for _, record := range r.c.records(r.topic("")) {
		var value struct {
			Schema  struct{ Fields []json.RawMessage }
			Payload struct {
				Op    string
				After map[string]json.RawMessage
			}
		}
		check(r.t, json.Unmarshal(record.Value, &value))
		of, table := rows[value.Payload.Op], strings.TrimPrefix(record.Topic, r.topic(""))
		of[table] = append(of[table], typedRow{string(record.Key), string(value.Schema.Fields[1]), value.Payload.After})
	}
	for table, what := range about {
		logged, copied, count := sortedLines(rows["c"][table]), sortedLines(rows["r"][table]), r.exec("SELECT count(*) FROM " + table)[0][0]
		if len(logged) != len(copied) || fmt.Sprint(len(logged)) != count || count == "0" {
			r.t.Errorf("%s: of %s rows, the log gives %d and the copy %d", what, count, len(logged), len(copied))
			continue
		}
		for i := range logged {
			if logged[i] != copied[i] {
				r.t.Errorf("%s:\n log  %.1000s\n copy %.1000s", what, logged[i], copied[i])
				break
			}
		}
	}
	return rows["c"]
}

func sortedLines(rows []typedRow) (lines []string) {
	for _, row := range rows {
		lines = append(lines, fmt.Sprintf("%s %s %s", row.after, row.schema, row.key))
	}
	slices.Sort(lines)
	return lines
}

// typeSample is a line of testdata/mysql/types.txt.
type typeSample struct {
	declaration      string
	key              bool
	literals, wanted []string
}

func typeSamples(t testing.TB, p mysqlserver.Product) (all []typeSample) {
	text, err := os.ReadFile("testdata/mysql/types.txt")
	check(t, err)
	var members []string
	for i := range 64 {
		members = append(members, fmt.Sprintf("'m%d'", i))
	}
	for _, line := range regexp.MustCompile(`(?m)^(?:(M\w+) )?(key )?([a-z].*?) \| (.*)`).FindAllStringSubmatch(string(text), -1) {
		s := typeSample{declaration: strings.ReplaceAll(line[3], "$64", strings.Join(members, ",")), key: line[2] != ""}
		for value := range strings.SplitSeq(line[4], " | ") {
			literal, want, _ := strings.Cut(value, " -> ")
			s.literals, s.wanted = append(s.literals, literal), append(s.wanted, cmp.Or(want, literal))
		}
		if strings.HasPrefix(string(p), line[1]) {
			all = append(all, s)
		}
	}
	return all
}

// A chunk has one row, so each value of a key becomes a bound, and each is in two rows. The last columns show whether the type has
// taken its places in the table map's lists of signs and character sets.
func copiesValues(r *mysqlRig) {
	samples, about := typeSamples(r.t, r.server.Product), map[string]string{}
	inserts := "SET time_zone = '+00:00';"
	for i, s := range samples {
		table, key := fmt.Sprint("t", i), "id"
		about[table] = s.declaration
		for id, literal := range s.literals {
			inserts += fmt.Sprintf("INSERT INTO %s (id, v) VALUES (%d, %s);", table, id, literal)
		}
		if s.key {
			key = "v, id"
			inserts += fmt.Sprintf("INSERT INTO %s (id, v) SELECT id + 100, v FROM %[1]s;", table)
		} else if !strings.Contains(s.declaration, "NOT NULL") {
			inserts += fmt.Sprintf("INSERT INTO %s (id, v) VALUES (100, NULL);", table)
		}
		r.exec(fmt.Sprintf("CREATE TABLE %s (v %s, id int, x tinyint unsigned DEFAULT 200, y char CHARSET koi8r DEFAULT 'ж', PRIMARY KEY (%s))",
			table, s.declaration, key))
	}
	rows := r.bothWays(about, func() { r.exec(inserts) }, "incremental.snapshot.chunk.size=1")
	for i, s := range samples {
		for id, want := range s.wanted {
			row := rows[fmt.Sprint("t", i)][id]
			if have := row.after["v"]; want != "?" && !sameValue(have, want) {
				r.t.Errorf("%s: %s gives %s, want %s", s.declaration, s.literals[id], have, want)
			}
			var schema struct {
				Fields []struct{ Default json.RawMessage }
			}
			check(r.t, json.Unmarshal([]byte(row.schema), &schema))
			if have := schema.Fields[0].Default; s.literals[id] == "DEFAULT" && !sameValue(have, want) {
				r.t.Errorf("%s: the default is %s, want %s", s.declaration, have, want)
			}
		}
	}
	r.w.says(r.name, "bigint.unsigned.handling.mode=precise")
}

// sameValue allows for different escapes in texts.
func sameValue(have []byte, want string) bool {
	return string(have) == want || jsonText(have) != "" && jsonText(have) == jsonText([]byte(want))
}

func jsonText(value []byte) (text string) {
	_ = json.Unmarshal(value, &text) // "" for any other kind of value
	return text
}

// The server's own conversion is the judge, for each character of up to three bytes. Each collation must lead to its character set.
func copiesCharsets(r *mysqlRig) {
	r.exec(`CREATE TABLE codes (n int PRIMARY KEY, code varbinary(3)); INSERT INTO codes SELECT n, char(n) FROM ` + series(1<<16) + `
		WHERE n < 256 OR n > 0x8100; INSERT INTO codes SELECT n + 0x8F0000, concat(0x8F, code) FROM codes WHERE n > 0xA1A0`)
	about, inserts := map[string]string{}, ""
	for _, row := range r.exec(`SELECT character_set_name, if(character_set_name = 'ascii', 128, 1 << 8 * maxlen)
		FROM information_schema.character_sets
		WHERE character_set_name NOT IN ('binary', 'armscii8', 'dec8', 'geostd8', 'hp8', 'keybcs2', 'macce', 'swe7')`) {
		set, columns := row[0], ""
		collations := r.exec("SELECT " + r.server.Product.Choose("collation_name", "full_collation_name") +
			" FROM information_schema.collation_character_set_applicability WHERE character_set_name = '" + set + "'")
		for i, collation := range collations {
			columns += fmt.Sprintf(", c%d varchar(4) COLLATE %s", i, collation[0])
		}
		about[set] = set
		r.exec(fmt.Sprintf("CREATE TABLE %s (v mediumtext CHARSET %[1]s, u mediumtext%s)", set, columns))
		inserts += fmt.Sprintf(`SET @v = (SELECT group_concat(convert(code USING %s) SEPARATOR '') FROM codes WHERE n < %s
			AND hex(convert(code USING %[1]s)) LIKE concat('%%', hex(code)) AND NOT ('%[1]s' IN ('ucs2', 'utf32') AND n BETWEEN 0xD800 AND 0xDFFF)
			AND char_length(convert(code USING %[1]s)) = 1 AND hex(convert(convert(code USING %[1]s) USING utf8mb4)) NOT RLIKE '^(3F|EFBFBD)');
			INSERT INTO %[1]s VALUES (@v, @v%[3]s);`, set, row[1], strings.Repeat(", right(@v, 4)", len(collations)))
	}
	for set, rows := range r.bothWays(about, func() { r.exec(inserts) }, `table.exclude.list=.*\.codes`) {
		have, want := []rune(jsonText(rows[0].after["v"])), []rune(jsonText(rows[0].after["u"]))
		var wrong []string
		for i := range min(len(have), len(want)) {
			if have[i] != want[i] {
				wrong = append(wrong, fmt.Sprintf("%X for %X", have[i], want[i]))
			}
		}
		if set != "marks" && (wrong != nil || len(have) != len(want) || len(want) < 127) {
			r.t.Errorf("%s: %d characters for %d, and %d wrong: %.900s", set, len(have), len(want), len(wrong), strings.Join(wrong, ", "))
		}
	}
}

func copiesKeys(r *mysqlRig) {
	about := map[string]string{
		"mixed": ", PRIMARY KEY (b DESC, a))", "falling": ", PRIMARY KEY (a DESC, b DESC))", "prefixed": ", PRIMARY KEY (a, b(1)))",
		"hashed": ", PRIMARY KEY (a, b)) ENGINE MEMORY", "isam": ", PRIMARY KEY (a, b)) ENGINE MyISAM", "keyless": ", KEY (a))",
		"promoted": ", c int UNIQUE, UNIQUE z (b, a), UNIQUE y (a, b))", "nullable": ", c int UNIQUE)",
		"parted":  ", PRIMARY KEY (b, a)) PARTITION BY HASH (a) PARTITIONS 3",
		"derived": ", `c``d` int AS (a + 1) VIRTUAL, `é` int AS (a + 2) STORED, PRIMARY KEY (a, b) /*!80000 , KEY ((a + 3)) */)",
	}
	create := func(table string) {
		r.exec("CREATE TABLE " + table + " (a int NOT NULL, b varchar(9) NOT NULL" + about[table])
	}
	for table := range about {
		create(table)
	}
	r.exec("/*!80030 SET sql_generate_invisible_primary_key = ON, GLOBAL show_gipk_in_create_table_and_information_schema = OFF */")
	about["hidden"] = ")"
	create("hidden")
	r.bothWays(about, func() {
		for table := range about {
			r.exec("INSERT INTO " + table + " (a, b) SELECT n % 3, n DIV 3 FROM " + series(9))
		}
	}, "incremental.snapshot.chunk.size=2")
}

func copiesQueries(r *mysqlRig) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, f float, secret text); INSERT INTO a SELECT n, 1234567.875, 'x' FROM ` + series(3000) + `;
		CREATE TABLE heavy (id int PRIMARY KEY, v longtext); INSERT INTO heavy SELECT n, repeat('x', 500000) FROM ` + series(40))
	const overrides = "snapshot.select.statement.overrides"
	table := r.name + ".a"
	r.start(overrides+"="+table, overrides+"."+table+"=SELECT f, id FROM "+table+" WHERE id >= 500;", `column.truncate.to.1.chars=.*\.v`)
	r.wrote("a", 2500, `"f":1234567.9,"secret":null`)
	r.wrote("heavy", 40, `"v":"x"`)
}

// The query would sleep for longer than the ALTER waits.
func copyYieldsToDDL(r *mysqlRig) {
	r.exec("CREATE TABLE a (id int); INSERT INTO a VALUES (1); CREATE TABLE pause AS SELECT 600 AS seconds")
	const overrides = "snapshot.select.statement.overrides"
	r.put(overrides+"="+r.name+".a", fmt.Sprintf("%s.%s.a=SELECT a.* FROM %[2]s.a, %[2]s.pause WHERE sleep(seconds) = 0", overrides, r.name))
	r.w.await(r.name, "the query", func() bool {
		return len(r.exec("SELECT id FROM information_schema.processlist WHERE user = database() AND state = 'User sleep'")) > 0
	})
	r.exec("UPDATE pause SET seconds = 0; SET lock_wait_timeout = 60; ALTER TABLE a ADD added int DEFAULT 7")
	r.drain()
	r.wrote("a", 1, `{"id":1,"added":7}`)
}

// The filter is too slow for one chunk, so the copy reads ranges of keys. The first range has no row that matches.
func copiesInRanges(r *mysqlRig) {
	r.exec(`CREATE TABLE signals (id varchar(9) PRIMARY KEY, type text, data text);
		CREATE TABLE a (e enum('z', 'a'), n int, PRIMARY KEY (e, n));
		INSERT INTO a SELECT 1 + n DIV 12, n FROM ` + series(24))
	r.start("snapshot.mode=no_data", "signal.data.collection="+r.name+".signals", "incremental.snapshot.chunk.size=10")
	r.exec(fmt.Sprintf(`INSERT INTO signals VALUES ('1', 'execute-snapshot', '{"data-collections": ["%s.a"],
		"additional-conditions": [{"data-collection": "%[1]s.a", "filter": "n + sleep(0.1) >= 16"}]}')`, r.name))
	r.drain()
	r.wrote("a", 8, `"op":"r"`)
}

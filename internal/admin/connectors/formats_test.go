package connectors

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"
)

func offsetsOf(t testing.TB, entries ...string) (all offsets) {
	if err := json.Unmarshal([]byte("["+strings.Join(entries, ",")+"]"), &all); err != nil {
		t.Fatal(err)
	}
	return all
}

func table(name, offset string) string {
	return `{"partition":{"protocol":"1","table":"` + name + `"},"offset":` + offset + `}`
}

func TestOffsetsBetweenJavaAndMillrace(t *testing.T) {
	const (
		jdbc, shop   = "io.confluent.connect.jdbc.JdbcSourceConnector", "jdbc:postgresql://a:1,b:2/shop?sslrootcert=/etc/ca"
		early, late  = `{"incrementing":9007199254740993,"timestamp":5}`, `{"incrementing":2,"timestamp":6}`
		query, file  = `{"partition":{"query":"query"},"offset":{"incrementing":1}}`, `{"partition":{"filename":"f"},"offset":{"position":3}}`
		unused       = `{"incrementing":2,"millrace.move":true,"timestamp":6}`
		ours, javas  = false, true
		fromProvider = "${file:/db:url}"
	)
	for _, test := range []struct {
		class, url string
		toJava     bool
		from, want string
	}{
		{jdbc, shop, ours, table("public.t", early), table("shop.public.t", early)},
		{jdbc, shop, ours, table("public.t", early) + "," + table("shop.public.t", unused), table("shop.public.t", early)},
		{jdbc, shop, ours, table("public.t", unused) + "," + table("shop.public.t", early), table("shop.public.t", early)},
		{jdbc, shop, ours, table("public.t", unused) + "," + table("shop.public.t", unused), table("shop.public.t", late)},
		{jdbc, fromProvider, javas, table("shop.public.t", late), table("shop.public.t", unused) + "," + table("public.t", unused)},
		{jdbc, shop, javas, table("public.t", early) + "," + table("shop.public.t", late),
			table("shop.public.t", unused) + "," + table("public.t", unused)},
		{jdbc, "jdbc:mysql://a/shop", ours, table("other.t", early), table("other.t", early)},
		{jdbc, "jdbc:mysql://a/${env:DB}", ours, table("shop.t", early), table("shop.t", early)},
		{jdbc, "jdbc:mariadb://a", javas, table("shop.t", early), table("shop.t", early)},
		{"JdbcSource", fromProvider, ours, query, query},
		{"FileStreamSource", "", javas, file, file},
		{"PostgresConnector", "", ours, `{"partition":{"server":"s"},"offset":{"lsn":1}}`, `{"partition":{"server":"s"},"offset":{"lsn":1}}`},

		{jdbc, fromProvider, ours, table("public.t", early), "needs the name of the database"},
		{jdbc, shop, ours, table("public.t", early) + "," + table("shop.public.t", late), "unclear which offset"},
		{jdbc, shop, ours, table("shop.public.t", unused), "unclear which offset"},
		{jdbc, shop, ours, table("other.public.t", early), "not in the database"},
		{jdbc, shop, ours, `{"partition":{"table":"t"},"offset":{"incrementing":1}}`, "only protocol 1"},
		{jdbc, shop, javas, table("shop.public.t", `{"incrementing":"0190-abc"}`), "only the integers"},
		{jdbc, shop, javas, table("shop.public.t", `{"timestamp":1,"timestamp_local":"2024-03-31 02:30:00"}`), "only the integers"},
		{"FileStreamSource", "", ours, `{"partition":{"filename":null},"offset":{"position":3}}`, "not a position in a file"},
		{"PostgresConnector", "", javas, `{"partition":{"server":"s"},"offset":{"lsn":1,"millrace":"{\"incremental\":[{}]}"}}`, "let it finish"},
		{"DatagenConnector", "", ours, "", "not known to have the same format"},
	} {
		m := Move{From: &Worker{}, To: &Worker{Commit: "millrace"}, Changes: map[string]string{"connection.url": test.url}}
		origin := &deployment{Type: "source", Config: map[string]string{"connector.class": test.class, "connection.url": "jdbc:postgresql://a/old"}}
		if test.toJava {
			m.From, m.To = m.To, m.From
		}
		got, err := m.translate(origin, offsetsOf(t, test.from))
		if text, _ := json.Marshal(got); err == nil && string(text) != "["+test.want+"]" || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %s, %v; want %s", test.from, text, err, test.want)
		}
	}
}

func TestChangesRemoveWhatTheOriginLacks(t *testing.T) {
	have := offsetsOf(t, `{"partition":{"table":"same","protocol":"1"},"offset":{"n": 1}}`, table("old", `{"n":1}`), table("stale", `{"n":9}`))
	const unsorted = `{"partition":{"z":1,"a":2},"offset":{"n":1}}`
	got, _ := json.Marshal(have.changesTo(offsetsOf(t, table("same", `{"n":1}`), table("old", `{"n":2}`), unsorted)))
	if want := "[" + table("old", `{"n":2}`) + "," + unsorted + "," + table("stale", "null") + "]"; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// What goes to Java and comes back unchanged is where it was.
func FuzzJDBCOffsets(f *testing.F) {
	f.Add("["+table("public.t", `{"incrementing":1}`)+"]", "jdbc:postgresql://db/shop")
	f.Fuzz(func(t *testing.T, text, address string) {
		var from offsets
		if json.Unmarshal([]byte(text), &from) != nil || !utf8.ValidString(databaseOf(address)) {
			return
		}
		config := map[string]string{"connection.url": address}
		ours, err := jdbcOffsets(from.held(), config, false)
		if err != nil {
			return
		}
		javas, _ := jdbcOffsets(ours, config, true)
		if back, err := jdbcOffsets(javas, config, false); err != nil || !reflect.DeepEqual(back, ours) {
			t.Errorf("%v came back as %v: %v", ours, back, err)
		}
	})
}

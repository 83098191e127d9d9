package jdbc

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/connect"
)

func TestMySQLAddresses(t *testing.T) {
	a, err := parseMySQL("mysql://a,[::1]:7/my%20shop?user=u&password=p%26@/&socketTimeout=5&serverTimezone=Asia/Seoul&useUnicode=yes")
	if err != nil {
		t.Fatal(err)
	}
	c := a.config
	if got := fmt.Sprint(a.hosts, []string{c.DBName, c.User, c.Passwd}, c.ReadTimeout); got != "[a:3306 [::1]:7] [my shop u p&@/] 5ms" {
		t.Error(got)
	}
	for text, want := range map[string]string{
		"mysql://h/d": "PREFERRED", "mysql://h?useSSL=false&verifyServerCertificate=false": "DISABLED",
		"mysql://h/d?useSSL=TRUE": "REQUIRED", "mysql://h/d?requireSSL": "REQUIRED", "mysql://h/d?useSSL=false&sslMode=required": "REQUIRED",
		"mysql://h/d?verifyServerCertificate=true": "VERIFY_CA", "mysql://h/d?trustCertificateKeyStoreUrl=file:ca": "VERIFY_CA",
		"mariadb://h/d?useSsl=true": "VERIFY_IDENTITY", "mariadb:sequential://h/d?sslMode=verify-full": "VERIFY_IDENTITY",
		"mariadb://h/d?useSsl&trustServerCertificate": "REQUIRED", "mariadb://h/d?useSsl&disableSslHostnameVerification": "VERIFY_CA",
	} {
		if a, err := parseMySQL(text); err != nil || a.sslMode != want {
			t.Errorf("%s: %+v, %v; want %s", text, a, err, want)
		}
	}
	for rest, want := range map[string]string{
		"?sslMode=": "must be DISABLED", "?sslmode=REQUIRED": "sslmode is not supported", "?useSSL=1": "true or false",
		"?useSSL=false&requireSSL=true": "asks for TLS", "?sslMode=REQUIRED&verifyServerCertificate=true": "verified server",
		"?useSSL=false&useSSL=true": "twice", "?useSSL=false&useSsl=true": "twice", "?allowPublicKeyRetrieval=false": "only with TLS",
		"?user=u;useSSL=true": "expected an address", "&useSSL=true": "expected an address", "?user=#&useSSL=true": "expected an address",
		"?useUnicode=true?useSSL=true": "useUnicode", "?sessionVariables=TIME_ZONE=1": "db.timezone", "?connectTimeout=1s": "milliseconds",
		"?zeroDateTimeBehavior=x": "CONVERT_TO_NULL", "?createDatabaseIfNotExist=true": "remove it",
	} {
		_, err := parseAddress("jdbc:mysql://u:secret@h/d" + rest)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v; want %s", rest, err, want)
		}
	}
}

func TestNumbersThatMySQLRoundsInJSON(t *testing.T) {
	for document, want := range map[string]bool{
		`{"a": [1, 12345678901234567890123]}`: true, `0.12345678901234567891`: true, `[-9223372036854775809]`: true,
		`[18446744073709551615, -9223372036854775808]`: false, `{"a": "12345678901234567890123"}`: false,
		`[0.30000000000000004, 1.50000000000000000000, 1000000000000000000000000, -1.7976931348623157E308]`: false,
	} {
		if got := roundsInJSON(document); got != want {
			t.Errorf("%s: %t", document, got)
		}
	}
}

func FuzzMySQLAddress(f *testing.F) {
	for _, seed := range []string{"u:p@a:1,b/d?user=x", "h/d?sslMode=PREFERRED", "h/d", "h?a=#", "(host=h)/d?"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if a, err := parseMySQL("mysql://" + text + "&requireSSL=true"); err == nil && (a.sslMode == "DISABLED" || a.sslMode == "PREFERRED") {
			t.Errorf("%q allows plain text", text)
		}
	})
}

// Whatever the text and the column, the SQL is one literal.
func FuzzMySQLLiterals(f *testing.F) {
	for _, seed := range []string{`\'`, "1\n", "1e5", "\xc3'", "2024-01-01T00:00:00+01:00", "'; DROP TABLE t", ""} {
		f.Add(seed)
	}
	literal := regexp.MustCompile(`^('([^'\\]|'')*'|_utf8mb4 X'[0-9a-f]*'|-?\d[\d.eE]*([+-]\d+)?)$`)
	s := mysqlSink(f)
	f.Fuzz(func(t *testing.T, text string) {
		for _, c := range []columnType{{declared: "text"}, {declared: "int", rounds: true}, {declared: "timestamp", time: true}} {
			st := &statement{table: &target{columns: map[string]columnType{"v": c}}}
			if term, err := s.term(st, field{value: connect.StringValue(text)}, "v"); err == nil && !literal.MatchString(term) {
				t.Errorf("%q for a %s is %s", text, c.declared, term)
			}
		}
	})
}

func mysqlSink(t testing.TB) *mysqlWriter {
	s, err := newSink(connect.Config{}.With("connection.url", "jdbc:mysql://db/shop", "insert.mode", "upsert",
		"pk.mode", "record_value", "pk.fields", "id"), nil)
	if err != nil {
		t.Fatal(err)
	}
	w := s.db.(*mysqlWriter)
	w.local = time.UTC
	return w
}

func BenchmarkMySQLUpsert(b *testing.B) {
	s := mysqlSink(b)
	t := &target{name: "t", columns: map[string]columnType{"id": {declared: "int", rounds: true}, "a": {}, "b": {}, "c": {}}}
	record := connect.SinkRecord{Record: connect.Record{Value: connect.Free(map[string]any{"id": 4711, "a": "one", "b": "two", "c": "three"})}}
	for b.Loop() {
		r, _ := s.mapper.row(&record)
		if _, err := s.statement(t, &r, s.mode); err != nil {
			b.Fatal(err)
		}
	}
}

func TestMySQLErrorClasses(t *testing.T) {
	for number, want := range map[uint16]errorClass{1366: badRecord, 1205: transient, 1290: transient, 1142: fatal} {
		err := fmt.Errorf("wrapped: %w", &mysql.MySQLError{Number: number, Message: "secret"})
		if hidden := withoutValues(err); classify(err) != want || classify(hidden) != want || strings.Contains(hidden.Error(), "secret") {
			t.Errorf("%d has class %d, and without values %d (%v); want %d", number, classify(err), classify(hidden), hidden, want)
		}
	}
}

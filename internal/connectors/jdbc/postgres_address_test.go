package jdbc

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

func TestAddresses(t *testing.T) {
	verifies := func(c *pgx.ConnConfig) bool { return !c.TLSConfig.InsecureSkipVerify && len(c.Fallbacks) == 0 }
	for parameters, holds := range map[string]func(c *pgx.ConnConfig) bool{
		"user=u&password=p+%2B&currentSchema=s&ApplicationName=x&sslmode=disable": func(c *pgx.ConnConfig) bool {
			return c.User == "u" && c.Password == "p +" && c.RuntimeParams["search_path"] == "s" && c.RuntimeParams["application_name"] == "x" && c.TLSConfig == nil
		},
		"stringtype=unspecified&reWriteBatchedInserts=true&tcpKeepAlive=true&prepareThreshold=5": func(c *pgx.ConnConfig) bool {
			return len(c.RuntimeParams) == 0 && c.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement
		},
		"prepareThreshold=0":              func(c *pgx.ConnConfig) bool { return c.DefaultQueryExecMode == pgx.QueryExecModeExec },
		"targetServerType=primary":        func(c *pgx.ConnConfig) bool { return c.ValidateConnect != nil },
		"options=-c%20work_mem=8MB":       func(c *pgx.ConnConfig) bool { return c.RuntimeParams["options"] == "-c work_mem=8MB" },
		"loginTimeout=7":                  func(c *pgx.ConnConfig) bool { return c.ConnectTimeout == 7*time.Second },
		"loginTimeout=7&connectTimeout=3": func(c *pgx.ConnConfig) bool { return c.ConnectTimeout == 3*time.Second },
		"ssl=true":                        verifies,
		"ssl":                             verifies,
		"ssl=TRUE":                        verifies,
		"ssl=False":                       func(c *pgx.ConnConfig) bool { return !verifies(c) },
		"readOnly=true":                   func(c *pgx.ConnConfig) bool { return len(c.RuntimeParams) == 0 },
		"ssl=true&sslmode=require":        func(c *pgx.ConnConfig) bool { return c.TLSConfig.InsecureSkipVerify && len(c.Fallbacks) == 0 },
		"ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory": func(c *pgx.ConnConfig) bool {
			return c.TLSConfig.InsecureSkipVerify && len(c.Fallbacks) == 0
		},
	} {
		if c, err := parsePostgres("postgresql://db:5433/shop?" + parameters); err != nil || c.Host != "db" || c.Port != 5433 ||
			c.Database != "shop" || !holds(c.ConnConfig) {
			t.Errorf("%s: %+v, %v", parameters, c, err)
		}
	}
	if c, err := parsePostgres("postgresql://a:1,b:2/?sslmode=disable"); err != nil || len(c.Fallbacks) != 1 || c.Fallbacks[0].Host != "b" || c.Fallbacks[0].Port != 2 {
		t.Errorf("two hosts: %+v, %v", c, err)
	}
	for text, want := range map[string]string{
		"jdbc:db2://h/d": `are supported, not "db2"`, "jdbc:postgresql://h/d?foo=1": "the parameter foo", "postgres://u:secret@h:x/d": "expected an address",
		"jdbc:postgresql://h/d?targetServerType=x": "must be any", "jdbc:postgresql://h/d?gssEncMode=require": "sslmode", "jdbc:postgresql://h/d?sslfactory=my.Factory": "Java class",
		"jdbc:postgresql://h/d?ssl=yes": "true or false", "jdbc:postgresql://h/d?ssl=true;user=u": "expected an address",
		"jdbc:postgresql://h/d?ssl=true&sslmode=": "no value", "jdbc:postgresql://h/d?gssEncMode=REQUIRE": "sslmode",
	} {
		if _, err := parseAddress(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestSocketTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		conn := timedConn{near, time.Minute}
		go func() { _, _ = far.Write([]byte{1}) }()
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour) // an idle connection stays
		began := time.Now()
		if _, err := conn.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "socketTimeout") || time.Since(began) != time.Minute {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestTimeoutsOfTheServerAreRetried(t *testing.T) {
	for _, code := range []string{"57014", "55P03", "57P05", "25P03", "25P04"} {
		if classify(&pgconn.PgError{Code: code}) != transient {
			t.Errorf("%s is not retried", code)
		}
	}
}

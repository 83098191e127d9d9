package jdbc

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// mysqlAddress is the dialect of MySQL and MariaDB.
type mysqlAddress struct{ *mywire.Address }

func (a *mysqlAddress) database() string { return a.Database }
func (a *mysqlAddress) isReadOnly() bool { return false }

// mysqlSession is what the source's and the sink's sessions share.
//
// The session's zone is the offset that db.timezone has now. So NOW() is local time, each TIMESTAMP has one text, and the server
// needs no tables of zones. The task connects again when that offset changes.
type mysqlSession struct {
	address *mysqlAddress
	writes  bool
	conn    *mywire.Conn         // nil: not connected
	reserve func(size int) error // for a large row; may be nil

	local        *time.Location // db.timezone
	offset       int            // of the session, in seconds east of UTC
	serverOffset int            // that other sessions have by default
	replica      bool           // the server is read-only
	anyCase      bool           // names of tables match in any case
	maxPacket    int
}

// login connects to the first host that answers. A sink prefers one that takes writes. settings follow SET.
func (m *mysqlSession) login(ctx context.Context, c connect.Config, application, settings string) (err error) {
	address := *m.address.Address
	if user.IsSet(c) {
		address.User = user.Get(c)
	}
	if password.IsSet(c) {
		address.Password = string(password.Get(c))
	}
	options := mywire.Options{Program: application, MultiStatements: m.writes, Reserve: m.reserve}
	var host string
	for _, host = range address.Hosts {
		_ = m.disconnect()
		if m.conn, err = address.Dial(ctx, host, options); err != nil {
			continue
		}
		if err = m.setUp(ctx, settings); err == nil && m.writes && m.replica && len(address.Hosts) > 1 {
			err = errors.New("the server is read-only")
		}
		if err == nil {
			return nil
		}
	}
	_ = m.disconnect()
	if errors.Is(err, mywire.ErrSettings) {
		err = errorf(fatal, "%w", err)
	}
	return fmt.Errorf("connecting to %s: %w", host, err)
}

func (m *mysqlSession) setUp(ctx context.Context, settings string) error {
	ctx, cancel := m.address.WithConnectTimeout(ctx)
	defer cancel()
	m.offset = m.currentOffset()
	facts, err := m.conn.One(ctx, `SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), NOW()),
		@@max_allowed_packet, @@lower_case_table_names, @@read_only, @@innodb_read_only`)
	if err != nil {
		return err
	}
	m.serverOffset, _ = strconv.Atoi(facts[0])
	m.maxPacket, _ = strconv.Atoi(facts[1])
	m.anyCase, m.replica = facts[2] != "0", facts[3] != "0" && facts[3] != "OFF" || facts[4] == "1"
	return m.conn.Exec(ctx, "SET NAMES utf8mb4, autocommit = 1, completion_type = 'NO_CHAIN', sql_select_limit = "+largestInteger+
		", time_zone = '"+m.offsetText()+"', "+settings)
}

func (m *mysqlSession) currentOffset() int {
	_, offset := time.Now().In(m.local).Zone()
	return min(max(offset, -12*3600), 13*3600) // MariaDB's range
}

func (m *mysqlSession) offsetText() string {
	return time.Time{}.In(time.FixedZone("", m.offset)).Format("-07:00")
}

// timeText writes the local time of t for a DATETIME, or its moment for a TIMESTAMP.
func (m *mysqlSession) timeText(t time.Time, moment bool) string {
	if moment {
		t = t.UTC().Add(time.Duration(m.offset) * time.Second)
	}
	return t.Format("2006-01-02 15:04:05.999999999")
}

func (m *mysqlSession) connected() bool {
	return m.conn != nil && m.conn.IsValid() && m.offset == m.currentOffset()
}

func (m *mysqlSession) disconnect() error {
	if m.conn != nil {
		_ = m.conn.Close() // it fails to say goodbye while a query is half read, and closes all the same
		m.conn = nil
	}
	return nil
}

func (m *mysqlSession) quote(parts ...string) string { return mywire.Quote(parts...) }

var plainNumber = regexp.MustCompile(`^-?\d+(\.\d+)?([eE][+-]?\d{1,3})?$`)

// mysqlColumn is a column in the catalog.
type mysqlColumn struct {
	name string
	columnType
	serial, oneBit, invisible bool
	localDefault              bool // its default or its ON UPDATE writes the local time
}

var mysqlDeclaration = regexp.MustCompile(`^(\w*)(?:\((\d+)(?:,(\d+))?\))?`)

// showColumns describes a table or view, whose name is quoted.
func (m *mysqlSession) showColumns(ctx context.Context, table string) (all []mysqlColumn, err error) {
	rows, err := m.conn.All(ctx, "SHOW FULL COLUMNS FROM "+table)
	for _, r := range rows { // Field, Type, Collation, Null, Key, Default, Extra, Privileges, Comment
		c := mysqlColumn{name: r[0], serial: strings.Contains(r[6], "auto_increment")}
		c.notNull, c.primary, c.hasDefault, c.managed = r[3] == "NO", r[4] == "PRI", r[5] != "" || r[6] != "", r[8] == managedComment
		c.spelling, c.declaration = r[0], r[1]
		c.localDefault = writesLocalTime(r[5]) || writesLocalTime(r[6])
		if r[2] != "" {
			c.declaration += " COLLATE " + r[2]
		}
		if r[1] == "longtext" && r[2] == "utf8mb4_bin" && c.managed && m.conn.MariaDB() { // its JSON, which has a CHECK
			c.declaration = "json"
		}
		c.generated = strings.Contains(r[6], "VIRTUAL GENERATED") || strings.Contains(r[6], "STORED GENERATED")
		c.invisible = strings.Contains(r[6], "INVISIBLE")
		parts := mysqlDeclaration.FindStringSubmatch(r[1])
		c.declared, c.anyCase, c.oneBit = parts[1], strings.HasSuffix(r[2], "_ci"), r[1] == "bit(1)"
		c.scale, _ = strconv.Atoi(parts[3])
		switch c.declared {
		case "date", "time", "datetime", "timestamp":
			c.time, c.rounds = true, true
			c.scale, _ = strconv.Atoi(parts[2])
		case "varchar":
			c.length, _ = strconv.Atoi(parts[2])
		case "float", "double":
			c.rounds = parts[3] != ""
		default:
			c.rounds = slices.Contains(mysqlNumbers, c.declared)
		}
		c.family = mysqlFamily(c.columnType)
		all = append(all, c)
	}
	return all, err
}

var mysqlNumbers = strings.Fields("int bigint decimal tinyint smallint mediumint float double bit year")

// mysqlTables lists database, name and kind, the last as in table.types.
const mysqlTables = `SELECT table_schema, table_name,
	CONCAT(IF(table_schema IN ('mysql', 'sys', 'information_schema', 'performance_schema'), 'SYSTEM ', ''),
		IF(table_type LIKE '%VIEW', 'VIEW', 'TABLE'))
	FROM information_schema.tables WHERE table_type <> 'SEQUENCE'`

package jdbc

import (
	"cmp"
	"context"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/connect"
)

// mysqlConn is a connection of the driver. The pool of database/sql would replace it unnoticed, and lose the session's settings.
type mysqlConn interface {
	driver.Conn
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Validator
}

// mysqlSession is what the source's and the sink's sessions share.
//
// The session's zone is the offset that db.timezone has now. So NOW() is local time, each TIMESTAMP has one text, and the server
// needs no tables of zones. The task connects again when that offset changes.
type mysqlSession struct {
	address *mysqlAddress
	writes  bool
	conn    mysqlConn                                                            // nil: not connected
	dialer  func(ctx context.Context, network, address string) (net.Conn, error) // nil: the driver's

	local        *time.Location // db.timezone
	offset       int            // of the session, in seconds east of UTC
	serverOffset int            // that other sessions have by default
	replica      bool           // the server is read-only
	anyCase      bool           // names of tables match in any case
	maxPacket    int
}

// login connects to the first host that answers. A sink prefers one that takes writes. settings follow SET.
func (m *mysqlSession) login(ctx context.Context, c connect.Config, application, settings string) (err error) {
	config := m.address.config.Clone()
	if user.IsSet(c) {
		config.User = user.Get(c)
	}
	if password.IsSet(c) {
		config.Passwd = string(password.Get(c))
	}
	config.ConnectionAttributes, config.MultiStatements = "program_name:"+application, m.writes
	config.DialFunc = m.dialer
	config.AllowFallbackToPlaintext = m.address.sslMode == "PREFERRED"
	if config.TLS, err = m.address.tlsConfig(); err != nil {
		return errorf(fatal, "the TLS parameters of connection.url: %w", err)
	}
	for _, config.Addr = range m.address.hosts {
		_ = m.hangUp()
		if err = m.loginAt(ctx, config, settings); err == nil && m.writes && m.replica && len(m.address.hosts) > 1 {
			err = errors.New("the server is read-only")
		}
		if err == nil {
			return nil
		}
	}
	_ = m.hangUp()
	if errors.Is(err, mysql.ErrNoTLS) || errors.Is(err, mysql.ErrUnknownPlugin) || errors.Is(err, mysql.ErrCleartextPassword) {
		err = errorf(fatal, "%w", err)
	}
	return fmt.Errorf("connecting to %s: %w", config.Addr, err)
}

func (m *mysqlSession) loginAt(ctx context.Context, config *mysql.Config, settings string) error {
	if config.Timeout > 0 { // the driver does not apply it to the handshake
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, config.Timeout)
		defer cancel()
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return err
	}
	conn, err := connector.Connect(ctx)
	if err != nil {
		return err
	}
	m.conn, m.offset = conn.(mysqlConn), m.currentOffset()
	if variables := m.address.parameters.Get("sessionVariables"); variables != "" {
		if err := m.exec(ctx, "SET "+variables); err != nil {
			return fmt.Errorf("sessionVariables: %w", err)
		}
	}
	facts, err := m.one(ctx, `SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(), NOW()),
		@@max_allowed_packet, @@lower_case_table_names, @@read_only`)
	if err != nil {
		return err
	}
	m.serverOffset, _ = strconv.Atoi(facts[0])
	m.maxPacket, _ = strconv.Atoi(facts[1])
	m.anyCase, m.replica = facts[2] != "0", facts[3] != "0" && facts[3] != "OFF"
	return m.exec(ctx, "SET NAMES utf8mb4, autocommit = 1, completion_type = 'NO_CHAIN', sql_select_limit = "+largestInteger+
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

func (m *mysqlSession) hangUp() error {
	if m.conn != nil {
		_ = m.conn.Close() // it fails to say goodbye while a query is half read, and closes all the same
		m.conn = nil
	}
	return nil
}

func (m *mysqlSession) quote(parts ...string) string {
	return joinEach(parts, ".", func(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" })
}

// mysqlString returns a literal that means the same in each sql_mode.
func mysqlString(text string) string {
	if strings.ContainsAny(text, "\\\x00") || !utf8.ValidString(text) {
		return "_utf8mb4 X'" + hex.EncodeToString([]byte(text)) + "'"
	}
	return "'" + strings.ReplaceAll(text, "'", "''") + "'"
}

var plainNumber = regexp.MustCompile(`^-?\d+(\.\d+)?([eE][+-]?\d{1,3})?$`)

func (m *mysqlSession) exec(ctx context.Context, sql string) error {
	_, err := m.conn.ExecContext(ctx, sql, nil)
	return err
}

// all returns the rows of a small result. Null is "".
func (m *mysqlSession) all(ctx context.Context, sql string) (out [][]string, err error) {
	rows, err := m.conn.QueryContext(ctx, sql, nil)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	values := make([]driver.Value, len(rows.Columns()))
	for {
		if err := rows.Next(values); err == io.EOF {
			return out, nil
		} else if err != nil {
			return nil, err
		}
		row := make([]string, len(values))
		for i, v := range values {
			row[i] = string(appendDriverValue(nil, v))
		}
		out = append(out, row)
	}
}

// one returns the first row of a result.
func (m *mysqlSession) one(ctx context.Context, sql string) ([]string, error) {
	rows, err := m.all(ctx, sql)
	if len(rows) == 0 {
		return nil, cmp.Or(err, errorf(fatal, "%s returned no row", sql))
	}
	return rows[0], nil
}

func appendDriverValue(dst []byte, v driver.Value) []byte {
	switch v := v.(type) {
	case nil:
		return dst
	case []byte:
		return append(dst, v...)
	case int64:
		return strconv.AppendInt(dst, v, 10)
	}
	return fmt.Append(dst, v)
}

// mysqlColumn is a column in the catalog.
type mysqlColumn struct {
	name string
	columnType
	notNull, primary, serial, oneBit, invisible bool
}

var mysqlDeclaration = regexp.MustCompile(`^(\w*)(?:\((\d+)(?:,(\d+))?\))?`)

// showColumns describes a table or view, whose name is quoted.
func (m *mysqlSession) showColumns(ctx context.Context, table string) (all []mysqlColumn, err error) {
	rows, err := m.all(ctx, "SHOW FULL COLUMNS FROM "+table)
	for _, r := range rows { // Field, Type, Collation, Null, Key, Default, Extra
		c := mysqlColumn{name: r[0], notNull: r[3] == "NO", primary: r[4] == "PRI", serial: strings.Contains(r[6], "auto_increment")}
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

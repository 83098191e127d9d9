package mywire

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// Error is an error that the server has sent.
type Error = mysql.MySQLError

// ErrNoRow matches the error that [Conn.One] returns for an empty result.
var ErrNoRow = errors.New("no row")

// Number returns the number of the server's error in err, or 0.
func Number(err error) uint16 {
	if serverErr, ok := errors.AsType[*Error](err); ok {
		return serverErr.Number
	}
	return 0
}

// session is a connection of the driver. The pool of database/sql would replace it unnoticed, and lose the session's settings.
type session interface {
	driver.Conn
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Validator
}

// Conn is one session, for one goroutine at a time. If the context of a statement ends, the connection closes.
type Conn struct {
	session
	wire   *wire
	server greeting
}

// ID returns the server's number for the connection.
func (c *Conn) ID() uint32 { return c.server.id }

// MariaDB reports whether the server is MariaDB.
func (c *Conn) MariaDB() bool { return strings.Contains(c.server.version, "MariaDB") }

// cause returns why the driver found the connection invalid. Other errors stay as they are.
func (c *Conn) cause(err error) error {
	if errors.Is(err, mysql.ErrInvalidConn) {
		return cmp.Or(c.wire.failed, err)
	}
	return err
}

// Exec runs a statement.
func (c *Conn) Exec(ctx context.Context, sql string) error {
	_, err := c.ExecContext(ctx, sql, nil)
	return c.cause(err)
}

// Each calls f with the texts of each row, which are valid during the call. NULL is nil. An error of f closes the connection,
// because the server would send the rest of the result.
func (c *Conn) Each(ctx context.Context, sql string, f func(row [][]byte) error) error {
	return c.each(ctx, sql, func(_ []string, row [][]byte) error { return f(row) })
}

func (c *Conn) each(ctx context.Context, sql string, f func(names []string, row [][]byte) error) error {
	rows, err := c.QueryContext(ctx, sql, nil)
	if err != nil {
		return c.cause(err)
	}
	defer rows.Close()
	names := rows.Columns()
	values := make([]driver.Value, len(names))
	row, numbers := make([][]byte, len(values)), make([][]byte, len(values))
	for {
		if err := rows.Next(values); err == io.EOF {
			return nil
		} else if err != nil {
			return c.cause(err)
		}
		for i, v := range values {
			switch text := v.(type) {
			case nil:
				row[i] = nil
			case []byte:
				row[i] = text
			default:
				numbers[i] = AppendValue(numbers[i][:0], v)
				row[i] = numbers[i]
			}
		}
		if err := f(names, row); err != nil {
			_ = c.Close()
			return err
		}
	}
}

// All returns the rows of a small result. NULL is "".
func (c *Conn) All(ctx context.Context, sql string) ([][]string, error) {
	var all [][]string
	err := c.Each(ctx, sql, func(row [][]byte) error {
		texts := make([]string, len(row))
		for i, text := range row {
			texts[i] = string(text)
		}
		all = append(all, texts)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Named is like All, for a result whose columns differ between versions of the server.
func (c *Conn) Named(ctx context.Context, sql string) ([]map[string]string, error) {
	var all []map[string]string
	err := c.each(ctx, sql, func(names []string, row [][]byte) error {
		texts := map[string]string{}
		for i, text := range row {
			texts[names[i]] = string(text)
		}
		all = append(all, texts)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// One returns the first row of a small result.
func (c *Conn) One(ctx context.Context, sql string) ([]string, error) {
	rows, err := c.All(ctx, sql)
	if len(rows) == 0 {
		return nil, cmp.Or(err, fmt.Errorf("%s returned %w", sql, ErrNoRow))
	}
	return rows[0], nil
}

// AppendValue appends the text of a value that the driver has read.
func AppendValue(dst []byte, v driver.Value) []byte {
	switch v := v.(type) {
	case nil:
		return dst
	case []byte:
		return append(dst, v...)
	case int64:
		return strconv.AppendInt(dst, v, 10)
	case float64:
		return strconv.AppendFloat(dst, v, 'g', -1, 64)
	}
	return fmt.Append(dst, v)
}

package jdbc

import (
	"math/big"
	"regexp"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// TRUNCATE restarts the ids of a table. InnoDB gives the table a new id, but shows that only to a user with the privilege PROCESS.
// Without it, the source notices the restart as long as the table's counter is behind the position.

// origin is the time of a table's creation, which each ALTER TABLE may renew, and TRUNCATE does not. A view has none.
func (s *mysqlReader) origin(t *table, l *layout) (string, error) {
	if t.isQuery() {
		return queryOrigin(l), nil
	}
	row, err := s.conn.One(s.ctx, "SELECT CONCAT('created ', COALESCE(MAX(UNIX_TIMESTAMP(CREATE_TIME)), 0)) FROM information_schema.TABLES "+
		"WHERE TABLE_SCHEMA = "+mywire.String(t.Schema)+" AND TABLE_NAME = "+mywire.String(t.Name))
	if err != nil {
		return "", err
	}
	if len(l.times) > 0 { // the new rows follow the position anyway
		return row[0], nil
	}
	id, err := s.innoDBID(t)
	return row[0] + id, err
}

// innoDBTable is the last result of innoDBID.
type innoDBTable struct {
	id       string
	nextRead time.Time
}

// innoDBID returns a space and the id of a table, or "". The server scans all tables for it, so a slow answer is used for longer.
func (s *mysqlReader) innoDBID(t *table) (string, error) {
	const slow = 20 * time.Millisecond
	began := time.Now()
	if last := s.spaces[t]; began.Before(last.nextRead) {
		return last.id, nil
	}
	catalog := "INNODB_TABLES"
	if s.conn.MariaDB() {
		catalog = "INNODB_SYS_TABLES"
	}
	rows, err := s.conn.All(s.ctx, "SELECT TABLE_ID FROM information_schema."+catalog+" WHERE NAME = "+mywire.String(t.Schema+"/"+t.Name))
	if err != nil && !isDenial(err) {
		return "", err
	}
	var now innoDBTable
	if len(rows) == 1 {
		now.id = " " + rows[0][0]
	}
	if err != nil {
		now.nextRead = began.Add(time.Hour)
	} else if took := time.Since(began); took > slow {
		now.nextRead = began.Add(20 * took)
	}
	if s.spaces == nil {
		s.spaces = map[*table]innoDBTable{}
	}
	s.spaces[t] = now
	return now.id, nil
}

// isDenial reports whether the user lacks a privilege, or the server a table of its catalog.
func isDenial(err error) bool {
	const unknownTable, tableDenied, privilegeDenied = 1109, 1142, 1227
	code := mysqlCode(err)
	return code == unknownTable || code == tableDenied || code == privilegeDenied
}

var nextID = regexp.MustCompile(`(?m)^\) ENGINE=\w+(?: AUTO_INCREMENT=(\d+))?`)

// hasRestartedIDs reads the counter from SHOW CREATE TABLE, because MySQL caches that of information_schema for a day.
func (s *mysqlReader) hasRestartedIDs(t *table, l *layout) (bool, error) {
	last, isNumber := new(big.Int).SetString(t.position.id, 10)
	isSerial := slices.ContainsFunc(s.declared[t], func(c mysqlColumn) bool { return c.serial && c.name == l.id })
	if !isNumber || !isSerial || !l.constrained || len(l.times) > 0 {
		return false, nil
	}
	row, err := s.conn.One(s.ctx, "SHOW CREATE TABLE "+l.from)
	if isDenial(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	m, next := nextID.FindStringSubmatch(row[1]), big.NewInt(1)
	if m != nil && m[1] != "" {
		next.SetString(m[1], 10)
	}
	return m != nil && next.Cmp(last) <= 0, nil
}

package jdbc

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// mysqlNames translates the types of the columns that the sink creates. The sink does not alter a column to which a user has given another type.
var mysqlNames = map[string]string{
	"boolean": "BOOLEAN", "tinyint": "BOOLEAN", "smallint": "SMALLINT", "int": "INT", "bigint": "BIGINT", "decimal": "DECIMAL",
	"float": "REAL", "double": "DOUBLE PRECISION", "date": "DATE", "datetime": "TIMESTAMP", "time": "TIME", "json": "JSONB",
	"longtext": "TEXT", "longblob": "BYTEA", "varbinary": "BYTEA",
	"char(36)": "UUID", "varchar(32)": "TIMETZ", "varchar(100)": "INTERVAL", "varchar(64)": "POINT", "varchar": "TEXT",
}

func mysqlDataType(declaration string) dataType {
	parts := mysqlDeclaration.FindStringSubmatch(strings.ToLower(declaration))
	scale, _ := strconv.Atoi(parts[3])
	return dataType{cmp.Or(mysqlNames[parts[0]], mysqlNames[parts[1]]), scale}
}

func (s *mysqlWriter) widening(t *target, column string, f field) string {
	c, keys := t.columns[column], len(t.primaryKey())
	_, declaration := s.newColumn(f, keys)
	current, needed := mysqlDataType(c.declaration), mysqlDataType(declaration)
	wider := common(current, needed)
	switch {
	case current.name == "BYTEA" || needed.name == "BYTEA": // a text column takes only valid UTF-8
		wider = dataType{name: "BYTEA"}
	case wider.name == "DECIMAL" && (current.isFloat() || needed.isFloat()): // 65 digits do not hold all floats
		wider = textType
	}
	if wider == current || current.name == "" {
		return ""
	}
	_, declaration = s.newColumn(field{logical: wider.name, key: c.primary}, keys)
	if wider.name == "DECIMAL" {
		declaration = fmt.Sprintf("DECIMAL(65,%d)", wider.scale)
	}
	if declaration == longText && s.conn.MariaDB() { // showColumns takes utf8mb4_bin for JSON
		declaration += " COLLATE utf8mb4_general_ci"
	}
	if c.notNull {
		declaration += " NOT NULL"
	}
	if c.managed {
		declaration += mysqlMark
	}
	return "MODIFY " + s.quote(c.spelling) + " " + declaration
}

func (s *mysqlWriter) relaxation(_ string, c columnType) string {
	return "MODIFY " + s.quote(c.spelling) + " " + c.declaration + " NULL"
}

const mysqlMark = " COMMENT '" + managedComment + "'"

func (s *mysqlWriter) marking(*target, string) (clause, statement string) { return mysqlMark, "" }

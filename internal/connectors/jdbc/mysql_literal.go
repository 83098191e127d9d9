package jdbc

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// mysqlTypes has the types of new columns that differ from those of sqlType. A moment gets a DATETIME, since TIMESTAMP ends in 2038.
var mysqlTypes = map[string]string{
	"TIME": "TIME(6)", "TIMESTAMP": "DATETIME(6)", "TIMESTAMPTZ": "DATETIME(6)", "TIMETZ": "VARCHAR(32)", "INTERVAL": "VARCHAR(100)",
	"REAL": "FLOAT", "BYTEA": "LONGBLOB", "JSONB": "JSON", "UUID": "CHAR(36)", "POINT": "VARCHAR(64)", "DECIMAL": "DECIMAL(65,30)",
	"TEXT": longText, "XML": longText, "VARBIT": longText,
}

// The errors of values that no numeric or temporal column of MySQL can store.
var (
	errNotFinite = errors.New("the value is not a finite number; make the column a text")
	errYear      = errors.New("MySQL has only the years 1 to 9999; make the column a text")
)

const longText = "LONGTEXT CHARACTER SET utf8mb4"

func (s *mysqlWriter) newColumn(f field, keys int) (name, kind string) {
	kind = cmp.Or(mysqlTypes[sqlType(f)], sqlType(f))
	length := min(256, 768/max(keys, 1)) // an index has 3072 bytes, and a character 4
	switch {
	case strings.HasSuffix(kind, "[]"):
		kind = "JSON"
	case f.schema != nil && f.schema.IsDecimal():
		kind = fmt.Sprintf("DECIMAL(65,%d)", min(max(f.schema.Scale(), 0), 30))
	case f.key && kind == longText:
		kind = fmt.Sprintf("VARCHAR(%d) CHARACTER SET utf8mb4 COLLATE %s", length, s.keyCollation)
	case f.key && kind == "LONGBLOB":
		kind = fmt.Sprintf("VARBINARY(%d)", 4*length)
	}
	return f.name, kind
}

// term returns a literal of the column's kind. MySQL compares a text and a number as floats, so that any other literal in a WHERE
// could match rows of other keys.
func (s *mysqlWriter) term(st *statement, f field, column string) (_ string, err error) {
	c := st.table.columns[column]
	if err := s.encoder.admit(&f, &c); err != nil {
		return "", err
	}
	kind := sqlType(f)
	numeric := slices.Contains(mysqlNumbers, c.declared)
	switch {
	case f.value.IsNull() && f.key && s.mode != "insert":
		return "", errors.New("the field of the primary key is null")
	case f.value.IsNull():
		return "NULL", nil
	case c.isVector() && f.value.Type() == connect.TypeArray:
		return mysqlVector(f.value)
	case kind == "BYTEA" && (!numeric || c.declared == "bit"):
		return "X'" + hex.EncodeToString(f.value.Bytes()) + "'", nil
	case c.declared == "bit" && logical.Of(f.schema).Kind == logical.Bits:
		return "b" + mywire.String(f.value.Str()), nil
	case kind == "BOOLEAN" && numeric:
		return f.value.String(), nil
	}
	text := s.text(f, c)
	switch {
	case numeric && kind == "TEXT" && st.table.round != s.round: // statementOf reads the table again: a text column would get 7 for 007
		return "", errors.New("the column may have become a text")
	case numeric && slices.Contains([]string{"NaN", "Infinity", "-Infinity"}, text):
		return "", errNotFinite
	case numeric && !plainNumber.MatchString(text):
		return "", errors.New("the value is not a finite number")
	case c.length > 0 && utf8.RuneCountInString(text) > c.length: // even strict mode removes trailing spaces
		return "", fmt.Errorf("the value has more than %d characters; widen the column", c.length)
	case c.declared == "json" && roundsInJSON(text): // MariaDB calls its JSON a longtext, and keeps the digits
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		s.reportLoss(st.row, column, "numbers have more digits than MySQL's JSON keeps, and lose them; make the column a LONGTEXT")
	case c.time:
		if text, err = s.timeFor(c, f, text); err != nil {
			return "", err
		}
	}
	// A number with an exponent is a float, unless it is in quotes.
	if text, err = s.checkRounding(st, &f, column, &c, text); err != nil || numeric && (!c.rounds || !strings.ContainsAny(text, "eE")) {
		return text, err
	}
	return mywire.String(text), nil
}

func (s *mysqlWriter) text(f field, c columnType) string {
	switch {
	case f.value.Type() == connect.TypeFloat32 && c.declared == "float" && !c.rounds: // the short text of the largest is out of range
		return strconv.FormatFloat(f.value.Float(), 'e', -1, 64)
	case f.value.Type() == connect.TypeArray && hasScalarItems(f.schema) && f.schema.Values().Name() != "":
		items := slices.Clone(f.value.Items()) // JSON would have decimals as base64, and times as numbers
		for i, item := range items {
			if !item.IsNull() {
				items[i] = connect.StringValue(s.encoder.text(f.schema.Values(), item))
			}
		}
		f.value = connect.ArrayValue(items...)
	case c.declared == "year" && sqlType(f) == "DATE": // as the source sends it
		return strings.TrimSuffix(s.encoder.text(f.schema, f.value), "-01-01")
	}
	return s.encoder.argument(&f, &columnType{json: true, time: c.time})
}

// timeFor rewrites a time without its offset, which MariaDB does not read. The server validates a text in any other form.
func (s *mysqlWriter) timeFor(c columnType, f field, text string) (string, error) {
	zone := s.local
	local := !strings.ContainsAny(text[min(len(text), len(time.DateOnly)):], "Z+-")
	if local && c.declared != "timestamp" {
		zone = time.UTC // has every local time
	}
	t, err := parseTime(strings.Replace(text, "T", " ", 1), zone)
	switch {
	case err != nil || strings.Index(text, "-") == 2:
		return text, nil
	case isInfinite(t) || t.Year() < 1 || t.Year() > 9999:
		return "", errYear
	case sqlType(f) == "TEXT":
		t = t.In(zone)
	}
	return s.timeText(t, c.declared == "timestamp"), nil
}

package jdbc

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// postgresNames translates the types of the columns that the sink creates, where the catalog has another name than sqlType.
var postgresNames = strings.NewReplacer("INTEGER", "INT", "NUMERIC", "DECIMAL", "BIT VARYING", "VARBIT",
	" WITHOUT TIME ZONE", "", " WITH TIME ZONE", "TZ")

// postgresTypes are the types of the columns that the sink creates. The sink does not alter a column to which a user has given another type.
var postgresTypes = slices.Concat(slices.Concat(widenings...), strings.Fields("TEXT BYTEA JSONB UUID XML VARBIT TIMETZ POINT"))

func (s *postgresWriter) widening(t *target, column string, f field) string {
	current := dataType{name: postgresNames.Replace(strings.ToUpper(t.columns[column].declared))}
	_, needed := s.newColumn(f, 0)
	wider := common(current, dataType{name: needed})
	if wider == current || !slices.Contains(postgresTypes, strings.TrimSuffix(current.name, "[]")) {
		return ""
	}
	value := quoted(column) + "::text"
	switch {
	case current.name == "BOOLEAN" && wider != textType:
		value = quoted(column) + "::int"
	case wider.name == "TIMESTAMPTZ":
		value = "(" + quoted(column) + "::timestamp AT TIME ZONE " + zoneTerm(s.encoder.zone) + ")"
	}
	return fmt.Sprintf("ALTER %[1]s DROP DEFAULT, ALTER %[1]s TYPE %[2]s USING %[3]s::%[2]s", quoted(column), wider.name, value)
}

// zoneTerm writes a fixed offset as an interval, because PostgreSQL reads GMT+8 with the opposite sign.
func zoneTerm(zone *time.Location) string {
	if strings.Contains(zone.String(), "/") {
		return "E'" + postgresEscapes.Replace(zone.String()) + "'"
	}
	_, offset := time.Now().In(zone).Zone()
	return fmt.Sprintf("INTERVAL '%d seconds'", offset)
}

func (s *postgresWriter) relaxation(column string, _ columnType) string {
	return "ALTER " + quoted(column) + " DROP NOT NULL"
}

func (s *postgresWriter) marking(t *target, column string) (clause, statement string) {
	return "", "; COMMENT ON COLUMN " + t.name + "." + column + " IS '" + managedComment + "'"
}

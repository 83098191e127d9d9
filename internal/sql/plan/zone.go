package plan

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// zones has the time zones that were loaded, by name.
var zones sync.Map

func zoneOf(name string) (*time.Location, error) {
	if zone, loaded := zones.Load(name); loaded {
		return zone.(*time.Location), nil
	}
	kept := strings.Clone(name)
	if strings.EqualFold(name, "utc") {
		return time.UTC, nil
	}
	zone, err := time.LoadLocation(kept)
	if err != nil || kept == "" || kept == "Local" || strings.ContainsAny(kept, ".") || strings.Contains(kept, "//") {
		return nil, fmt.Errorf("this machine knows no time zone %.40q; they have names such as Europe/Berlin", kept)
	}
	zones.Store(kept, zone)
	return zone, nil
}

var errZoneOperand = errors.New("before at time zone, the type timestamp is ambiguous; write timestamptz, or leave the cast out")

// isLocalTime reports whether a value is a time on the clock of some zone, and not an instant.
func (v *Value) isLocalTime() bool { return v.origin == fromZone || v.origin == fromZoneUTC }

// atTimeZone implements AT TIME ZONE. As in PostgreSQL, it converts an instant to the local time of a zone, and a local time to an instant.
func atTimeZone(v []Value) (Value, error) {
	zone, err := zoneOf(v[0].s)
	if err != nil {
		return Value{}, err
	}
	offset := func(us int64) int64 {
		_, seconds := time.UnixMicro(us).In(zone).Zone()
		return int64(seconds) * second
	}
	at := v[1].n
	if v[1].origin == fromTimestamp {
		return Value{}, errZoneOperand
	}
	if !v[1].isLocalTime() && v[1].origin != fromDate {
		reading, err := checkedTime(float64(at+offset(at)), at+offset(at))
		if reading.origin = fromZone; zone == time.UTC {
			reading.origin = fromZoneUTC
		}
		return reading, err
	}
	// A local time that occurs twice gets the offset after the transition. One that is skipped gets the offset before it.
	by := offset(at + day)
	if offset(at-by) != by {
		by = offset(at - day)
	}
	return checkedTime(float64(at-by), at-by)
}

// zoneOperand checks the left operand of AT TIME ZONE. Elsewhere timestamp and timestamptz are one type, but here PostgreSQL converts them
// in opposite directions. A constant of the type timestamp is a local time; any other use of that type is refused. atTimeZone refuses it in
// the column of an inner select.
func (s scope) zoneOperand(e *syntax.Expr, n node) node {
	if e.Kind == syntax.Cast && e.Text == "timestamp" && e.Args[0].Kind == syntax.String {
		n.constant.origin = fromZone
		return constant(n.constant)
	}
	if e.Kind == syntax.Call && e.Text == "timezone" { // its own operand is checked
		return n
	}
	e.Walk(func(e *syntax.Expr) bool {
		if e.Kind == syntax.Cast && e.Text == "timestamp" {
			s.fail(e, "%v", errZoneOperand)
		}
		return true
	})
	return n
}

// noteTimeWithoutZone says how a comparison reads a time without a zone. It decides when the statement is compiled, because a range
// that is off by some hours may select no record at all. A date alone gets the note only next to the timestamp of the record.
func (s scope) noteTimeWithoutZone(e *syntax.Expr) {
	var constant string
	var hasRowtime, hasZone bool
	for _, operand := range e.Args {
		if operand.Text == "date" && (operand.Kind == syntax.Cast || operand.Kind == syntax.Call) && len(operand.Args) == 1 &&
			operand.Args[0].Kind != syntax.String {
			return // the comparer has a note for a date that meets a time of day
		}
		for operand.Kind == syntax.Cast {
			operand = operand.Args[0]
		}
		switch operand.Kind {
		case syntax.String:
			if _, isTime := TimeOf(operand.Text); isTime && constant == "" && !zoned(&Value{Kind: Text, s: operand.Text}) {
				constant = operand.Text
			}
		case syntax.Name, syntax.Member:
			hasRowtime = hasRowtime || partOf(nameOf(operand)) == partTime || operand.Text == "ts"
		case syntax.Call:
			hasZone = hasZone || operand.Text == "timezone"
		}
	}
	if constant != "" && !hasZone && (hasRowtime || len(constant) > len(time.DateOnly)) {
		s.note(fmt.Sprintf("'%s' %s. For another zone, add its offset: '2026-12-24 18:00+01'.", constant, amount.ReadAsUTC))
	}
}

package plan

import (
	"fmt"
	"slices"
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

// isLocalTime reports whether a value is a time on the clock of some zone, and not an instant.
func (v *Value) isLocalTime() bool { return v.origin == fromZone }

// zonedType is the result of AT TIME ZONE. As in PostgreSQL, it converts an instant to the local time of a zone, and a local time to an
// instant. A time that no schema declares is an instant.
func zonedType(args []node) Type {
	if args[1].typ.ID == TypeTimestamp {
		return Type{ID: TypeTimestampTZ}
	}
	return Type{ID: TypeTimestamp}
}

// atTimeZone implements AT TIME ZONE, whose result has the type to.
func atTimeZone(v []Value, to TypeID) (Value, error) {
	zone, err := zoneOf(v[0].s)
	if err != nil {
		return Value{}, err
	}
	offset := func(us int64) int64 {
		_, seconds := time.UnixMicro(us).In(zone).Zone()
		return int64(seconds) * second
	}
	at := v[1].n
	if to == TypeTimestamp {
		reading, err := checkedTime(float64(at+offset(at)), at+offset(at))
		reading.origin = fromZone
		return reading, err
	}
	// A local time that occurs twice gets the offset after the transition. One that is skipped gets the offset before it.
	by := offset(at + day)
	if offset(at-by) != by {
		by = offset(at - day)
	}
	return checkedTime(float64(at-by), at-by)
}

// noteTimeWithoutZone says how a comparison reads a time without a zone. It decides when the statement is compiled, because a range
// that is off by some hours may select no record at all. A date alone gets the note only next to the timestamp of the record.
func (s scope) noteTimeWithoutZone(e *syntax.Expr, args []node) {
	if slices.ContainsFunc(args, func(n node) bool {
		return n.typ.ID == TypeDate || n.typ.ID == TypeTimestamp && n.uses != 0 || n.typ.ID.isText() && !n.typ.sampled
	}) {
		return
	}
	var constant string
	var hasRowtime bool
	for _, operand := range e.Args {
		for operand.Kind == syntax.Cast {
			operand = operand.Args[0]
		}
		switch operand.Kind {
		case syntax.String:
			if _, isTime := TimeOf(operand.Text); isTime && constant == "" && !strings.ContainsAny(operand.Text[len(time.DateOnly):], "ZU+-") {
				constant = operand.Text
			}
		case syntax.Name, syntax.Member:
			hasRowtime = hasRowtime || partOf(nameOf(operand)) == partTime || operand.Text == "ts"
		}
	}
	if constant != "" && (hasRowtime || len(constant) > len(time.DateOnly)) {
		s.note(fmt.Sprintf("'%s' %s. For another zone, add its offset: '2026-12-24 18:00+01'.", constant, amount.ReadAsUTC))
	}
}

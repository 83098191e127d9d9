package jdbc

import (
	"cmp"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// position is a point in the order of a table's rows. Its values are in PostgreSQL's text form, so the database compares them in the columns'
// own types. The zero value is before all rows.
type position struct {
	time    string // "": none
	id      string
	idBound idBound
}

// idBound is where a position is among the rows that have its time.
type idBound uint8

const (
	beforeIDs idBound = iota
	atID
	atNullID // null sorts last
)

// The fields of a stored offset. The first three are Confluent's.
const (
	offsetID     = "incrementing"      // an integer, or the text of any other id
	offsetMillis = "timestamp"         // since 1970
	offsetNanos  = "timestamp_nanos"   // of that second
	offsetLocal  = "timestamp_local"   // the column's text, where the moment does not determine it
	offsetNullID = "incrementing_null" // true: the row had no id
	offsetZone   = "timestamp_zone"    // the db.timezone in which a local time became that moment
	offsetOrigin = "origin"            // see origin.go
)

// offset returns the stored form of a position.
func (l *layout) offset(p position) (connect.Fields, error) {
	at := connect.Fields{}
	if l.origin != "" {
		at[offsetOrigin] = l.origin
	}
	switch p.idBound {
	case atID:
		at[offsetID] = p.id
		if n, err := strconv.ParseInt(p.id, 10, 64); err == nil && l.numericID {
			at[offsetID] = n
		}
	case atNullID:
		at[offsetNullID] = true
	}
	if p.time == "" {
		return at, nil
	}
	if isZeroDate(p.time) {
		at[offsetMillis], at[offsetLocal] = int64(0), p.time
		return at, nil
	}
	t, err := parseTime(p.time, l.zone.Location)
	if err != nil {
		return nil, errorf(fatal, "%w", err)
	}
	at[offsetMillis], at[offsetNanos] = t.UnixMilli(), int64(t.Nanosecond())
	if l.localTimes {
		at[offsetZone] = l.zone.String()
		// A local time that the clocks skip has no moment. One that they repeat has two, and PostgreSQL picks one to compare it with a TIMESTAMPTZ.
		if wall, _ := parseTime(p.time, time.UTC); l.zonedTimes || wall.Format(time.DateTime) != t.Format(time.DateTime) && !isInfinite(t) {
			at[offsetLocal] = p.time
		}
	}
	return at, nil
}

// position reads a stored offset.
func (l *layout) position(at connect.Fields) (p position) {
	if ms, ok := at[offsetMillis].(int64); ok && len(l.times) > 0 {
		t := time.UnixMilli(ms)
		if nanos, ok := at[offsetNanos].(int64); ok {
			t = time.Unix(floorDiv(ms, 1000), nanos)
		}
		text := formatTimestamp(t.In(l.zone.Location))
		if former, err := loadZone(at.Text(offsetZone)); err == nil && at[offsetZone] != nil && !l.zonedTimes && former.String() != l.zone.String() {
			// The position is the same local time in any zone. With the former zone's offset, it would be stored as another one.
			text = formatTime(t.In(former.Location), "-01-02 15:04:05"+fractionLayout(t))
		}
		p.time = cmp.Or(at.Text(offsetLocal), text)
	}
	if l.id == "" {
		return p
	}
	switch id := at[offsetID].(type) {
	case int64:
		if id != 0 || l.numericID { // earlier versions stored 0 for every id that is not an integer
			p.id, p.idBound = strconv.FormatInt(id, 10), atID
		}
	case float64:
		p.id, p.idBound = strconv.FormatFloat(id, 'f', -1, 64), atID
	case string:
		p.id, p.idBound = id, atID
	}
	if at[offsetNullID] == true {
		p.idBound = atNullID
	}
	return p
}

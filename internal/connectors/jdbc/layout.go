package jdbc

import (
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// layout is what the source knows about the columns of a table or query. It is read again for each poll, because tables change.
type layout struct {
	from    string          // what follows FROM
	columns string          // the select list: * lacks the invisible columns of MySQL
	notNull map[string]bool // by column
	fields  []resultColumn
	zone    zone
	db      reader

	origin      string   // see origin.go; "" in bulk mode
	key         []string // the primary key, for errors
	constrained bool     // false for views and queries, which have no NOT NULL

	id string // the incrementing column; "": the mode has none
	// numericID and momentID say that the incrementing column is a number, or a timestamp with a time zone.
	numericID  bool
	momentID   bool
	nanID      bool // its type has NaN and Infinity
	nullsFirst bool // it may be null, and the database sorts null before other values

	times                  []string      // the columns with the time of the last change; none: the mode has none
	localTimes, zonedTimes bool          // whether one of them is a TIMESTAMP, a TIMESTAMPTZ
	rounding               time.Duration // the coarsest precision among them
}

// resultColumn is a column of a query's result.
type resultColumn struct {
	name    string
	schema  *connect.Schema
	order   orderKind
	digits  int // of a timestamp's second; negative: all
	decode  func(text string) (connect.Value, error)
	whyNull string // the warning for a value that decode makes null
	// nullIsLoss says that no setting has asked for that null, so the record names the column in envelope.LostHeader.
	nullIsLoss bool
}

// orderKind says how a column can give the position of a row.
type orderKind uint8

const (
	byText orderKind = iota
	byNumber
	byFloat // a number that may be NaN or infinite
	byLocalTime
	byMoment
	unordered
)

// describe reads the layout of a table, and checks that it has the columns that the mode needs.
func (s *source) describe(t *table) (*layout, error) {
	l, err := s.orderedLayout(t)
	if err != nil || t.isQuery() && mode.Get(s.c) == "bulk" {
		return l, err
	}
	if err := s.db.checkOrder(t, l); err != nil {
		return nil, err
	}
	if t.from != nil {
		if l.origin, err = s.db.origin(t, l); err != nil {
			return nil, err
		}
	}
	if l.constrained {
		if err := s.checkNulls(t, l); err != nil {
			return nil, err
		}
	}
	return l, s.checkNullRows(t, l)
}

// orderedLayout returns a layout with the columns that order the rows. It reads no row.
func (s *source) orderedLayout(t *table) (*layout, error) {
	l := &layout{db: s.db, columns: "*", from: s.db.quote(t.Schema, t.Name), zone: s.zone, notNull: map[string]bool{}}
	if t.isQuery() {
		l.from = "(" + strings.TrimRight(queryOf(s.c), "; \t\r\n") + "\n) AS query" // the line feed ends a comment
	}
	if t.isQuery() && mode.Get(s.c) == "bulk" {
		return l, nil
	}
	columns, err := s.db.inspect(t, l)
	if err != nil {
		return nil, err
	}
	l.fields = columns
	if usesID(s.c) {
		if err := s.describeID(t, l, columns); err != nil {
			return nil, err
		}
	}
	if usesTime(s.c) {
		if err := s.describeTimes(t, l, columns); err != nil {
			return nil, err
		}
	}
	if l.localTimes && !timezone.IsSet(s.c) {
		return l, s.db.checkTimeDefaults(t, l)
	}
	return l, nil
}

func (s *source) findColumn(fields []resultColumn, name string) (resultColumn, error) {
	for _, spelling := range s.db.spellings(name, fields) {
		if at := slices.IndexFunc(fields, func(f resultColumn) bool { return f.name == spelling }); at >= 0 {
			return fields[at], nil
		}
	}
	return resultColumn{}, errorf(fatal, "there is no column %q", name)
}

func (s *source) describeID(t *table, l *layout, fields []resultColumn) (err error) {
	if t.id == "" {
		if t.id, err = s.db.serialColumn(t); err != nil {
			return err
		}
	}
	f, err := s.findColumn(fields, t.id)
	if err != nil {
		return err
	}
	l.id, l.momentID = f.name, f.order == byMoment
	l.numericID, l.nanID = f.order == byNumber || f.order == byFloat, f.order == byFloat
	if f.order == unordered {
		return errorf(fatal, "the column %q cannot be the incrementing one; name an integer, a decimal or a text", l.id)
	}
	return nil
}

func (s *source) describeTimes(t *table, l *layout, fields []resultColumn) error {
	for _, name := range t.times {
		f, err := s.findColumn(fields, name)
		if err != nil {
			return err
		}
		switch f.order {
		case byLocalTime:
			l.localTimes = true
		case byMoment:
			l.zonedTimes = true
		default:
			return errorf(fatal, "the column %q is not a TIMESTAMP or TIMESTAMPTZ, or in MySQL a DATETIME", name)
		}
		if f.digits >= 0 {
			unit := time.Second
			for range f.digits {
				unit /= 10
			}
			l.rounding = max(l.rounding, unit)
		}
		l.times = append(l.times, f.name)
	}
	return nil
}

// checkNulls reports columns that allow rows without a position. The source never reads such rows.
func (s *source) checkNulls(t *table, l *layout) error {
	noID, noTime := l.id != "" && !l.notNull[l.id], len(l.times) > 0 && !slices.ContainsFunc(l.times, func(name string) bool { return l.notNull[name] })
	columns := l.id
	if noTime {
		columns = strings.Join(l.times, ", ")
	}
	switch {
	case (noID || noTime) && nonNull.Get(s.c):
		return errorf(fatal, "the column %s allows null, and validate.non.null is true; make it NOT NULL", columns)
	case (noTime || noID && len(l.times) == 0) && !nonNull.IsSet(s.c):
		// Verdict: exception: The user has chosen the column that orders the rows. Most such columns allow null and never have one.
		s.warnOnce(t, "the column allows null, and rows with null in it are not read; make it NOT NULL, or set validate.non.null=false", "column", columns)
	}
	return nil
}

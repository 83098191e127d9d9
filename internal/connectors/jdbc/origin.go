package jdbc

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
)

// A position counts the rows of one table. So an offset names its origin: the identity of the table that has the ordering column. That
// identity also changes at harmless events, such as an online migration or the restore of a dump. The source therefore keeps checksums of
// some rows that it has read, its witnesses. It continues in a table that has one of them, and reads any other from the start.

const (
	witnessRows, witnessColumns, witnessCharacters = 10, 32, 256
	// witnessInterval is how often the witnesses are read again, because rows change. A slow query makes it longer.
	witnessInterval = time.Minute
)

// witnesses describes the last rows up to a position. It is a fact and no part of the offset, which the REST API shows, because a checksum
// can betray its value. Its JSON is a stored format.
type witnesses struct {
	Time    string     `json:"time,omitempty"`
	ID      string     `json:"id,omitempty"`
	Columns []string   `json:"columns,omitempty"`
	Rows    [][]uint32 `json:"rows,omitempty"` // a checksum for each column
	// Older are the rows at the position of an earlier renewal. The newest rows of a busy table often all change before the next one.
	Older *witnesses `json:"older,omitempty"`
	// Abandoned is the origin whose position was given up. After a crash the offset may still have it, while Rows are of its successor.
	Abandoned string `json:"abandoned,omitempty"`
}

var witnessFacts = connect.Facts[witnesses]{Kind: "witnesses"}

// sharesRow reports whether a row is equal in all the columns that both have. Those must be most of its former columns.
func (w witnesses) sharesRow(now witnesses) bool {
	var pairs [][2]int
	for i, name := range w.Columns {
		if j := slices.Index(now.Columns, name); j >= 0 {
			pairs = append(pairs, [2]int{i, j})
		}
	}
	return 2*len(pairs) > len(w.Columns) && slices.ContainsFunc(w.Rows, func(former []uint32) bool {
		return slices.ContainsFunc(now.Rows, func(row []uint32) bool {
			return !slices.ContainsFunc(pairs, func(at [2]int) bool { return former[at[0]] != row[at[1]] })
		})
	})
}

// originWatch is what a task knows about the origin of a table's position.
type originWatch struct {
	origin    string // "" in an offset that a user, Confluent's source or release 0.10.0 has written
	witnesses witnesses
	nextRead  time.Time
}

// queryOrigin identifies a query whose ordering column the database does not trace to a table.
func queryOrigin(l *layout) string {
	return fmt.Sprintf("query %08x", crc32.ChecksumIEEE([]byte(l.from)))
}

// followOrigin makes the position of a table one of the table that the database has now. It reports whether the offset has changed.
// While a new table is empty, as during the restore of a dump, it leaves the origin as it is.
func (s *source) followOrigin(t *table, l *layout) (changed bool, err error) {
	if t.origin == l.origin {
		return s.followRestart(t, l)
	}
	startsNow := initial.IsSet(s.c) && initial.Get(s.c) < 0 && len(l.times) > 0 // the user wants no earlier rows
	if t.origin != "" && t.position != (position{}) && !startsNow {
		if empty, err := s.isEmpty(t, l); empty || err != nil {
			return false, err
		}
		found, err := s.hasWitness(t, l, &t.witnesses)
		if err != nil {
			return false, err
		}
		if t.witnesses.Abandoned == t.origin || !found {
			none := witnesses{Abandoned: t.origin}
			if err := witnessFacts.Store(s.ctx, t.String(), none); err != nil {
				return false, err
			}
			// Verdict: harmless.
			s.warn(t, "the stored offset counts the rows of another table, and this one lacks the last rows that were read, so it is read from the start")
			t.position, t.witnesses = s.firstPosition(l), none
		}
	}
	isAdopted := t.origin == "" // followRestart must find the witnesses of a position that the user has put beyond the last id
	t.origin, t.nextRead = l.origin, time.Time{}
	if isAdopted {
		return true, s.renewWitnesses(t, l)
	}
	return true, nil
}

// followRestart gives up the position of a table whose ids have begun again, and reports whether it has. Otherwise it renews the witnesses.
func (s *source) followRestart(t *table, l *layout) (bool, error) {
	restarted, err := s.db.hasRestartedIDs(t, l)
	found := false
	if restarted {
		found, err = s.hasWitness(t, l, &t.witnesses)
	}
	switch {
	case err != nil:
		return false, err
	case !restarted || found:
		return false, s.renewWitnesses(t, l)
	}
	// Verdict: harmless.
	s.warn(t, "the ids of the table have begun again, as after TRUNCATE, so it is read from the start")
	t.position, t.nextRead = s.firstPosition(l), time.Time{}
	return true, nil
}

func (s *source) hasWitness(t *table, l *layout, w *witnesses) (bool, error) {
	for ; w != nil; w = w.Older {
		if now, err := s.readWitnesses(t, l, w.Time, w.ID); err != nil || w.sharesRow(now) {
			return err == nil, err
		}
	}
	return false, nil
}

func (s *source) isEmpty(t *table, l *layout) (bool, error) {
	rows, err := s.db.query(t, "SELECT 1 FROM "+l.from+" LIMIT 1", nil)
	if err != nil {
		return false, err
	}
	if row, err := rows.next(); row == nil {
		return true, err
	}
	_, err = rows.next()
	return false, err
}

func (s *source) renewWitnesses(t *table, l *layout) error {
	began := time.Now()
	if began.Before(t.nextRead) || t.position == (position{}) {
		return nil
	}
	now, err := s.readWitnesses(t, l, t.position.time, t.position.id)
	if err != nil {
		return err
	}
	older := &t.witnesses
	if older.Time == now.Time && older.ID == now.ID {
		older = older.Older
	}
	if older != nil && len(older.Rows) > 0 {
		again, err := s.readWitnesses(t, l, older.Time, older.ID)
		if err != nil {
			return err
		}
		now.Older = &again
	}
	if origin, err := s.db.origin(t, l); err != nil || origin != t.origin { // the rows may be those of its successor
		return err
	}
	if t.witnesses.Abandoned != t.origin {
		now.Abandoned = t.witnesses.Abandoned
	}
	if !reflect.DeepEqual(now, t.witnesses) {
		if err := witnessFacts.Store(s.ctx, t.String(), now); err != nil {
			return err
		}
	}
	t.witnesses, t.nextRead = now, time.Now().Add(100*time.Since(began))
	if len(now.Rows) > 0 {
		t.nextRead = t.nextRead.Add(witnessInterval)
	}
	return nil
}

// readWitnesses returns no rows if the position lacks the value by which the layout orders them.
func (s *source) readWitnesses(t *table, l *layout, changed, id string) (w witnesses, _ error) {
	w.Time, w.ID = changed, id
	p := position{time: changed}
	if id != "" && l.id != "" {
		p.id, p.idBound = id, atID
	}
	if len(l.times) > 0 && changed == "" || len(l.times) == 0 && p.idBound != atID {
		return w, nil
	}
	var terms []string
	for i, c := range l.fields[:min(len(l.fields), witnessColumns)] {
		w.Columns = append(w.Columns, c.name)
		terms = append(terms, fmt.Sprintf("LEFT(%s, %d) AS witness_%d", s.db.textTerm(c.name), witnessCharacters, i))
	}
	q := (&selection{layout: l}).through(p)
	rows, err := s.db.query(t, fmt.Sprintf("%s LIMIT %d", q.sql(strings.Join(terms, ", "), " DESC"), witnessRows), q.args)
	if err != nil {
		return w, err
	}
	for {
		row, err := rows.next()
		if row == nil {
			return w, err
		}
		sums := make([]uint32, len(w.Columns))
		for i := range sums {
			sums[i] = crc32.ChecksumIEEE(row[i])
		}
		w.Rows = append(w.Rows, sums)
	}
}

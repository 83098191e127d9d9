package capture

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// TableReader reads captured tables as the records of a snapshot, on a connection of its own. Tables are named SCHEMA.TABLE.
type TableReader interface {
	// Tables lists the captured tables. The other methods take only these names, and only keys with all their columns.
	Tables() []string
	// Sample returns a record of a table with no values in it.
	Sample(table string) (connect.Record, error)
	// Read returns up to limit rows after a page's After. Unless keys is nil, it reads only the rows with these keys.
	Read(table string, keys []rowdiff.Key, after rowdiff.Key, limit int) (Page, error)
	// Keys returns up to limit keys after a key, which may be nil. It may return fewer although more follow.
	Keys(table string, after rowdiff.Key, limit int) ([]rowdiff.Key, error)
	// Omitted returns the columns that the connector cannot capture, and those of envelope.Writer.Withheld.
	Omitted(table string) (uncaptured, withheld []string, _ error)
	// Restrictions returns the reasons in an offset for which the rows of a table must not be sent automatically.
	Restrictions(offset connect.Fields, table string) (Restrictions, error)
	// Frame returns the settings that shape records.
	Frame() *envelope.Frame
	// LogEnd returns the end of the database's log.
	LogEnd() (string, error)
	// Covers reports whether an offset is at or after such a position, and has no snapshot of a table left.
	Covers(offset connect.Fields, position, table string) (bool, error)
	Close()
}

// Restrictions are the reasons for which a table gets no automatic snapshot.
type Restrictions struct {
	Held      bool
	Exposures []Exposure
}

// RestrictionsOf returns the restrictions of a table.
func (c *Snapshots[ID]) RestrictionsOf(table ID) Restrictions {
	return Restrictions{Held: c.IsHeld(table), Exposures: c.Exposures(table)}
}

// ErrNoKey is the error of TableReader.Read for a table that cannot be read in pages.
var ErrNoKey = errors.New("it has no primary key that orders its rows and is the key of its records")

// CheckSize refuses a row or a value that is too large for a TableReader, which has no share of a task's memory.
func CheckSize(bytes int) error {
	const maxBytes = 16 << 20
	if bytes > maxBytes {
		return fmt.Errorf("a row of more than %s cannot be compared", amount.Bytes(maxBytes))
	}
	return nil
}

// Page has rows in the order of their keys.
type Page struct {
	Rows  []Row
	After rowdiff.Key // nil: no rows follow
}

// Row is a row of a Page.
type Row struct {
	Key    rowdiff.Key
	Hash   uint32 // of its values
	Record connect.Record
	Lost   []string // the columns whose values the record lacks
	Exact  []string // see envelope.Writer.ExactFields
}

// NewRow converts the cells of a row. source is the value of the record's "source" field.
func NewRow(w *envelope.Writer, key rowdiff.Key, cells []envelope.Cell, source connect.Value) (Row, error) {
	if err := w.KeyError(); err != nil {
		return Row{}, err
	}
	values, err := w.Row(cells)
	if err != nil {
		return Row{}, err
	}
	row := Row{Key: key, Lost: w.Lost(), Exact: w.ExactFields(cells, values), Record: w.Read(nil, values, source, time.Time{})[0].Record}
	for _, cell := range cells {
		row.Hash = crc32.Update(row.Hash+1, crc32.IEEETable, cell.Text)
	}
	return row, nil
}

// Plans reports whether a snapshot of a table is planned or under way.
func (c *Snapshots[ID]) Plans(table ID) bool {
	return slices.ContainsFunc(slices.Concat(c.Snapshot, c.Incremental), func(j Job[ID]) bool { return j.Table == table })
}

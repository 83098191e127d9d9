package jdbc

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/pgwire"
	"github.com/millrace-io/millrace/internal/values/weight"
)

const (
	// rowCopies is the number of copies of a row in memory until Kafka has it: in the driver, as text, as values, converted, and in a batch.
	rowCopies = 5
	// recordCopies is the number of copies of an earlier row of the same Poll: as values, and converted.
	recordCopies = 2
	// pollBytes ends the records of one Poll before batch.max.rows does.
	pollBytes = 4 << 20
)

// rowReservation reserves the memory for the rows of a source before the driver reads them.
type rowReservation struct {
	ctx    context.Context // of the task
	memory *connect.Reservation

	kept    int   // for the records of this Poll
	last    int   // for the last of them, which may wait for the next Poll
	refused error // a row can never fit, so the task fails
}

// begin releases the records of the last Poll, which the worker has converted.
func (in *rowReservation) begin(holdsRecord bool) {
	in.kept = 0
	if holdsRecord {
		in.kept = in.last
	}
	in.memory.Keep(in.kept)
}

// expect reserves for a row of at least so many bytes. A row is refused only because of its own size, so a restart has the same outcome.
func (in *rowReservation) expect(size int) error {
	need := rowCopies * size
	if need <= in.memory.Max() {
		need = min(in.kept+need, in.memory.Max())
	}
	err := in.memory.Reserve(in.ctx, need-in.memory.Bytes())
	if errors.Is(err, connect.ErrTooLarge) {
		in.refused = err
	}
	return err
}

// admit counts a row that the driver has read, before it becomes a record.
func (in *rowReservation) admit(row [][]byte) error {
	if in.refused != nil {
		return in.refused
	}
	size := len(row) * weight.Slot
	for _, text := range row {
		size += len(text)
	}
	err := in.expect(size)
	in.last = recordCopies * size
	in.kept += in.last
	return err
}

func (in *rowReservation) full() bool { return in.kept >= pollBytes }

// explain returns the error for the task. If a row was refused, the function which describes that row, and err is ignored, because it is
// only the driver's report of the refusal.
func (in *rowReservation) explain(err error, which func() string) error {
	if in.refused == nil {
		return err
	}
	return errorf(fatal, "the text%s is too long: %w, or read a query or a view without the large column", which(), in.refused)
}

// onLarge is for PostgreSQL. Of a row that can never fit it keeps the small values, so that the error has its key.
func (in *rowReservation) onLarge(m *pgwire.Message) error {
	err := in.expect(m.Size)
	if in.refused == nil || m.Type != pgwire.DataRow {
		return err
	}
	m.Row(func(_, size int) string { return fmt.Sprint(size, " bytes") })
	return nil
}

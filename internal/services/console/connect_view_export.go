package console

import (
	"bufio"
	"context"
	"io"
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/internal/system/work"
)

// exportView prepares a CSV file with all rows of a view, as the user may see them. Only the memory for all queries bounds it.
func (c *Console) exportView(r *call, w *service) (any, error) {
	v, _, err := storedView(r, w)
	if err != nil {
		return nil, err
	}
	return c.newJob(r, func(j *job) error {
		cfg, loan := c.queryConfig(j.ctx, r), &sqlReservation{pool: work.Process().Records}
		cfg.Rows, cfg.Budget, cfg.Reserve = 0, scan.Budget{Memory: max(sqlMemory, loan.pool.Size())}, loan.reserve
		q, err := query.Prepare(j.ctx, cfg, v.RowsQuery())
		if err != nil {
			return sqlProblem(err)
		}
		j.file = v.Name + ".csv"
		j.work = func(file io.Writer, report func(transfer.Progress) error) (transfer.Progress, error) {
			defer loan.repay()
			return writeRows(j.ctx, q, file, report)
		}
		return nil
	})
}

// reportedRows is the number of rows between two reports of progress.
const reportedRows = 1000

// writeRows returns an error unless the file has the whole answer.
func writeRows(ctx context.Context, q *query.Query, file io.Writer, report func(transfer.Progress) error) (p transfer.Progress, _ error) {
	out := bufio.NewWriterSize(file, 64<<10)
	out.WriteString(smallfile.MarkUTF8 + strings.Join(q.Columns(), ",") + "\n") // a view's columns need no quotes
	a, err := q.Stream(ctx, func(row query.Row) error {
		line := out.AvailableBuffer()
		for _, value := range row {
			line = append(appendValue(line, value), ',')
		}
		line[len(line)-1] = '\n'
		if _, err := out.Write(line); err != nil {
			return err
		}
		p.Written++
		if p.Written%reportedRows != 0 {
			return nil
		}
		return report(p)
	}, nil)
	switch {
	case ctx.Err() != nil:
		return p, ctx.Err()
	case err != nil:
		return p, sqlProblem(err)
	case len(a.Incomplete) > 0:
		return p, errSQL.with("The rows are incomplete. %s", strings.Join(a.Incomplete, " "))
	}
	p.Notes = a.Notes
	return p, out.Flush()
}

// exactFraction matches the numbers with a fraction whose digits a spreadsheet keeps, if they are at most maxSpreadsheetDigits.
var exactFraction = regexp.MustCompile(`^-?\d+\.\d+$`)

const maxSpreadsheetDigits = 15

// appendValue appends a cell. A number gets no apostrophe unless a spreadsheet would change it.
func appendValue(line []byte, value plan.Value) []byte {
	if value.Kind == plan.Null {
		return line
	}
	text := value.String()
	if value.Kind.Numeric() && exactFraction.MatchString(text) && len(strings.TrimLeft(text, "-0"))-1 <= maxSpreadsheetDigits {
		return append(line, text...)
	}
	return transfer.AppendText(line, append([]byte{}, text...))
}

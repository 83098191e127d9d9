package jdbc

import (
	"context"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// Baselines records which tables of an exclusive sink have only the rows of one source table. A CDC source may delete their extra rows.
type Baselines interface {
	// Begin takes an empty table that is about to get the records of a writer.
	Begin(ctx context.Context, table, topic string, w completeness.Writer) error
	// End forgets a table, unless it has the rows of a writer. That may be "".
	End(ctx context.Context, table string, except completeness.Writer) error
}

// followBaseline precedes each statement. It looks at a table when the task first writes the records of a writer to it.
func (s *sink) followBaseline(ctx context.Context, st *statement) error {
	if !s.exclusive || s.worker.Baselines == nil || st.row.record == nil {
		return nil
	}
	name, _, _ := strings.Cut(header(st.row.record, completeness.WriterHeader).Str(), " ")
	table, writer := st.row.table, completeness.Writer(name)
	known := s.writers[table]
	if known[writer] {
		return nil
	}
	isEmpty := false
	if known == nil && writer != "" { // otherwise the transaction may have rows that are not sent yet
		rows, err := s.db.selectAll(ctx, []*statement{{table: st.table, head: "SELECT 1 FROM " + st.table.name + " LIMIT 1"}})
		if err != nil && classify(err) == transient {
			return err
		}
		isEmpty = err == nil && len(rows) == 0 // the user may lack the privilege to read
	}
	var err error
	if isEmpty {
		err = s.worker.Baselines.Begin(ctx, table, st.row.mark.TopicPartition().Topic, writer)
	} else {
		err = s.worker.Baselines.End(ctx, table, writer)
	}
	if err != nil {
		return connect.Retry(err)
	}
	if known == nil {
		s.writers[table] = map[completeness.Writer]bool{}
	}
	s.writers[table][writer] = true
	return nil
}

// endBaseline takes a table in which the sink keeps the rows of a truncate event.
func (s *sink) endBaseline(ctx context.Context, table string) error {
	if !s.exclusive || s.worker.Baselines == nil {
		return nil
	}
	if err := s.worker.Baselines.End(ctx, table, ""); err != nil {
		return connect.Retry(err)
	}
	return nil
}

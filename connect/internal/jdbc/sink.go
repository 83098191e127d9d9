package jdbc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/retry"
)

type sink struct {
	t       *connect.SinkContext
	c       connect.Config
	mapper  rowMapper
	encoder encoder
	mode    string // insert.mode
	fold    bool   // quote.sql.identifiers=never

	conn    *pgx.Conn          // nil: not connected
	tables  map[string]*target // by the result of table.name.format
	writers map[uint32]string  // by the oid of a table: the name that maps to it
	round   int                // counts transactions
}

func openSink(_ context.Context, c connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
	if to, err := parseAddress(address.Get(c)); err == nil && to.readOnly {
		return nil, errors.New("connection.url has readOnly=true, so the sink cannot write; remove the parameter")
	}
	z, err := loadZone(timezone.Get(c))
	if err != nil {
		return nil, err
	}
	s := &sink{t: t, c: c, mode: insertMode.Get(c), fold: quoting.Get(c) == "never", tables: map[string]*target{}, writers: map[uint32]string{}}
	s.mapper = rowMapper{table: tableName.Get(c), mode: keyMode.Get(c), stringColumn: stringColumn.Get(c), keys: keyFields.Get(c), fields: valueFields.Get(c),
		epochs: epochFields.Get(c), remove: deleteEnabled.Get(c), defaults: nullDefaults.Get(c)}
	s.encoder = encoder{zone: z.Location, dateZone: time.UTC, julian: calendar.Get(c) == "LEGACY", epochUnits: 1e6}
	if dateZone.Get(c) == "DB_TIMEZONE" {
		s.encoder.dateZone = z.Location
	}
	if epochUnit.Get(c) == "nanoseconds" {
		s.encoder.epochUnits = 1e9
	}
	return s, nil
}

func (s *sink) Close() error { return hangUp(s.conn) }

// Put writes records in their order, batch.size in a transaction, and reports each transaction.
func (s *sink) Put(ctx context.Context, records []connect.SinkRecord) error {
	for batch := range slices.Chunk(records, batchSize.Get(s.c)) {
		if err := s.put(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

func (s *sink) put(ctx context.Context, records []connect.SinkRecord) error {
	rows, marks := make([]row, 0, len(records)), make([]connect.Mark, 0, len(records))
	for i := range records {
		r, err := s.mapper.row(&records[i])
		if err != nil {
			if len(rows) > 0 { // the earlier records first
				if err := s.write(ctx, rows, marks); err != nil {
					return err
				}
				rows, marks = rows[:0], marks[:0]
			}
			if err := s.t.Reject(records[i].Mark, err); err != nil {
				return err
			}
			continue
		}
		rows, marks = append(rows, r), append(marks, records[i].Mark)
	}
	return s.write(ctx, rows, marks)
}

// write retries a transaction until it commits, or splits it to find the records that the database refuses.
func (s *sink) write(ctx context.Context, rows []row, marks []connect.Mark) error {
	defer s.t.Retrying(nil)
	for failures := 0; len(rows) > 0; failures++ {
		err := s.transaction(ctx, rows)
		if err == nil {
			for _, m := range marks {
				s.t.Done(m)
			}
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if trimErrors.Get(s.c) {
			err = withoutValues(err)
		}
		kind := classify(err)
		switch {
		case kind == fatal:
			return err
		case kind == badRecord && len(rows) == 1:
			return s.t.Reject(marks[0], err)
		case kind == badRecord:
			half := len(rows) / 2
			if err := s.write(ctx, rows[:half], marks[:half]); err != nil {
				return err
			}
			return s.write(ctx, rows[half:], marks[half:])
		case failures >= retries.Get(s.c):
			return fmt.Errorf("tried %d times: %w", failures+1, err)
		}
		s.t.Retrying(err)
		s.t.Event("retrying a transaction", "error", err, "records", len(rows))
		_ = hangUp(s.conn) // tables may have changed, or another host may be the primary
		if err := retry.Sleep(ctx, backoff.Get(s.c)); err != nil {
			return err
		}
	}
	return nil
}

func (s *sink) transaction(ctx context.Context, rows []row) (err error) {
	if s.conn == nil || s.conn.IsClosed() {
		if s.conn, err = redial(ctx, &s.t.TaskContext, s.c, "millrace-jdbc-sink"); err != nil {
			if classify(err) == badRecord { // a wrong setting of the session has the class of wrong data, and so has a login trigger
				return errorf(fatal, "%w", err)
			}
			return err
		}
		clear(s.tables)
		clear(s.writers)
	}
	s.round++
	var batch pgx.Batch
	for i := range rows {
		table, err := s.prepare(ctx, &rows[i])
		if err != nil {
			return err
		}
		sql, args, err := s.statement(table, &rows[i])
		if err != nil {
			return err
		}
		if sql != "" {
			batch.Queue(sql, args...)
		}
	}
	return pgx.BeginFunc(ctx, s.conn, func(tx pgx.Tx) error { return tx.SendBatch(ctx, &batch).Close() })
}

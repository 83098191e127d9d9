package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/pgwire"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

const (
	// copies is the number of copies of a value that are in memory at once: in pgwire, in pgx, as a cell, and as a value or in its record.
	copies = 4
	// maxPrefix is the longest prefix of a logical message that is read.
	maxPrefix = 64 << 10

	notCaptured = "it is not captured"
)

// admit reserves the memory of a value in a large message. It returns why the value is left out, or "".
func admit(m *pgwire.Message, size int, reserve func(bytes int) error) (reason string) {
	err := reserve(copies * size)
	if errors.Is(err, connect.ErrTooLarge) {
		return fmt.Sprintf("the value has %s: %v", amount.Bytes(int64(size)), err)
	}
	m.Fail(err)
	return ""
}

// admit reserves the memory for the value of a column, like the function admit. t is nil if the table is not captured.
func (t *table) admit(m *pgwire.Message, column, size int, reserve func(bytes int) error) (reason string) {
	switch {
	case t == nil || column >= len(t.columns):
		return notCaptured
	case slices.Contains(t.key, column): // an index bounds its size, and a copy goes on from it
		return ""
	case !t.writer.Uses(column) && !t.writer.Compares(column):
		return notCaptured
	}
	return admit(m, size, reserve)
}

// admitRows reserves memory for each large row of a table's query, until stop is called. before is called ahead of each such row.
func (k *catalog) admitRows(t *table, reserve func(bytes int) error, before func() error) (stop func()) {
	k.wire.OnLarge = func(m *pgwire.Message) error {
		if m.Type == pgwire.DataRow {
			m.Fail(before())
			m.Row(func(column, size int) string { return t.admit(m, column, size, reserve) })
		}
		return nil
	}
	return func() { k.wire.OnLarge = nil }
}

// checkWhole returns the error of a row that lacks a value because it was too large.
func (t *table) checkWhole(row []envelope.Cell) error {
	for i, cell := range row {
		if reason, omitted := pgwire.Omitted(cell.Text); omitted && t.writer.Uses(i) {
			return capture.TooLarge("table %s, column %s: %s. Or leave the column out with column.exclude.list, "+
				"or skip the row with %s=warn", t.relation, t.columns[i].Name, reason, capture.OnFailure.Info().Name)
		}
	}
	return nil
}

// admitChange reads a large message of the log. The values that give no record are discarded in pieces.
//
//	XLogData   'w' │ start, end and time (24) │ the message of pgoutput
//	I, U, D    table (4) │ one or two rows, each: 'K', 'O' or 'N' │ columns (2) │ for each: 'n', 'u', or 't' │ length (4) │ text
//	M          flags (1) │ LSN (8) │ prefix, ended by 0 │ length (4) │ content
func (f *walReader) admitChange(m *pgwire.Message) error {
	if m.Type != pgwire.CopyData || m.Number(1) != pglogrepl.XLogDataByteID {
		return nil
	}
	m.Copy(24)
	f.lastReceived, f.unread = time.Now(), m.Left()
	f.wire.OnTimeout = func() error { return f.keepReading(m) }
	switch pglogrepl.MessageType(m.Number(1)) {
	case pglogrepl.MessageTypeInsert, pglogrepl.MessageTypeUpdate, pglogrepl.MessageTypeDelete:
		oid := m.Number(4)
		for m.Left() > 0 {
			m.Number(1)
			for column := range int(m.Number(2)) {
				if m.Number(1) == uint32(pglogrepl.TupleDataTypeText) {
					m.Value(func(size int) string { return f.admitValue(m, oid, column, size) })
				}
			}
		}
	case pglogrepl.MessageTypeMessage:
		m.Copy(9)
		f.admitMessage(m)
	default:
		return f.reserve(copies * m.Size)
	}
	return nil
}

func (f *walReader) admitValue(m *pgwire.Message, oid uint32, column, size int) (reason string) {
	if oid == f.stream.signalOID {
		return admit(m, size, f.reserve)
	}
	return f.stream.tables[oid].admit(m, column, size, f.reserve)
}

func (f *walReader) admitMessage(m *pgwire.Message) {
	prefix, whole := m.Text(maxPrefix)
	refusal := ""
	if !whole {
		refusal = "its prefix has more than " + amount.Bytes(maxPrefix)
	}
	captured := f.format.frame.CapturesMessage(prefix)
	m.Value(func(size int) string {
		if !captured || !whole {
			return notCaptured
		}
		refusal = admit(m, size, f.reserve)
		return refusal
	})
	if captured && refusal != "" {
		f.stream.unfit = capture.TooLarge("a message with the prefix %.100q: %s. Or leave it out with message.prefix.exclude.list", prefix, refusal)
	}
}

// keepReading answers the server during a long message, and notices a connection that has died in the middle of one.
func (f *walReader) keepReading(m *pgwire.Message) error {
	if m.Left() != f.unread {
		f.lastReceived, f.unread = time.Now(), m.Left()
		f.steps++
	} else if time.Since(f.lastReceived) > quietLimit {
		return connect.Retry(errors.New("the server has stopped in the middle of a message"))
	}
	f.lagMonitor.Update(f.streamProgress(0))
	_ = f.socket.SetReadDeadline(time.Now().Add(time.Second)) // a closed socket fails the read too
	return f.confirm()
}

// reserve waits for the memory of the next batch, and answers the server meanwhile.
func (f *walReader) reserve(bytes int) error {
	for {
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		err := f.Memory.Reserve(ctx, bytes)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || f.ctx.Err() != nil {
			return err
		}
		f.dropChunk() // its memory is not free before the log has moved on
		f.lastReceived = time.Now()
		f.waiting(0)
		if err := f.confirm(); err != nil {
			return err
		}
	}
}

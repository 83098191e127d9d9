package mysql

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
)

// preparedXA is an XA transaction whose rows are in the log, and whose commit or rollback is not yet.
type preparedXA struct {
	XID   string          `json:"xid"`
	At    binlog.Position `json:"at,omitzero"`     // zero: it was read from another server
	Empty bool            `json:"empty,omitempty"` // it changes no captured table
}

// prepare keeps the buffer of the open transaction. One that does not fit into memory is read again at its commit.
func (s *stream) prepare(xid string) {
	s.forgetPrepared(xid)
	if capture.Planted("xa-at-prepare") {
		s.Prepared = append(s.Prepared, preparedXA{XID: xid, Empty: true})
		return
	}
	s.Prepared = append(s.Prepared, preparedXA{xid, s.open.start, s.body.count == 0})
	bytes := s.body.bytes
	for _, b := range s.waiting {
		bytes += b.bytes
	}
	if !s.body.spilled && bytes <= s.limit {
		own := &transactionBuffer{undone: s.body.undone} // the stream's buffers may be much larger
		for i := range s.body.held {
			own.add(&s.body.held[i], s.limit)
		}
		s.waiting[xid] = own
	}
	s.body.reset(s.open.start)
}

func (s *stream) forgetPrepared(xid string) {
	s.Prepared = slices.DeleteFunc(s.Prepared, func(p preparedXA) bool { return p.XID == xid })
	delete(s.waiting, xid)
}

// commitPrepared writes the changes of an XA transaction as those of the open one, which is its XA COMMIT.
func (s *stream) commitPrepared(xid string) error {
	s.open.inherited = debeziumProgress{}
	b, err := s.bodyOf(xid)
	if err == nil {
		err = s.release(b)
	}
	if errors.Is(err, errPurged) {
		err = s.gap(s.open.start, fmt.Sprintf("the XA transaction %s commits, and the log with its rows is purged", xid))
	}
	if err == nil {
		const remembered = 10_000
		s.forgetPrepared(xid)
		s.committed = append(s.committed[max(0, len(s.committed)-remembered):], xid)
	}
	return err
}

func (s *stream) bodyOf(xid string) (b *transactionBuffer, err error) {
	if b := s.waiting[xid]; b != nil {
		return b, nil
	}
	var p preparedXA
	if i := slices.IndexFunc(s.Prepared, func(p preparedXA) bool { return p.XID == xid }); i >= 0 {
		p = s.Prepared[i]
	}
	b = &transactionBuffer{start: p.At}
	if p.Empty {
		return b, nil
	}
	if p.At.File == "" {
		if b.start, err = s.findPrepare(xid); err != nil {
			return nil, err
		}
	}
	return b, s.revisit(b.start, func(e *binlog.Event, st statement.Statement) error {
		if isChange(e, st) {
			b.add(e, s.limit)
		}
		return s.applySavepoint(b, e, st)
	})
}

// findPrepare returns the start of the last transaction before the open one that has prepared an XID. Applications reuse XIDs.
func (s *stream) findPrepare(xid string) (found binlog.Position, err error) {
	files, err := s.outside.files()
	if err != nil {
		return found, err
	}
	for _, file := range slices.Backward(files) {
		if startOf(file).Compare(s.open.start) > 0 {
			continue
		}
		if found, err = s.searchFile(startOf(file), xid); err != nil || found.File != "" {
			return found, err
		}
	}
	return found, errPurged
}

func (s *stream) searchFile(from binlog.Position, xid string) (found binlog.Position, err error) {
	var start binlog.Position
	for e, err := range s.outside.reread(from, false) {
		switch {
		case err != nil, e.At.File != from.File, e.At.Compare(s.open.start) >= 0:
			return found, err
		case e.Kind == binlog.Begin:
			start = e.At
		case e.Kind == binlog.Prepare && !e.OnePhase && e.XID == xid:
			found = start
		}
	}
	return found, connect.Retry(fmt.Errorf("the server has not sent all of %s", from.File))
}

package mysql

import (
	"github.com/millrace-io/millrace/internal/connect/capture"
	"github.com/millrace-io/millrace/internal/connect/capture/binlog"
)

type doubt = capture.Doubt[relation]

// doubt notes that some tables may have changed without rows in the log. The names that are of no table are left out.
func (s *stream) doubt(at binlog.Position, tables []relation) error {
	for _, r := range tables {
		if d, err := s.outside.definition(r, &definition{}); err != nil {
			return err
		} else if d != nil {
			s.AddDoubt(doubt{Table: r, Cause: capture.UnloggedChange, At: at.String()})
		}
	}
	return nil
}

// doubtStopped notes the tables of former jobs that have left Snapshot. The user may not know that a gap has asked for them.
func (s *state) doubtStopped(former []job) {
	kept := s.Snapshot
	for _, j := range former {
		if len(kept) > 0 && kept[0].Table == j.Table {
			kept = kept[1:]
		} else if !j.Narrowed() {
			s.AddDoubt(doubt{Table: j.Table, Cause: capture.StoppedCopy})
		}
	}
}

package mysql

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect/internal/capture/binlog"
)

// doubt says that the rows of a table may differ from its topic. A copy of the table that has begun after it ends it.
type doubt struct {
	Table relation   `json:"about"`
	Cause doubtCause `json:"cause,omitempty"`
	At    string     `json:"at,omitempty"` // of an unlogged change
	// Copying says that such a copy is under way. An earlier one continues, and the doubt outlasts it. If it began again instead, the
	// copy of a large table whose oldest partition is dropped each hour would never end.
	Copying bool `json:"copying,omitempty"`
}

// doubtCause is part of stored offsets.
type doubtCause string

const (
	stoppedCopy    doubtCause = "" // so the doubt fits into the offset in place of its job
	unloggedChange doubtCause = "unlogged"
	equalRows      doubtCause = "equal"
)

func (d doubt) finding() string {
	switch d.Cause {
	case stoppedCopy:
		return fmt.Sprintf("The copy of %s was stopped. If it was the first or followed a gap, the topic lacks rows. "+
			"Copy the table with millrace capture copy.", d.Table)
	case equalRows:
		return fmt.Sprintf("The topic of %s may lack rows that equal others, or share their message.key.columns, because those kept changing "+
			"during its copy. Give the table a key or wait until it is quiet, and copy it with millrace capture copy.", d.Table)
	}
	return fmt.Sprintf("The rows of %s may differ from its topic: at %s they may have changed in a way that the log does not show. "+
		"Copy the table with millrace capture copy; rows that were removed stay in the topic.", d.Table, d.At)
}

func (s *state) addDoubt(d doubt) {
	s.Doubts = slices.DeleteFunc(s.Doubts, func(old doubt) bool { return old.Table == d.Table })
	s.Doubts = append(s.Doubts, d)
}

// copyBegun notes that a copy of all rows of a table has written its first chunk.
func (s *state) copyBegun(r relation) {
	for i := range s.Doubts {
		if s.Doubts[i].Table == r {
			s.Doubts[i].Copying = true
		}
	}
}

// copyEnded notes that such a copy has written its last chunk.
func (s *state) copyEnded(r relation) {
	s.Doubts = slices.DeleteFunc(s.Doubts, func(d doubt) bool { return d.Table == r && d.Copying })
}

// doubt notes that some tables may have changed without rows in the log. The names that are of no table are left out.
func (s *stream) doubt(at binlog.Position, tables []relation) error {
	for _, r := range tables {
		if d, err := s.outside.definition(r, &definition{}); err != nil {
			return err
		} else if d != nil {
			s.addDoubt(doubt{Table: r, Cause: unloggedChange, At: at.String()})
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
			s.addDoubt(doubt{Table: j.Table, Cause: stoppedCopy})
		}
	}
}

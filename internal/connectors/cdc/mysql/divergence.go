package mysql

import (
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

type divergence = capture.Divergence[relation]

// markUnlogged adds a divergence for tables that may have changed without row events in the binlog. It ignores names that match no table.
func (s *stream) markUnlogged(at binlog.Position, tables []relation, kinds completeness.Kinds) error {
	for _, r := range tables {
		if d, err := s.outside.definition(r, &definition{}); err != nil {
			return err
		} else if d != nil {
			s.AddBreak(divergence{Table: r, Cause: capture.UnloggedChange, At: at.String()}, capture.Break{Kinds: kinds})
		}
	}
	return nil
}

// markStoppedSnapshots notes the tables of former jobs that have left Snapshot. The user may not know that a gap has asked for them.
func (s *state) markStoppedSnapshots(former []job) {
	kept := s.Snapshot
	for _, j := range former {
		if len(kept) > 0 && kept[0].Table == j.Table {
			kept = kept[1:]
		} else if !j.Narrowed() {
			s.AddDivergence(divergence{Table: j.Table, Cause: capture.StoppedCopy})
		}
	}
}

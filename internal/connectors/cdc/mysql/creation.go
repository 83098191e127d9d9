package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// creations finds tables that were created again with sql_log_bin=0, which is how mysqldump restores a server with GTIDs. Such a table
// has a new creation time, and no DDL in the binlog. MariaDB is not checked: its dumps are logged, and it reports the time of a file.
type creations struct {
	Server  string          `json:"server"`            // each server has its own times, and an upgrade may change them
	Checked int64           `json:"checked"`           // the creation times up to this second of the server's clock are explained
	Defined capture.NameSet `json:"defined,omitempty"` // the tables with DDL in the binlog since then
}

// watchCreations starts the check on a server that it does not know yet.
func (s *stream) watchCreations(now int64) {
	if id := fmt.Sprint(s.server.uuid, "/", s.server.version); s.Creations.Server != id {
		s.Creations = creations{Server: id, Checked: now}
	}
}

// noteDefinitions records the captured tables that a DDL statement names, because the statement explains their new creation times.
func (s *stream) noteDefinitions(st *statement.Statement) {
	if s.Creations.Server == "" || st.Kind == statement.Write {
		return
	}
	for _, name := range slices.Concat(st.Tables, st.Optimized) {
		if r := relationOf(name); s.captures(r) {
			s.Creations.Defined = s.Creations.Defined.With(r.hash().short())
			s.recentlyDefined = s.recentlyDefined.With(r.hash().short())
		}
	}
}

// checkCreations adds a divergence for each table whose new creation time has no DDL in the binlog. The stream must have reached the
// listing's mark.
func (s *stream) checkCreations(l listing) {
	former := s.Creations
	if former.Server == "" {
		return
	}
	next := creations{Server: former.Server, Checked: max(former.Checked, l.second-1), Defined: s.recentlyDefined}
	for _, t := range l.tables {
		switch {
		case t.created <= former.Checked:
		case former.Defined.Has(t.hash().short()) || !l.accounted.has(t.relation): // a table that joins gets a snapshot
			if t.created > next.Checked {
				next.Defined = next.Defined.With(t.hash().short())
			}
		default:
			s.diverged(t.relation, capture.UnloggedChange)
		}
	}
	if slices.ContainsFunc(l.tables, func(t listedTable) bool { return t.created > former.Checked }) || len(former.Defined) > 0 {
		s.Creations = next // otherwise an idle connector would store an offset for each listing
	}
}

// clock returns the server's time in seconds.
func clock(ctx context.Context, k *mywire.Conn) (int64, error) {
	row, err := k.One(ctx, "SELECT UNIX_TIMESTAMP()")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(row[0], 10, 64)
}

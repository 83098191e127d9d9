package postgres

import (
	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

func hasOwnKeys(c connect.Config) bool {
	keys, _ := c.Lookup("message.key.columns")
	return keys != ""
}

// outsideQuery lists, by table, the columns that the log lacks in an old row.
const outsideQuery = `
SELECT c.oid, array_agg(attname::text)
FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
  JOIN pg_index i ON indrelid = c.oid AND CASE c.relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
WHERE c.relkind = 'r' AND attnum > 0 AND NOT attisdropped AND attgenerated = '' AND attnum <> ALL((indkey::int2[])[:indnkeyatts - 1])
GROUP BY c.oid`

// miskeyed names the tables for which message.key.columns chooses a column outside the replica identity.
func (k *catalog) miskeyed(s serverInfo) (all capture.Findings, err error) {
	if !hasOwnKeys(k.c) {
		return nil, nil
	}
	frame, err := quietFrame(k.c)
	if err != nil {
		return nil, err
	}
	var oid uint32
	var names []string
	streamedAs, found := s.tables.streamedAs(), map[uint32]bool{}
	rows, _ := k.db.Query(k.ctx, outsideQuery) // the rows have the error
	_, err = pgx.ForEachRow(rows, []any{&oid, &names}, func() error {
		t := streamedAs[oid]
		if t == nil {
			return nil
		}
		outside := envelope.Table{Schema: t.schema, Name: t.name}
		for _, name := range names {
			outside.Columns = append(outside.Columns, envelope.Column{Name: name})
		}
		key, err := frame.KeyOf(outside)
		found[oid] = len(key) > 0
		return err
	})
	wrong := s.tables.where(func(t *listedTable) bool { return found[t.oid] })
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(wrong) > 0, "Deletions from %s have null in their key, so a sink keeps the rows: message.key.columns names "+
		"a column outside the replica identity. %s", wrong, s.fullAdvice(wrong))
	return all, err
}

// streamedAs returns, by the OID of a table or a partition, the streamed table under whose name its changes come.
func (l listing) streamedAs() map[uint32]*listedTable {
	all := l.streamed().byOID()
	for _, t := range l {
		for _, oid := range t.ancestors {
			if all[oid] != nil {
				all[t.oid] = all[oid]
			}
		}
	}
	return all
}

// deferrable returns the tables whose records have a deferrable primary key as their key.
func (l listing) deferrable() listing {
	return l.where(func(t *listedTable) bool { return len(t.primary) > 0 && !t.keyed && !t.ownKey })
}

const deferrableKeys = "%s: a DEFERRABLE primary key lets two rows have one key for a moment, as in UPDATE … SET id = id + 1, and consumers " +
	"then lose rows. Create the key again as NOT DEFERRABLE, name columns that are unique at all times in message.key.columns, " +
	"or leave the table out"

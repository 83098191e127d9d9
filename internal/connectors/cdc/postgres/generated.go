package postgres

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// unpublishedQuery lists the generated columns that the log lacks.
const unpublishedQuery = `
SELECT attrelid, attname FROM pg_attribute
WHERE attgenerated <> '' AND NOT attisdropped AND NOT (attgenerated = 's' AND EXISTS (
  SELECT FROM pg_publication u LEFT JOIN pg_publication_rel m ON prpubid = u.oid AND prrelid = attrelid
  WHERE pubname = $1 AND (to_jsonb(u)->>'pubgencols' = 's' OR to_jsonb(m)->'prattrs' @> to_jsonb(attnum))))
ORDER BY attrelid, attnum`

// unpublished names the captured columns among the results of unpublishedQuery. They raise no finding, because a sink may compute them.
// `millrace capture add` prints the sentence, and recognizes it by its first words.
func (k *catalog) unpublished(s serverInfo) (sentences []string, _ error) {
	frame, err := quietFrame(k.c)
	if err != nil {
		return nil, err
	}
	var oid uint32
	var column string
	var names []string
	streamed := s.tables.streamed().byOID()
	rows, _ := k.db.Query(k.ctx, unpublishedQuery, publicationName.Get(k.c)) // the rows have the error
	_, err = pgx.ForEachRow(rows, []any{&oid, &column}, func() error {
		if t := streamed[oid]; t != nil && frame.CapturesColumn(t.schema, t.name, column) {
			names = append(names, t.String()+"."+column)
		}
		return nil
	})
	if names == nil {
		return nil, err
	}
	return []string{fmt.Sprintf("Records lack the generated columns %.2000s, because PostgreSQL does not publish them. "+
		"Compute them in the sink.", strings.Join(names, ", "))}, err
}

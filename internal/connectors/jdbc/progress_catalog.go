package jdbc

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// link is a foreign key.
type link struct {
	child, parent string // as in target.id
	secondKey     bool   // of either table
}

// needsProgress reports whether a table has a second unique key, or foreign keys connect it to such a table. Connected tables must skip
// together: a deletion that is written again would cascade to rows whose records are skipped, and a row that is written again may refer to
// one that is gone. The catalog decides, because another task may write the other table, or write it later.
func (s *sink) needsProgress(ctx context.Context, t *target) (bool, error) {
	p := &s.progress
	if t.secondKey || p.refused {
		return t.secondKey, nil
	}
	if time.Since(p.linkedRead) > cascadesKept {
		links, err := s.db.links(ctx)
		if err != nil {
			return false, err
		}
		p.linked, p.linkedRead = map[string]bool{}, time.Now()
		for before := -1; len(p.linked) > before; {
			before = len(p.linked)
			for _, l := range links {
				if l.secondKey || p.linked[l.child] || p.linked[l.parent] {
					p.linked[l.child], p.linked[l.parent] = true, true
				}
			}
		}
	}
	return p.linked[t.id], nil
}

const linksQuery = `
WITH keyed AS (SELECT indrelid FROM pg_index WHERE indisunique OR indisexclusion GROUP BY 1 HAVING count(*) > 1)
SELECT conrelid::text, confrelid::text, conrelid IN (TABLE keyed) OR confrelid IN (TABLE keyed) FROM pg_constraint WHERE contype = 'f'`

func (s *postgresWriter) links(ctx context.Context) (all []link, _ error) {
	rows, err := s.conn.Query(ctx, linksQuery)
	if err != nil {
		return nil, err
	}
	var l link
	_, err = pgx.ForEachRow(rows, []any{&l.child, &l.parent, &l.secondKey}, func() error { all = append(all, l); return nil })
	return all, err
}

func (s *mysqlWriter) links(ctx context.Context) (all []link, _ error) {
	keys, err := s.conn.All(ctx, `SELECT DISTINCT table_schema, table_name, referenced_table_schema, referenced_table_name
		FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL`)
	if len(keys) == 0 || err != nil {
		return nil, err
	}
	tables, err := s.conn.All(ctx, `SELECT table_schema, table_name FROM information_schema.statistics WHERE non_unique = 0
		GROUP BY 1, 2 HAVING COUNT(DISTINCT index_name) > 1`)
	keyed := map[string]bool{}
	for _, r := range tables {
		keyed[s.idOf(r[0], r[1])] = true
	}
	for _, r := range keys {
		child, parent := s.idOf(r[0], r[1]), s.idOf(r[2], r[3])
		all = append(all, link{child, parent, keyed[child] || keyed[parent]})
	}
	return all, err
}

// checkUnpublished protects the subscribers of logical replication, which stop at the first change of a table that they lack.
func (s *postgresWriter) checkUnpublished(ctx context.Context) error {
	var ofSchemas bool // from PostgreSQL 15 on
	if err := s.conn.QueryRow(ctx, "SELECT to_regclass('pg_catalog.pg_publication_namespace') IS NOT NULL").Scan(&ofSchemas); err != nil {
		return err
	}
	query := "SELECT coalesce(min(pubname::text), '') FROM pg_publication WHERE puballtables"
	if ofSchemas {
		query += " OR oid IN (SELECT pnpubid FROM pg_publication_namespace JOIN pg_namespace n ON n.oid = pnnspid WHERE nspname = current_schema())"
	}
	var name string
	if err := s.conn.QueryRow(ctx, query).Scan(&name); err != nil || name == "" {
		return err
	}
	return errorf(fatal, "the publication %s would cover the new table, and its subscribers would stop unless they have it", name)
}

// checkUnpublished has nothing to check, because a replica also runs CREATE TABLE.
func (s *mysqlWriter) checkUnpublished(context.Context) error { return nil }

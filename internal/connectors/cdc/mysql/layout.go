package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mytypes"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// This file protects columns whose rename is not in the binlog: a copy was created with the new name, or sql_log_bin was 0.

func (f *format) isString(table relation, a mytypes.Attribute) bool {
	c, err := f.types.Column(table.String(), a, false)
	return err == nil && c.Schema != nil && c.Schema.Type() == connect.TypeString
}

func (f *format) layoutOf(d *definition) capture.Layout {
	l := capture.Layout{Table: d.String()}
	for _, a := range d.columns {
		l.Add(a.Name, f.protects(d.relation, a.Name, f.isString(d.relation, a)))
	}
	return l
}

// noteLayout records the columns of the table definition that the next records will use. If a protected column is missing, each new column
// inherits its protection.
func (f *format) noteLayout(d *definition) {
	if !f.frame.HasProtections() {
		return
	}
	p := f.protected
	former, now := p.Layouts.Of(d.String()), f.layoutOf(d)
	for _, column := range former.MissingIn(now) {
		name := now.Table + "." + column
		if slices.ContainsFunc(now.Protected, func(c string) bool { return slices.Contains(p.Renames.former(d.relation, c), name) }) {
			continue // the binlog has its rename
		}
		for _, a := range d.columns {
			known := a.Name == "" || former.Has(a.Name) || slices.Contains(now.Protected, a.Name)
			if !known && f.protects(d.relation, column, f.isString(d.relation, a)) {
				p.Renames = p.Renames.with(rename{From: name, To: now.Table + "." + a.Name})
			}
		}
	}
	p.Layouts = p.Layouts.With(f.layoutOf(d))
}

// alterLayout updates the stored layout when ALTER TABLE drops or renames a column, so that the column does not count as missing.
func (f *format) alterLayout(table relation, c statement.Column) {
	l := f.protected.Layouts.Of(table.String())
	at := slices.IndexFunc(l.Protected, func(name string) bool { return strings.EqualFold(name, c.From) })
	if at < 0 {
		return
	}
	l.Protected = slices.Concat(l.Protected[:at], l.Protected[at+1:])
	if c.To != "" {
		l.Add(c.To, true)
	}
	f.protected.Layouts = f.protected.Layouts.With(l)
}

// loadProtections reads the columns of the captured tables, because DDL may precede the first record of a table. The catalog may be
// newer than the position, so a stored layout only gains the columns that a new setting protects.
func (s *session) loadProtections(tables []relation) error {
	s.format.forgetUnprotected()
	if !s.format.frame.HasProtections() {
		return nil
	}
	all, err := runQuery(s.ctx, s.link, queryTimeout.Get(s.Config), func(ctx context.Context, k *mywire.Conn) (map[relation]*definition, error) {
		return outlines(ctx, k, tables)
	})
	if err != nil {
		return err
	}
	var seen []capture.Layout
	for _, r := range tables {
		l, now := s.stream.Layouts.Of(r.String()), s.format.layoutOf(all[r])
		if l.Table == "" {
			l = now
		}
		for _, column := range now.Protected {
			if l.Has(column) && !slices.Contains(l.Protected, column) {
				l.Protected = append(slices.Clip(l.Protected), column)
			}
		}
		seen = append(seen, l)
	}
	s.stream.Layouts = s.stream.Layouts.With(seen...)
	return nil
}

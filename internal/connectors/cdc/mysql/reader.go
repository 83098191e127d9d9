package mysql

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// tableReader implements capture.TableReader.
type tableReader struct {
	ctx       context.Context
	link      *link
	format    *format
	tables    map[string]relation
	described *table // the last one
}

// NewTableReader connects to the server that a task would choose. The reader ends with ctx.
func NewTableReader(ctx context.Context, c connect.Config, stored capture.Offsets) (capture.TableReader, error) {
	f, err := newFormat(c, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	if _, err := capture.LoadLineage(ctx, c, f.frame, factSystem); err != nil {
		return nil, err
	}
	if offset := stored.Of(c); offset != nil {
		at, err := parsePosition(offset)
		if err != nil {
			return nil, err
		}
		f.protected = &at.protections
	}
	chosen, err := (&task{Task: &capture.Task{Config: c}}).choose(ctx, nil)
	if err != nil {
		return nil, err
	}
	r := &tableReader{ctx: ctx, link: chosen.link, format: f, tables: map[string]relation{}}
	r.link.close() // only a new connection has the limit
	r.link.reserve = capture.CheckSize
	all, err := runQuery(ctx, r.link, responseTimeout, selection(f.captures).names)
	if err != nil {
		r.Close()
		return nil, err
	}
	for _, t := range all {
		r.tables[t.String()] = t.relation
	}
	return r, nil
}

func (r *tableReader) Close() { r.link.close() }

func (r *tableReader) Tables() []string { return slices.Sorted(maps.Keys(r.tables)) }

func (r *tableReader) table(name string) (*table, error) {
	if r.described != nil && r.described.relation == r.tables[name] {
		return r.described, nil
	}
	d, err := r.link.describe(r.ctx, r.tables[name], responseTimeout)
	if d == nil {
		return nil, cmp.Or(err, errChanged)
	}
	r.described, err = r.format.table(d)
	return r.described, err
}

func (r *tableReader) Sample(name string) (connect.Record, error) {
	t, err := r.table(name)
	if err != nil {
		return connect.Record{}, err
	}
	row, err := r.row(t, nil, make([]envelope.Cell, len(t.columns)))
	return row.Record, err
}

// row counts a zero date outside the key as rounded, not as lost: a sink that has its documented substitute is correct.
func (r *tableReader) row(t *table, key rowdiff.Key, cells []envelope.Cell) (capture.Row, error) {
	row, err := capture.NewRow(t.writer, key, cells[:len(t.columns)], r.format.source(t.relation, "true", sourceInfo{time: time.Now()}))
	var lost []string
	for _, name := range row.Lost {
		if at := t.index(name); t.writer.InKey(at) || !t.columns[at].IsZeroDate(cells[at].Text) {
			lost = append(lost, name)
		}
	}
	row.Lost = lost
	return row, err
}

func (r *tableReader) Read(name string, keys []rowdiff.Key, after rowdiff.Key, limit int) (p capture.Page, err error) {
	t, err := r.table(name)
	if err != nil {
		return p, err
	}
	if !t.chunked() || !t.writer.HasKey(t.key) {
		return p, capture.ErrNoKey
	}
	read, err := runQuery(r.ctx, r.link, 2*responseTimeout, func(ctx context.Context, k *mywire.Conn) (rowBatch, error) {
		return readChunk(ctx, k, t, job{After: after, Filter: t.among(keys)}, capture.ChunkSizer{Rows: limit, Timeout: responseTimeout})
	})
	p.After = read.after
	for _, cells := range read.rows {
		key := make(rowdiff.Key, len(t.key))
		for i, at := range t.key {
			key[i] = t.columns[at].KeyText(cells[at].Text)
		}
		row, err := r.row(t, key, cells)
		if err != nil {
			return p, err
		}
		p.Rows = append(p.Rows, row)
	}
	return p, err
}

func (r *tableReader) Keys(name string, after rowdiff.Key, limit int) (keys []rowdiff.Key, _ error) {
	page, err := r.Read(name, nil, after, limit)
	for _, row := range page.Rows {
		keys = append(keys, row.Key)
	}
	return keys, err
}

// among returns the condition for some keys. It is "" without keys.
func (t *table) among(keys []rowdiff.Key) string {
	alternatives := make([]string, len(keys))
	for i, key := range keys {
		terms := make([]string, len(t.key))
		for j, at := range t.key {
			terms[j] = mywire.Quote(t.columns[at].Name) + " = " + t.columns[at].KeyLiteral(key[j])
		}
		alternatives[i] = strings.Join(terms, " AND ")
	}
	return strings.Join(alternatives, " OR ")
}

func (r *tableReader) LogEnd() (string, error) {
	end, err := r.link.logEnd(r.ctx)
	return fmt.Sprint(distance(end)), err
}

func (r *tableReader) Covers(offset connect.Fields, position, name string) (bool, error) {
	p, errOffset := parsePosition(offset)
	end, errEnd := strconv.ParseUint(position, 10, 64)
	return p.Log.isOf(r.link.server) && distance(p.at) >= end && !p.Plans(r.tables[name]), cmp.Or(errOffset, errEnd)
}

// Omitted finds no uncaptured column: the binlog has generated columns too.
func (r *tableReader) Omitted(name string) (uncaptured, withheld []string, _ error) {
	t, err := r.table(name)
	if err != nil {
		return nil, nil, err
	}
	return nil, t.writer.Withheld(), nil
}

func (r *tableReader) Restrictions(offset connect.Fields, name string) (capture.Restrictions, error) {
	p, err := parsePosition(offset)
	return p.RestrictionsOf(r.tables[name]), err
}

func (r *tableReader) Frame() *envelope.Frame { return r.format.frame }

package verify

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// keysPerLookup limits the keys in one query condition, because the source database evaluates the condition for each row that it finds.
const keysPerLookup = 250

// compare looks up the rows of a page in the sink. It returns their records as the sink would get them.
func (s *session) compare(page capture.Page, keysOnly bool) ([]connect.Record, []jdbc.Match, error) {
	records := make([]connect.Record, len(page.Rows))
	for i, row := range page.Rows {
		records[i] = row.Record
		if err := cmp.Or(transform(s.SourceChain, &records[i]), transform(s.SinkChain, &records[i])); err != nil {
			return nil, nil, err
		}
	}
	matches, err := s.auditor.Compare(s.ctx, records, keysOnly)
	return records, matches, err
}

func differenceOf(row capture.Row, m jdbc.Match) (d rowdiff.Difference, differs bool) {
	if m.Key != nil && m.Columns == nil && row.Lost == nil {
		return d, false
	}
	d = rowdiff.Difference{Kind: rowdiff.Different, Key: row.Key, Columns: m.Columns, State: fmt.Sprint(row.Hash, "/", m.Hash)}
	if m.Key == nil {
		d.Kind = rowdiff.Missing
	} else if m.Columns == nil {
		d.Kind, d.Columns = rowdiff.Lossy, row.Lost
	} else if !repairable(row, m) {
		d.Kind = rowdiff.Lossy
	}
	return d, true
}

// repairable reports whether a row can be written without storing a substitute, and without replacing a value of the sink by a rounded one.
func repairable(row capture.Row, m jdbc.Match) bool {
	if m.Key == nil {
		return row.Lost == nil
	}
	return row.Exact == nil || !slices.ContainsFunc(m.Columns, func(column string) bool { return !slices.Contains(row.Exact, column) })
}

func (s *session) scanSource() (out rowdiff.Response, _ error) {
	page, err := s.reader.Read(s.Table, nil, s.After, s.Rows)
	if err != nil {
		return out, err
	}
	out.Rows, out.After = len(page.Rows), page.After
	_, matches, err := s.compare(page, false)
	for i, m := range matches {
		if m.Key != nil {
			out.Matched = append(out.Matched, m.Key)
		}
		if d, differs := differenceOf(page.Rows[i], m); differs {
			out.Differences = append(out.Differences, d)
		}
	}
	return out, err
}

func (s *session) scanSink() (out rowdiff.Response, _ error) {
	keys, err := s.auditor.Keys(s.ctx, s.Where, s.After, s.Rows)
	if err != nil {
		return out, err
	}
	out.Rows, out.Filtered = len(keys), len(s.Where) > 0
	if len(keys) == s.Rows {
		out.After = keys[len(keys)-1]
	}
	out.Differences, err = s.extraAmong(s.withoutListed(keys))
	return out, err
}

// withoutListed drops the keys of the sink's page that the source's page from the same key has too. If both databases sort and spell
// keys alike, that leaves few for lookups, which cost far more.
func (s *session) withoutListed(keys []rowdiff.Key) []rowdiff.Key {
	page, err := s.reader.Keys(s.Table, s.After, s.Rows)
	if err != nil { // the source may be unable to read s.After; the lookups report any error that matters
		return keys
	}
	for len(keys) > 0 && len(page) > 0 && slices.Equal(keys[0], page[0]) {
		keys, page = keys[1:], page[1:]
	}
	listed := make(map[string]bool, len(page))
	for _, key := range page {
		listed[key.String()] = true
	}
	return slices.DeleteFunc(keys, func(key rowdiff.Key) bool { return listed[key.String()] })
}

// lookUp reads the source's rows with some keys.
func (s *session) lookUp(keys []rowdiff.Key, take func(capture.Page) error) (err error) {
	for some := range slices.Chunk(keys, keysPerLookup) {
		var page capture.Page
		for more := true; more; more = page.After != nil {
			if page, err = s.reader.Read(s.Table, some, page.After, keysPerLookup+1); err != nil {
				return err
			}
			if err := take(page); err != nil {
				return err
			}
		}
	}
	return nil
}

// extraAmong returns the rows with some keys that the sink has, and to which no row of the source maps.
func (s *session) extraAmong(keys []rowdiff.Key) (extra []rowdiff.Difference, _ error) {
	requested, present := map[string]bool{}, map[string]bool{}
	for _, key := range keys {
		requested[key.String()] = true
	}
	err := s.lookUp(keys, func(page capture.Page) error {
		var spelledOtherwise capture.Page
		for _, row := range page.Rows {
			if id := row.Key.String(); requested[id] {
				present[id] = true
			} else {
				spelledOtherwise.Rows = append(spelledOtherwise.Rows, row)
			}
		}
		_, matches, err := s.compare(spelledOtherwise, true)
		for _, m := range matches {
			present[m.Key.String()] = true
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	matches, err := s.auditor.Find(s.ctx, slices.DeleteFunc(slices.Clone(keys), func(k rowdiff.Key) bool { return present[k.String()] }))
	for _, m := range matches {
		if m.Key != nil && !present[m.Key.String()] {
			extra = append(extra, rowdiff.Difference{Kind: rowdiff.Extra, Key: m.Key, State: m.Hash})
		}
	}
	return extra, err
}

// check compares the suspects. A repair also corrects those that have not changed since the client confirmed them.
func (s *session) check(r route) (out rowdiff.Response, err error) {
	var ofSink, ofSource []rowdiff.Key
	deletes := s.keepsDeleted(r) == ""
	states := map[string]string{}
	for _, d := range s.Suspects {
		states[d.ID()] = d.State
		if d.Kind != rowdiff.Extra {
			ofSource = append(ofSource, d.Key)
		} else if deletes {
			ofSink = append(ofSink, d.Key)
		}
	}
	due := func(d rowdiff.Difference) bool { return s.Step == rowdiff.Repair && states[d.ID()] == d.State }
	if out.Differences, err = s.extraAmong(ofSink); err != nil {
		return out, err
	}
	var deleted []rowdiff.Key
	for _, d := range out.Differences {
		if due(d) {
			deleted = append(deleted, d.Key)
		}
	}
	if err := s.auditor.Write(s.ctx, deleted, nil); err != nil {
		return out, err
	}
	err = s.lookUp(ofSource, func(page capture.Page) error {
		records, matches, err := s.compare(page, false)
		if err != nil {
			return err
		}
		var written []connect.Record
		for i, m := range matches {
			if d, differs := differenceOf(page.Rows[i], m); differs {
				out.Differences = append(out.Differences, d)
				if due(d) && d.Kind != rowdiff.Lossy && repairable(page.Rows[i], m) {
					written = append(written, records[i])
				}
			}
		}
		return s.auditor.Write(s.ctx, nil, written)
	})
	return out, err
}

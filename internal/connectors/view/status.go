package view

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// These prefixes begin the messages in which a task reports its last refresh.
const (
	refused = "The last refresh wrote nothing: "
	counted = "The view has "
	noted   = "The last refresh noted: "
)

// sentence is what a task says about a refresh that it has completed itself.
func (r *Refresh) sentence() string {
	return fmt.Sprintf(counted+"%s, as of %s.", amount.Of(r.Rows, "row"), r.At.UTC().Format(time.RFC3339))
}

// MayQuoteRecords reports whether a sentence of a worker is about a view's refresh, and so may have values of the view's sources.
func MayQuoteRecords(sentence string) bool {
	return strings.HasPrefix(sentence, refused) || strings.HasPrefix(sentence, noted)
}

// Status is a view and its last refresh.
type Status struct {
	Name    string   `json:"view"`
	Query   string   `json:"query"`
	Key     []string `json:"key"`
	Columns []Column `json:"columns"`
	Format  string   `json:"format"`
	EveryMs int64    `json:"everyMs"`
	Sources []string `json:"sources"`
	// Choice is that of the last refresh, and empty before the first.
	Choice
	// Bad has the records that block the view, and that `millrace connect skip` passes.
	Bad []connectors.Position `json:"badRecords,omitempty"`
	// State is that of the connector or of its task in lower case, or "blocked" if it runs and the last refresh has written nothing.
	State    string   `json:"state"`
	Refresh  *Refresh `json:"refresh"`      // nil before the first
	Behind   *int64   `json:"offsetsAdded"` // to the sources since that refresh; nil if it is unknown
	Problems []string `json:"problems"`
	Notes    []string `json:"notes"`
	// Current reports that the running task has completed Refresh. Otherwise Refresh may be that of an earlier query.
	Current bool `json:"-"`
	// Refreshed reports that the running task has completed a refresh. Unlike Current, it stays true while the next one is being stored.
	Refreshed bool `json:"-"`
}

// Get decodes the response of a worker to a GET request.
type Get func(ctx context.Context, path string, into any) error

// LastRefresh returns the stored offset of a view, or nil if it has none. It merges those of shards.
func LastRefresh(ctx context.Context, get Get, name string) (*Refresh, error) {
	offsets, err := storedOffsets(ctx, get, name)
	return mergedRefresh(offsets), err
}

func mergedRefresh(offsets []connect.Fields) (all *Refresh) {
	for _, fields := range offsets { // an earlier connector of this name may have left others
		if one := refreshOf(fields); all == nil {
			all = one
		} else if one != nil {
			all.add(one)
		}
	}
	return all
}

func storedOffsets(ctx context.Context, get Get, name string) (all []connect.Fields, _ error) {
	var response struct {
		Offsets []struct{ Offset json.RawMessage }
	}
	if err := get(ctx, "/connectors/"+url.PathEscape(name)+"/offsets", &response); err != nil {
		return nil, err
	}
	for _, one := range response.Offsets {
		if fields, err := connect.ParseFields(one.Offset); err == nil {
			all = append(all, fields)
		}
	}
	return all, nil
}

// Status asks the view's worker. It leaves Behind unknown.
func (v *View) Status(ctx context.Context, get Get) (s Status, err error) {
	s = Status{Name: v.Name, Query: v.Query, Key: v.Key, Columns: v.Columns, Format: v.Format, EveryMs: v.Every.Milliseconds(),
		Sources: append([]string{}, v.Topics...), Problems: []string{}, Notes: []string{}}
	offsets, err := storedOffsets(ctx, get, v.Name)
	if err != nil {
		return s, err
	}
	following := 0 // shards that have caught up with the present query
	for _, fields := range offsets {
		s.Bad = append(s.Bad, positionsIn(fields, badField)...)
		if r := refreshOf(fields); r != nil && r.Positions != nil && !r.isCatchingUp && r.inference != nil && r.inference.Query == v.queryHash() {
			following++
		}
	}
	if s.Refresh = mergedRefresh(offsets); s.Refresh != nil {
		s.Choice = s.Refresh.Choice
	}
	path := "/connectors/" + url.PathEscape(v.Name)
	var explained struct{ Findings, Progress []string }
	if err := get(ctx, path+"/explain", &explained); err != nil {
		return s, err
	}
	s.Problems = append(s.Problems, explained.Findings...)
	for _, sentence := range explained.Progress {
		s.Current = s.Current || s.Refresh != nil && v.shardCount() == 1 && sentence == s.Refresh.sentence()
		s.Refreshed = s.Refreshed || s.Refresh != nil && strings.HasPrefix(sentence, counted)
		if strings.HasPrefix(sentence, noted) {
			s.Notes = append(s.Notes, sentence)
		}
	}
	s.Current = s.Current || s.Refreshed && following >= v.shardCount()
	var units struct {
		Connector struct{ State string }
		Tasks     []struct{ State string }
	}
	if err := get(ctx, path+"/status", &units); err != nil {
		return s, err
	}
	if s.State = strings.ToLower(units.Connector.State); s.State == "running" {
		s.State = "starting"
		for i, task := range units.Tasks {
			if i == 0 || s.State == "running" || task.State == "FAILED" {
				s.State = strings.ToLower(task.State)
			}
		}
	}
	if s.State == "running" && slices.ContainsFunc(s.Problems, MayQuoteRecords) {
		s.State = "blocked"
	}
	return s, nil
}

// Added returns how many offsets the sources have got since a refresh, which may be nil. It returns nil if that has no meaning.
func (r *Refresh) Added(ctx context.Context, client *kgo.Client) (*int64, error) {
	if r == nil {
		return nil, nil
	}
	now, err := Extents(ctx, client, slices.Collect(maps.Keys(r.Sources))...)
	if err != nil || r.Replaced(now) != "" {
		return nil, err
	}
	var added int64
	for topic, then := range r.Sources {
		added += max(0, now[topic].End-then.End)
	}
	return &added, nil
}

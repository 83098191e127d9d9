// Package sqlupgrade says how the views and the Sql transforms that release 0.10.0 has stored behave in this release.
package sqlupgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Effect is what the upgrade does to a view or a transform.
type Effect uint8

// The effects.
const (
	Refused   Effect = iota + 1 // the view blocks, or the transform does not start
	Changes                     // the view's present rows change
	MayChange                   // an expression has another result for some values
	Unknown                     // the check could not run
)

// Result is an effect and its cause, in sentences. They may quote a record that the client can read.
type Result struct {
	Effect Effect
	Text   string
}

// Check takes the stored configuration of any connector, and returns nothing unless it is a view or has a Sql transform that the upgrade
// affects. It runs the query of a view once, with the client and the schemas of cfg, and writes nothing. get asks the view's worker.
func Check(ctx context.Context, cfg query.Config, get view.Get, props map[string]string) (results []Result) {
	if view.IsStored(props) { // release 0.10.0 has none
		return nil
	}
	if view.Is(props) {
		return checkView(ctx, cfg, get, props)
	}
	for _, name := range config.ParseList(props["transforms"]) {
		prefix := "transforms." + name + "."
		if class := strings.TrimSpace(props[prefix+"type"]); class == "Sql" || class == "io.millrace.connect.transforms.Sql" {
			results = append(results, checkTransform(name, props[prefix+"select"], props[prefix+"where"])...)
		}
	}
	return results
}

func checkView(ctx context.Context, cfg query.Config, get view.Get, props map[string]string) (results []Result) {
	v, err := view.Parse(props)
	if err != nil {
		return []Result{{Refused, fmt.Sprintf("The view will not start: %v.", err)}}
	}
	if results, err = compareRows(ctx, cfg, get, v); view.IsOfQuery(err) {
		return []Result{{Refused, fmt.Sprintf("The view will block: %s.", strings.TrimSuffix(err.Error(), "."))}}
	} else if err != nil {
		results = []Result{{Unknown, fmt.Sprintf("The view's rows were not compared: %s.", strings.TrimSuffix(err.Error(), "."))}}
	}
	cfg.Strict = true
	q, err := query.Prepare(ctx, cfg, v.Query)
	if _, isMistake := errors.AsType[*syntax.Error](err); isMistake && results == nil {
		return []Result{{MayChange, fmt.Sprintf("The view keeps running, but its query would be refused for a new view: %v.", err)}}
	} else if err != nil { // compareRows has reported the cause
		return results
	}
	s := statement{source: v.Query, bindings: q.Bindings()}
	return append(results, s.changes("", slices.Collect(maps.Keys(s.bindings)))...)
}

// compareRows runs the query. Its rows can be compared with those that 0.10.0 has written only if the sources are as they were then.
func compareRows(ctx context.Context, cfg query.Config, get view.Get, v *view.View) ([]Result, error) {
	last, err := view.LastRefresh(ctx, get, v.Name)
	if err != nil {
		return nil, err
	}
	if last == nil {
		return nil, errors.New("it has not completed a refresh")
	}
	before, err := view.Extents(ctx, cfg.Client, v.Name)
	if err != nil {
		return nil, err
	}
	cfg.Now = last.At
	d, err := v.Compare(ctx, cfg, last)
	if err != nil || d.Equal() {
		return nil, err
	}
	after, err := view.Extents(ctx, cfg.Client, append([]string{v.Name}, v.Topics...)...)
	if err != nil {
		return nil, err
	}
	if after[v.Name] != before[v.Name] || slices.ContainsFunc(v.Topics, func(topic string) bool { return last.Sources[topic].End != after[topic].End }) {
		return nil, errors.New("its query runs, but its sources have changed since the last refresh")
	}
	return []Result{{Changes, fmt.Sprintf("The next refresh will add %s, change %s and delete %s.", amount.Of(d.Missing, "row"),
		amount.Grouped(d.Changed), amount.Grouped(d.Extra))}}, nil
}

// checkTransform knows no types, because these depend on the converter and on the earlier transforms.
func checkTransform(name, items, where string) (results []Result) {
	check := func(setting, text string, parse func() ([]*syntax.Expr, error)) {
		if strings.TrimSpace(text) == "" {
			return
		}
		place := fmt.Sprintf("transforms.%s.%s: ", name, setting)
		roots, err := parse()
		var all []*syntax.Expr
		for _, root := range roots {
			root.Walk(func(e *syntax.Expr) bool {
				all = append(all, e)
				return true
			})
			if err == nil && root.Kind != syntax.Star {
				_, err = new(plan.Scalars).Value(text, root, func(plan.Input) plan.Type { return plan.Type{} })
			}
		}
		if err != nil {
			results = append(results, Result{Refused, fmt.Sprintf("%sThe transform will not start: %v.", place, err)})
			return
		}
		results = append(results, statement{source: text}.changes(place, all)...)
	}
	check("select", items, func() (roots []*syntax.Expr, _ error) {
		parsed, err := syntax.ParseItems(items)
		for _, item := range parsed {
			roots = append(roots, item.Expr)
		}
		return roots, err
	})
	check("where", where, func() ([]*syntax.Expr, error) {
		e, err := syntax.ParseCondition(where)
		return []*syntax.Expr{e}, err
	})
	return results
}

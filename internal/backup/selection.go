package backup

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/backup/format"
	"github.com/millrace-io/millrace/kafka"
)

// inherit takes from the last run the options that this one does not give.
func (w *writer) inherit(last format.Writer) (err error) {
	if w.Thin == (format.Thin{}) {
		w.Thin, w.inheritsThin = last.Thin, true
	}
	if len(w.Topics)+len(w.Exclude) == 0 {
		w.Topics, w.Exclude = last.Topics, last.Exclude
		w.patterns, err = w.complete()
	}
	return err
}

// dropTopics returns the topics that earlier points have and new ones will lack. It refuses to add to them without Narrow: one run
// with other flags would take topics out of every later point.
func (w *writer) dropTopics(last format.Writer, p *format.Point) ([]string, error) {
	var names []string
	for _, t := range p.Topics {
		deleted := slices.ContainsFunc(p.Deleted, func(d format.Deleted) bool { return d.ID == t.ID })
		if !deleted && !w.patterns.selects(t.Name) {
			names = append(names, t.Name)
		}
	}
	if len(names) > 0 && !w.Narrow {
		return nil, fmt.Errorf("%s has the topics %s, which --topics and --exclude now leave out; "+
			"name another location for this run, or give --narrow to end their backup", w.Store, kafka.SomeOf(names))
	}
	if len(names) > 0 {
		w.Log.Warn("the options no longer select some topics; they will expire from the backup", "topics", kafka.SomeOf(names))
	}
	names = slices.DeleteFunc(append(names, last.Dropped...), w.patterns.selects)
	slices.Sort(names)
	return slices.Compact(names), nil
}

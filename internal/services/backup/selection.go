package backup

import (
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// selects reports whether a topic is backed up, according to the options that the writer inherits when it opens the backup. It may run on any
// goroutine.
func (w *writer) selects(topic string) bool { return w.patterns.selects(topic) }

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

// dropTopics returns the topics that earlier restore points have and new ones will lack. Without Narrow, it refuses to drop further topics,
// because one run with other flags would remove them from every later point.
func (w *writer) dropTopics(last format.Writer, p *format.Point) (names []string, err error) {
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
		// Verdict: setting --topics --exclude: The user has changed what the backup has.
		w.Log.Warn("some topics are no longer backed up, because --topics or --exclude now leaves them out. Their records leave the "+
			"backup when the older restore points expire. If that is not intended, correct those flags",
			"topics", kafka.SomeOf(names))
	}
	names = slices.DeleteFunc(append(names, last.Dropped...), w.patterns.selects)
	slices.Sort(names)
	return slices.Compact(names), nil
}

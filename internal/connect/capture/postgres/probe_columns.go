package postgres

import (
	"slices"

	"github.com/millrace-io/millrace/internal/connect/envelope"
)

// checkHiding refuses the masks and exclusions that the task could obey only by withholding more than they name.
func (k *catalog) checkHiding(s survey) (all []error) {
	f, err := quietFormat(k.c)
	if err != nil || !f.frame.Excludes() {
		return []error{err}
	}
	tables := s.withTopics(k.c).copyable()
	if f.frame.HidesColumns() {
		if err := k.readSightings(s.tables); err != nil {
			return []error{err}
		}
	}
	if s.viaRoot(k.c) {
		roots := tables.where(func(t *listed) bool { return t.partitioned })
		for _, text := range partitionSettings(roots, roots.hiddenInPartitions(f.frame)) {
			all = append(all, keyError(viaRoot, "%s", text))
		}
	}
	const maxRefused = 10
	for _, t := range tables {
		masked := func(c sighting) bool {
			mayBeKey := f.ownKeys || slices.Contains(t.primary, t.columnOf(c)) || slices.Contains(t.indexed, t.columnOf(c))
			return mayBeKey && (f.frame.Hides(c.name) || f.frame.Hides(c.inAncestors...))
		}
		if len(all) < maxRefused && slices.ContainsFunc(t.sightings, masked) {
			if err := k.checkKey(f, t); err != nil {
				all = append(all, keyError(envelope.KeyColumns, "%v", err))
			}
		}
	}
	return all
}

func (k *catalog) checkKey(f *format, from *listed) error {
	d, err := k.define(from.relation)
	if err != nil {
		return err
	}
	t, err := f.table(d)
	if err != nil {
		return err
	}
	return t.writer.KeyError()
}

package schemalog

import "slices"

// Empty reports whether the registry has no schemas.
func (l *Log) Empty() bool { return len(l.live) == 0 }

// ClashOf picks from the result of ClashesBySubject a clash that affects a topic: one of a subject that is named after the topic, or
// that has one of the ids in its records.
func (l *Log) ClashOf(topic string, ids IDs, clashes map[string]Clash) (Clash, bool) {
	for _, subject := range append([]string{topic + "-key", topic + "-value"}, l.SubjectsOf(ids)...) {
		if clash, found := clashes[subject]; found {
			return clash, true
		}
	}
	return Clash{}, false
}

// SubjectsOf returns the subjects that have a schema with one of these ids, in any context.
func (l *Log) SubjectsOf(ids IDs) (subjects []string) {
	for _, s := range l.live {
		if ids[s.id] {
			subjects = append(subjects, s.Subject)
		}
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

// ClashesBySubject returns the clash with the lowest id for each subject that has one. Unlike Clashes, it also compares the schemas
// to which a schema refers, so the target must not be a copy that is still catching up.
func (l *Log) ClashesBySubject(target *Log) map[string]Clash {
	theirs, clashes := target.byID(), map[string]Clash{}
	for _, s := range slices.Backward(l.sorted()) {
		if other, has := theirs[s.contextID()]; has && !l.same(s.Version, target, other.Version, map[[2]Version]bool{}) {
			clashes[s.Subject] = Clash{s.id, s.Version, other.Version}
		}
	}
	return clashes
}

// same reports whether two versions have the same text, as have the versions to which they refer.
func (l *Log) same(ours Version, target *Log, theirs Version, visited map[[2]Version]bool) bool {
	pair := [2]Version{ours, theirs}
	if visited[pair] {
		return true
	}
	visited[pair] = true
	return l.live[ours].text == target.live[theirs].text &&
		slices.EqualFunc(l.references[ours], target.references[theirs], func(a, b Version) bool { return l.same(a, target, b, visited) })
}

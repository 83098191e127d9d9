package coordinator

import "github.com/millrace-io/millrace/kafka"

// Removed are the ids of deleted topics whose state a machine has yet to delete. The image alone does not show them: a link may have
// copied such a topic back with its id. The zero value is empty.
type Removed struct{ ids []kafka.TopicID }

// Add notes deleted topics.
func (r *Removed) Add(ids []kafka.TopicID) { r.ids = append(r.ids, ids...) }

// Take returns the topics and forgets them. undo notes them again, for Result.Undo.
func (r *Removed) Take() (set map[kafka.TopicID]bool, undo func()) {
	ids, set := r.ids, map[kafka.TopicID]bool{}
	r.ids = nil
	for _, id := range ids {
		set[id] = true
	}
	return set, func() { r.Add(ids) }
}

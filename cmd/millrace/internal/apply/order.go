package apply

import (
	"errors"
	"sync"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
)

// The resources of one kind are planned concurrently, and topics and users are also changed concurrently. All other changes are made in the
// order of the jobs: the order of schemas decides their ids, each change of a connector causes a rebalance, and a deletion may ask the user.

// concurrency says whether a job runs concurrently with others of its kind.
type concurrency int

const (
	concurrently concurrency = iota
	inOrder
)

// errInOrder says that a job must run again after those before it have ended.
var errInOrder = errors.New("the resource must be applied in order")

func (p plan) needsOrder(j job) bool {
	return p.skipped || len(p.steps) > 0 && (p.ordered || j.target() != manifest.KindTopic)
}

// stages splits jobs wherever the kind changes. A stage may need all resources of the earlier ones.
func stages(jobs []job) (all [][]job) {
	for i, j := range jobs {
		if i == 0 || j.Kind != jobs[i-1].Kind {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], j)
	}
	return all
}

// table is a map that concurrent jobs share.
type table[V any] struct{ values sync.Map }

func (t *table[V]) get(name string) (V, bool) {
	stored, _ := t.values.Load(name)
	value, found := stored.(V)
	return value, found
}

func (t *table[V]) set(name string, value V) { t.values.Store(name, value) }

func (t *table[V]) delete(name string) { t.values.Delete(name) }

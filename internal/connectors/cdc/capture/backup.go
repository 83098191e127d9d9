package capture

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// Backup keeps the part of an offset that hides data in a fact too: former names and held tables. A task that starts without that part,
// as after a reset, takes it from there. The JSON of T is a stored format.
type Backup[T any] struct {
	facts connect.Facts[T]
	// Stored is the value of the fact. It is zero if there is none.
	Stored T
}

const backupSubject = "offset"

// LoadBackup reads the backup of a connector. system is that of connect.Facts.
func LoadBackup[T any](ctx context.Context, system string) (b Backup[T], err error) {
	b.facts = connect.Facts[T]{Kind: "hidden", System: system}
	if !Planted("forgets-masks") {
		b.Stored, _, err = b.facts.Load(ctx, backupSubject)
	}
	return b, err
}

// Save stores a value if it is another one. It must precede the records that depend on it, and the value must not change afterwards.
func (b *Backup[T]) Save(ctx context.Context, value T) error {
	if reflect.DeepEqual(value, b.Stored) {
		return nil
	}
	if err := b.facts.Store(ctx, backupSubject, value); err != nil {
		return err
	}
	b.Stored = value
	return nil
}

// Holds is the part of Snapshots that a Backup keeps. Its JSON is a stored format.
type Holds[ID comparable] struct {
	Held      []ID    `json:"held,omitempty"`
	Silenced  []ID    `json:"silenced,omitempty"`
	HeldNames NameSet `json:"held_names,omitempty"`
}

// Holds returns the holds, with nil for each empty list.
func (c *Snapshots[ID]) Holds() Holds[ID] {
	return Holds[ID]{OrNil(c.Held), OrNil(c.Silenced), OrNil(c.HeldNames)}
}

// RestoreHolds replaces the holds.
func (c *Snapshots[ID]) RestoreHolds(h Holds[ID]) {
	c.Held, c.Silenced, c.HeldNames = h.Held, h.Silenced, h.HeldNames
}

// OrNil returns nil for an empty list, so that it equals the list that its JSON gives.
func OrNil[S ~[]E, E any](list S) S {
	if len(list) == 0 {
		return nil
	}
	return list
}

// Sorted returns the layouts in an order that stays the same while the tables do.
func (all Layouts) Sorted() Layouts {
	return slices.SortedFunc(slices.Values(all), func(a, b Layout) int { return strings.Compare(a.Table, b.Table) })
}

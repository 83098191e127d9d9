package maintenance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
)

var (
	errInputsChanged = errors.New("another writer has changed the files")
	errNothingToDo   = errors.New("nothing is to be merged")
)

// replacement is one commit that replaces data files and manifests, and changes no rows.
type replacement struct {
	*Maintainer
	plan    *plan
	inputs  map[string]bool // their locations
	outputs []manifest.DataFile

	taken   map[string]bool  // the manifests that the new ones replace
	removed []manifest.Entry // those of the inputs
}

// commit replaces the inputs of merges with their outputs, and merges the small manifests.
func (m *Maintainer) commit(ctx context.Context, p *plan, merges []fileMerge) error {
	r := &replacement{Maintainer: m, plan: p, inputs: map[string]bool{}}
	var locations []string
	for _, merge := range merges {
		for _, f := range merge.inputs {
			r.inputs[f.Path] = true
		}
		r.outputs, locations = append(r.outputs, merge.output), append(locations, merge.output.Path)
	}
	proposal := &table.Proposal{Branch: m.branch, Operation: "replace"}
	err := m.table.Commit(ctx, proposal, func(d *table.Draft) error {
		if !d.Prepared() {
			if err := r.prepare(ctx, d); err != nil {
				return err
			}
		}
		return r.applyTo(ctx, d)
	})
	if err == nil {
		m.log.Info("merged the table's small files and manifests", "files.before", len(r.inputs), "files.after", len(r.outputs))
		return nil
	}
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // a task that stops still removes what it can
	defer cancel()
	m.table.Abandon(cleanup, proposal, locations)
	if errors.Is(err, errInputsChanged) || errors.Is(err, errNothingToDo) {
		return nil
	}
	return err
}

// prepare writes the manifests that replace those with inputs, and those that are due to be merged. They have the inputs as deleted
// entries, which other writers look for before they commit deletes for a file.
func (r *replacement) prepare(ctx context.Context, d *table.Draft) error {
	r.taken, r.removed = map[string]bool{}, nil
	for _, f := range r.smallManifests(d.Base, d.Manifests) {
		r.taken[f.Path] = true
	}
	holders := map[string]bool{}
	for input := range r.inputs {
		holders[r.plan.holders[input]] = true
	}
	candidates := slices.DeleteFunc(r.ownManifests(d.Base, d.Manifests), func(f manifest.File) bool {
		isRewritten := f.SequenceNumber > r.plan.sequenceNumber && f.ExistingFiles > 0 // since the plan, so inputs may have moved into it
		return !r.taken[f.Path] && !holders[f.Path] && !isRewritten
	})
	var entries []manifest.Entry
	err := r.readOwn(ctx, candidates, func(f manifest.File, live []manifest.Entry) {
		for i := range live {
			e := &live[i]
			e.Status = manifest.Existing
			if r.inputs[e.File.Path] {
				e.Status, r.taken[f.Path] = manifest.Deleted, true
				r.removed = append(r.removed, *e)
			}
		}
		if r.taken[f.Path] {
			entries = append(entries, live...)
		}
	})
	switch {
	case err != nil:
		return err
	case len(r.removed) != len(r.inputs):
		return errInputsChanged
	case len(r.taken) == 0:
		return errNothingToDo
	}
	return d.Write(ctx, append(entries, table.AddedEntries(r.outputs)...))
}

// applyTo removes the replaced manifests from a draft, if its parent still has them all, and has no deletes for an input.
func (r *replacement) applyTo(ctx context.Context, d *table.Draft) error {
	before := len(d.Manifests)
	d.Manifests = slices.DeleteFunc(d.Manifests, func(f manifest.File) bool { return r.taken[f.Path] })
	if d.Base.Head(r.branch) == nil || before-len(d.Manifests) != len(r.taken) {
		return errInputsChanged
	}
	deleted, err := r.deletesOf(ctx, d.Base, d.Manifests)
	if err != nil {
		return err
	}
	for _, e := range r.removed {
		if keyOf := partitionsOf(d.Base, e.File.SpecID); keyOf == nil || deleted.mayApplyTo(e, keyOf(e.File)) {
			return errInputsChanged
		}
	}
	d.RepeatOffsets()
	return nil
}

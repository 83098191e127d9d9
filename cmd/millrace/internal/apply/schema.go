package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/client/subjects"
)

// versionTable has the numbers that the registry has given the declared schemas of a run. A number is 0 until its schema is registered.
type versionTable struct {
	numbers sync.Map // by manifest.Label
	created sync.Map // the subjects that had no version before this run
}

// notAdded is the number of an earlier version that the subject lacks, and that would come after a later one.
const notAdded = -1

var errNotAdded = errors.New("the registry lacks that version, and the subject has other ones")

// continues reports whether a declared version follows the latest one of its subject, or one that is not registered yet.
func (t *versionTable) continues(s *manifest.Schema, latest int) bool {
	earlier, _ := t.get(manifest.Label{Subject: s.Name, Version: s.Earlier})
	return s.Earlier > 0 && (earlier == 0 || earlier >= latest)
}

func (t *versionTable) declare(s *manifest.Schema) {
	for _, label := range s.Labels() {
		t.numbers.LoadOrStore(label, 0)
	}
}

func (t *versionTable) set(s *manifest.Schema, number int) {
	for _, label := range s.Labels() {
		t.numbers.Store(label, number)
	}
}

func (t *versionTable) get(label manifest.Label) (number int, declared bool) {
	stored, _ := t.numbers.Load(label)
	number, declared = stored.(int)
	return number, declared
}

func notFound(err error) bool {
	refusal, ok := errors.AsType[*sr.ResponseError](err)
	return ok && refusal.StatusCode == http.StatusNotFound
}

// latest returns the latest version of a subject, or 0 if it has none.
func (r *run) latest(ctx context.Context, subject string) (int, error) {
	var v subjects.Version
	if err := subjects.Request(ctx, r.Registry, http.MethodGet, subjects.Path(subject)+"/versions/latest", nil, &v); !notFound(err) {
		return v.Version, err
	}
	return 0, nil
}

func (r *run) schema(ctx context.Context, _ *view, s *manifest.Schema) (p plan, err error) {
	if !s.Absent {
		r.versions.declare(s)
	}
	latest, err := r.latest(ctx, s.Name)
	switch {
	case err != nil, s.Absent && latest == 0:
		return p, err
	case s.Absent: // a soft deletion: records with the ids of the subject can still be read
		return plan{steps: []step{{do: func(ctx context.Context) error {
			return subjects.Request(ctx, r.Registry, http.MethodDelete, subjects.Path(s.Name), nil, nil)
		}}}}, nil
	}
	p.creates = latest == 0
	if p.steps, err = r.configureScope(ctx, s.Name, s.RegistryConfig); err != nil {
		return p, err
	}
	// The registry only appends, so an earlier version that is added to another history would become the latest one.
	outOfOrder := s.Superseded && latest > 0 && !r.versions.continues(s, latest)
	draft, resolved, err := r.resolve(ctx, s)
	if err != nil && !(outOfOrder && errors.Is(err, errNotAdded)) {
		return p, err
	}
	if resolved && latest > 0 {
		found, err := draft.LookUp(ctx, r.Registry)
		if err == nil && found.Version < latest && !s.Superseded {
			p.notes = append(p.notes, fmt.Sprintf("the schema is version %d, and the latest version is %d", found.Version, latest))
		}
		r.versions.set(s, found.Version)
		if !notFound(err) {
			return p, err
		}
	}
	if outOfOrder {
		r.versions.set(s, notAdded)
		return plan{skipped: true, notes: []string{fmt.Sprintf("version %d is not added, because the subject has another history", s.Version)}}, nil
	}
	register := r.register(s, draft, latest)
	if r.DryRun && (!resolved || len(p.steps) > 0 && latest > 0) {
		register.check = nil
		p.notes = append(p.notes, "the schema is not checked, because it depends on another change")
	}
	p.steps = append(p.steps, register)
	return p, nil
}

// resolve gives every reference a version. It reports false if one is to a schema that a dry run has not registered.
func (r *run) resolve(ctx context.Context, s *manifest.Schema) (draft subjects.Draft, resolved bool, err error) {
	draft, resolved = s.Draft, true
	draft.Schema.References = slices.Clone(draft.Schema.References)
	for i := range draft.Schema.References {
		ref := &draft.Schema.References[i]
		label := s.Referenced(*ref)
		version, declared := r.versions.get(label)
		last, ofSubject := r.versions.get(manifest.Label{Subject: label.Subject})
		switch {
		case version == notAdded:
			return draft, false, fmt.Errorf("it refers to version %d of %s: %w", ref.Version, ref.Subject, errNotAdded)
		case r.DryRun && (declared && version == 0 || !declared && ofSubject && last == 0):
			resolved = false
		case !declared && ref.Version > 0:
		case declared && version == 0:
			return draft, false, fmt.Errorf("it refers to %s, which has failed", ref.Subject)
		case declared:
			ref.Version = version
		default:
			if ref.Version, err = r.latest(ctx, label.Subject); err == nil && ref.Version == 0 {
				err = fmt.Errorf("it refers to %s, which the registry does not have", ref.Subject)
			}
			if err != nil {
				return draft, false, err
			}
		}
	}
	return draft, resolved, nil
}

// register returns the step that adds a version. The declared versions of a subject that this run creates are its history, which is
// forced if the registry refuses it: its level may have changed since, and the versions between them may be deleted.
func (r *run) register(declared *manifest.Schema, draft subjects.Draft, latest int) step {
	s := step{changes: []Change{{What: "new version"}}}
	s.check = func(ctx context.Context) error {
		compatible, reasons, err := draft.Check(ctx, r.Registry)
		if compatible || latest == 0 && notFound(err) {
			return nil
		}
		if err != nil {
			return err
		}
		return fmt.Errorf("the schema cannot be the next version: %s", strings.Join(reasons, "; "))
	}
	s.do = func(ctx context.Context) error {
		if latest == 0 {
			r.versions.created.Store(draft.Subject, true)
		}
		_, created := r.versions.created.Load(draft.Subject)
		made, err := draft.Register(ctx, r.Registry)
		if _, refused := errors.AsType[*sr.ResponseError](err); refused && created && latest > 0 && declared.Version > 0 {
			draft.Force = true // only now, because it needs another permission
			made, err = draft.Register(ctx, r.Registry)
		}
		if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.StatusCode == http.StatusConflict {
			return cmp.Or(s.check(ctx), err) // the check has the reasons in sentences
		}
		r.versions.set(declared, made.Version)
		return err
	}
	return s
}

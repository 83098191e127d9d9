package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/registry/format"
)

// referenceExists is the error code for the deletion of a version that an active schema refers to.
const referenceExists = 42206

// importWidth is how many subjects are imported at once. A registry writes one change at a time, and refuses one that has waited too long.
const importWidth = 8

// importJob copies an export into a registry.
type importJob struct {
	cmd      *cobra.Command
	client   *sr.Client
	schemas  []exportedSchema // each after those that it refers to
	existing map[string]bool  // the subjects that the registry had before

	mu    sync.Mutex        // guards modes and the output while subjects are imported
	modes map[string]string // the previous mode of each subject that the job has changed; "" for none
}

// planImport refuses an export that would replace a version. In mode IMPORT a registry accepts that, and forgets the replaced id.
func planImport(cmd *cobra.Command, client *sr.Client, all []exportedSchema) (*importJob, error) {
	present, err := allVersions(cmd.Context(), client, nil)
	if err != nil {
		return nil, err
	}
	job := &importJob{cmd: cmd, client: client, existing: make(map[string]bool), modes: make(map[string]string)}
	versions := make(map[subjectVersion]exportedSchema)
	for _, s := range present {
		versions[s.key()] = s
		job.existing[s.Subject] = true
	}
	for _, s := range all {
		if old, found := versions[s.key()]; found && old.ID != s.ID {
			return nil, fmt.Errorf("%s version %d has the id %d there, not %d", s.Subject, s.Version, old.ID, s.ID)
		}
	}
	job.schemas, err = referencesFirst(slices.DeleteFunc(slices.Clone(all), func(s exportedSchema) bool {
		old := versions[s.key()]
		return s.Deleted && old.Deleted && old.Text == s.Text && job.hasMaxID(cmd.Context(), s) // registering it reactivates it for a moment
	}))
	return job, err
}

// referencesFirst orders schemas so that each follows those that it refers to.
func referencesFirst(all []exportedSchema) (ordered []exportedSchema, _ error) {
	pending, latest := make(map[subjectVersion]bool), make(map[string]int)
	for _, s := range all {
		pending[s.key()] = true
		latest[s.Subject] = max(latest[s.Subject], s.Version)
	}
	for len(all) > 0 {
		var later []exportedSchema
		for _, s := range all {
			isPending := func(r format.Reference) bool {
				r.Subject = s.subjectOf(r)
				if r.Version < 0 {
					r.Version = latest[r.Subject]
				}
				return pending[subjectVersion{r.Subject, r.Version}]
			}
			if slices.ContainsFunc(s.References, isPending) {
				later = append(later, s)
				continue
			}
			ordered = append(ordered, s)
			delete(pending, s.key())
		}
		if len(later) == len(all) {
			return nil, fmt.Errorf("%s version %d refers to a schema that refers to it", later[0].Subject, later[0].Version)
		}
		all = later
	}
	return ordered, nil
}

// subjectOf returns the subject of one of the schema's references, with its context.
func (s exportedSchema) subjectOf(r format.Reference) string {
	if !contextOf.MatchString(r.Subject) {
		r.Subject = contextOf.FindString(s.Subject) + r.Subject
	}
	return strings.TrimPrefix(r.Subject, ":.:")
}

// wave has schemas by their subjects. They refer only to schemas of earlier waves, so the subjects can be imported concurrently.
type wave map[string][]exportedSchema

// wavesOf splits the result of referencesFirst. The versions of a subject keep their order.
func wavesOf(ordered []exportedSchema) (waves []wave) {
	last := make(map[string]int) // the wave of the latest version so far, by subject
	for _, s := range ordered {
		n := last[s.Subject]
		for _, r := range s.References {
			if referenced, imported := last[s.subjectOf(r)]; imported {
				n = max(n, referenced+1)
			}
		}
		if n == len(waves) {
			waves = append(waves, wave{})
		}
		last[s.Subject] = n
		waves[n][s.Subject] = append(waves[n][s.Subject], s)
	}
	return waves
}

// each calls do for each schema, in order within a subject. After an error it starts no further call, and interrupts none.
func (w wave) each(stop context.Context, do func(exportedSchema) error) error {
	return parallel.Each(stop, slices.Sorted(maps.Keys(w)), importWidth, func(stop context.Context, subject string) error {
		for _, s := range w[subject] {
			if err := stop.Err(); err != nil {
				return err
			}
			if err := do(s); err != nil {
				return err
			}
		}
		return nil
	})
}

func (j *importJob) warn(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cmd.PrintErrf("Warning: "+format, args...)
}

// run registers the schemas. It cleans up even after an error or Ctrl-C: a subject in mode IMPORT refuses its producers' new schemas,
// and a version that was rolled back must not remain the latest.
func (j *importJob) run() error {
	registered, err := j.register(j.cmd.Context())
	cleanup := context.WithoutCancel(j.cmd.Context())
	if err := errors.Join(err, j.softDelete(cleanup, registered), j.restoreModes(cleanup)); err != nil {
		return err
	}
	j.cmd.Printf("Registered %s of %s.\n", command.Plural(int64(len(registered)), "schema"), command.Plural(int64(len(j.modes)), "subject"))
	return nil
}

// register stops only between two schemas, so that it knows what it has changed.
func (j *importJob) register(interrupt context.Context) (registered []exportedSchema, _ error) {
	ctx := context.WithoutCancel(interrupt)
	register := func(s exportedSchema) error {
		err := j.beginSubject(ctx, s)
		if err == nil {
			err = j.registerVersion(ctx, s)
		}
		if err != nil {
			return fmt.Errorf("%s version %d: %w", s.Subject, s.Version, ExplainRegistry(err))
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		registered = append(registered, s)
		return nil
	}
	for _, w := range wavesOf(j.schemas) {
		if err := w.each(interrupt, register); err != nil {
			return registered, err
		}
	}
	return registered, nil
}

// registerVersion also reserves the ids up to MaxID. Other registries ignore that parameter.
func (j *importJob) registerVersion(ctx context.Context, s exportedSchema) error {
	path := subjects.Path(s.Subject) + "/versions"
	if s.MaxID > 0 {
		path += fmt.Sprint("?maxId=", s.MaxID)
	}
	if err := callRegistry(ctx, j.client, http.MethodPost, path, s.storedSchema, nil); err != nil {
		return err
	}
	if !j.hasMaxID(ctx, s) {
		j.warn("this registry may assign the ids %d to %d again, which the exported one has used.\n", s.ID+1, s.MaxID)
	}
	return nil
}

// hasMaxID reports whether the registry is known to assign only ids above the MaxID of a schema.
func (j *importJob) hasMaxID(ctx context.Context, s exportedSchema) bool {
	if s.MaxID == 0 {
		return true
	}
	id, err := maxIDInContext(ctx, j.client, s)
	return err == nil && id >= s.MaxID
}

// beginSubject puts a subject into mode IMPORT once, and gives a new one its compatibility level.
func (j *importJob) beginSubject(ctx context.Context, s exportedSchema) error {
	j.mu.Lock()
	_, begun := j.modes[s.Subject]
	j.mu.Unlock()
	if begun {
		return nil
	}
	var old struct{ Mode string }
	name := url.PathEscape(s.Subject)
	if err := callRegistry(ctx, j.client, http.MethodGet, "/mode/"+name, nil, &old); err != nil && !notFound(err) {
		return err
	}
	if old.Mode == "IMPORT" {
		j.warn("%s was in mode IMPORT already, and accepts no new schemas until DELETE /mode/%s.\n", s.Subject, name)
	}
	if err := callRegistry(ctx, j.client, http.MethodPut, "/mode/"+name+"?force=true", map[string]string{"mode": "IMPORT"}, nil); err != nil {
		return err
	}
	j.mu.Lock()
	j.modes[s.Subject] = old.Mode
	j.mu.Unlock()
	if s.Compatibility == "" || j.existing[s.Subject] {
		return nil
	}
	if level, err := levelOf(ctx, j.client, s.Subject); err != nil && !notFound(err) || level == s.Compatibility {
		return err
	}
	return callRegistry(ctx, j.client, http.MethodPut, "/config/"+name, map[string]string{"compatibility": s.Compatibility}, nil)
}

// softDelete deletes the versions that are deleted in the export, each before those that it refers to.
func (j *importJob) softDelete(ctx context.Context, registered []exportedSchema) error {
	remove := func(s exportedSchema) error {
		if !s.Deleted {
			return nil
		}
		err := callRegistry(ctx, j.client, http.MethodDelete, fmt.Sprintf("%s/versions/%d", subjects.Path(s.Subject), s.Version), nil, nil)
		if refusal, is := errors.AsType[*sr.ResponseError](err); is && refusal.ErrorCode == referenceExists {
			j.warn("%s version %d stays active, because an active schema refers to it.\n", s.Subject, s.Version)
		} else if err != nil {
			return fmt.Errorf("%s version %d is still active: %w", s.Subject, s.Version, ExplainRegistry(err))
		}
		return nil
	}
	for _, w := range slices.Backward(wavesOf(registered)) {
		for _, versions := range w {
			slices.Reverse(versions)
		}
		if err := w.each(ctx, remove); err != nil {
			return err
		}
	}
	return nil
}

func (j *importJob) restoreModes(ctx context.Context) error {
	changed := slices.Sorted(maps.Keys(j.modes))
	errs := make([]error, len(changed))
	parallel.Do(len(changed), importWidth, func(i int) {
		subject, mode := changed[i], j.modes[changed[i]]
		method, body := http.MethodDelete, any(nil)
		if mode != "" {
			method, body = http.MethodPut, map[string]string{"mode": mode}
		}
		if err := callRegistry(ctx, j.client, method, "/mode/"+url.PathEscape(subject), body, nil); err != nil && !notFound(err) {
			errs[i] = fmt.Errorf("the mode of %s is still IMPORT: %w", subject, ExplainRegistry(err))
		}
	})
	return cmp.Or(errs...)
}

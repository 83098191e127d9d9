package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/registry/format"
)

// referenceExists is the error code for the deletion of a version that an active schema refers to.
const referenceExists = 42206

// importJob copies an export into a registry.
type importJob struct {
	cmd      *cobra.Command
	client   *sr.Client
	schemas  []exportedSchema  // each after those that it refers to
	existing map[string]bool   // the subjects that the registry had before
	modes    map[string]string // the previous mode of each subject that the job has changed; "" for none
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
				if !contextOf.MatchString(r.Subject) {
					r.Subject = contextOf.FindString(s.Subject) + r.Subject
				}
				r.Subject = strings.TrimPrefix(r.Subject, ":.:")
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
	for i, s := range j.schemas {
		err := interrupt.Err()
		if _, begun := j.modes[s.Subject]; err == nil && !begun {
			err = j.beginSubject(ctx, s)
		}
		if err == nil {
			err = j.registerVersion(ctx, s)
		}
		if err != nil {
			return j.schemas[:i], fmt.Errorf("%s version %d: %w", s.Subject, s.Version, ExplainRegistry(err))
		}
	}
	return j.schemas, nil
}

// registerVersion also reserves the ids up to MaxID. Other registries ignore that parameter.
func (j *importJob) registerVersion(ctx context.Context, s exportedSchema) error {
	path := subjects.Path(s.Subject) + "/versions"
	if s.MaxID > 0 {
		path += fmt.Sprint("?maxId=", s.MaxID)
	}
	if err := ask(ctx, j.client, http.MethodPost, path, s.storedSchema, nil); err != nil {
		return err
	}
	if !j.hasMaxID(ctx, s) {
		j.cmd.PrintErrf("Warning: this registry may assign the ids %d to %d again, which the exported one has used.\n", s.ID+1, s.MaxID)
	}
	return nil
}

// hasMaxID reports whether the registry is known to assign only ids above the MaxID of a schema.
func (j *importJob) hasMaxID(ctx context.Context, s exportedSchema) bool {
	if s.MaxID == 0 {
		return true
	}
	id, err := maxIDBeside(ctx, j.client, s)
	return err == nil && id >= s.MaxID
}

// beginSubject puts a subject into mode IMPORT, and gives a new one its compatibility level.
func (j *importJob) beginSubject(ctx context.Context, s exportedSchema) error {
	var old struct{ Mode string }
	name := url.PathEscape(s.Subject)
	if err := ask(ctx, j.client, http.MethodGet, "/mode/"+name, nil, &old); err != nil && !notFound(err) {
		return err
	}
	if old.Mode == "IMPORT" {
		j.cmd.PrintErrf("Warning: %s was in mode IMPORT already, and accepts no new schemas until DELETE /mode/%s.\n", s.Subject, name)
	}
	if err := ask(ctx, j.client, http.MethodPut, "/mode/"+name+"?force=true", map[string]string{"mode": "IMPORT"}, nil); err != nil {
		return err
	}
	j.modes[s.Subject] = old.Mode
	if s.Compatibility == "" || j.existing[s.Subject] {
		return nil
	}
	if level, err := levelOf(ctx, j.client, s.Subject); err != nil && !notFound(err) || level == s.Compatibility {
		return err
	}
	return ask(ctx, j.client, http.MethodPut, "/config/"+name, map[string]string{"compatibility": s.Compatibility}, nil)
}

// softDelete deletes the versions that are deleted in the export, each before those that it refers to.
func (j *importJob) softDelete(ctx context.Context, registered []exportedSchema) error {
	for _, s := range slices.Backward(registered) {
		if !s.Deleted {
			continue
		}
		err := ask(ctx, j.client, http.MethodDelete, fmt.Sprintf("%s/versions/%d", subjects.Path(s.Subject), s.Version), nil, nil)
		if refusal, is := errors.AsType[*sr.ResponseError](err); is && refusal.ErrorCode == referenceExists {
			j.cmd.PrintErrf("Warning: %s version %d stays active, because an active schema refers to it.\n", s.Subject, s.Version)
		} else if err != nil {
			return fmt.Errorf("%s version %d is still active: %w", s.Subject, s.Version, ExplainRegistry(err))
		}
	}
	return nil
}

func (j *importJob) restoreModes(ctx context.Context) (first error) {
	for subject, mode := range j.modes {
		method, body := http.MethodDelete, any(nil)
		if mode != "" {
			method, body = http.MethodPut, map[string]string{"mode": mode}
		}
		if err := ask(ctx, j.client, method, "/mode/"+url.PathEscape(subject), body, nil); err != nil && !notFound(err) {
			first = cmp.Or(first, fmt.Errorf("the mode of %s is still IMPORT: %w", subject, ExplainRegistry(err)))
		}
	}
	return first
}

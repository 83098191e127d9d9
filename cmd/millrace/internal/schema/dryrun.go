package schema

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// A registry cannot validate a change without making it, so these dry runs read the state on which the registry would base its decision.

func notFound(err error) bool {
	refusal, is := errors.AsType[*sr.ResponseError](err)
	return is && refusal.StatusCode == http.StatusNotFound
}

// checkMode returns an error if a subject is read-only, or in another mode that refuses the change.
func checkMode(cmd *cobra.Command, client *sr.Client, subject string, refusing ...string) error {
	var now struct{ Mode string }
	if callRegistry(cmd.Context(), client, http.MethodGet, "/mode/"+url.PathEscape(subject)+"?defaultToGlobal=true", nil, &now) != nil {
		command.Unchecked(cmd, "the mode of "+subject)
	}
	if strings.HasPrefix(now.Mode, "READONLY") || slices.Contains(refusing, now.Mode) {
		return fmt.Errorf("the subject %s is in mode %s", subject, now.Mode)
	}
	return cmd.Context().Err()
}

// CheckRegister is the dry run of a registration. It returns a sentence about the outcome.
func CheckRegister(cmd *cobra.Command, client *sr.Client, file string, draft subjects.Draft) (string, error) {
	known, err := draft.LookUp(cmd.Context(), client)
	if err == nil {
		return fmt.Sprintf("%s is version %d of %s already.", file, known.Version, draft.Subject), nil
	}
	if !notFound(err) {
		return "", fmt.Errorf("%s: %w", file, ExplainRegistry(err))
	}
	compatible, reasons, err := draft.Check(cmd.Context(), client)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, ExplainRegistry(err))
	}
	if !compatible {
		return "", incompatible(file, draft.Subject, reasons)
	}
	return fmt.Sprintf("Would register %s as the next version of %s.", file, draft.Subject), checkMode(cmd, client, draft.Subject, "IMPORT")
}

// checkDelete is the dry run of the deletion of SUBJECT[:VERSION].
func checkDelete(cmd *cobra.Command, client *sr.Client, arg string, permanent bool) error {
	get := func(path string, out any) error {
		return callRegistry(cmd.Context(), client, http.MethodGet, path, nil, out)
	}
	subject, version, one := subjects.SplitVersion(arg)
	path := subjects.Path(subject) + "/versions"
	var versions []int32
	if err := get(fmt.Sprint(path, "?deleted=", permanent), &versions); err != nil {
		return err
	}
	if one && version < 0 && permanent {
		if err := subjects.CheckLatest(subject, get); err != nil {
			return err
		}
	}
	if one {
		var found struct{ Version int32 }
		if err := get(fmt.Sprint(versionPath(arg), "?deleted=", permanent), &found); err != nil {
			return err
		}
		versions = []int32{found.Version}
	}
	for _, v := range versions {
		var ids []int32
		if err := get(fmt.Sprintf("%s/%d/referencedby", path, v), &ids); err != nil && !notFound(err) {
			return err
		}
		if len(ids) > 0 {
			return fmt.Errorf("version %d of %s has references from the schemas with the ids %s", v, subject, command.JoinIDs(ids))
		}
	}
	if err := checkMode(cmd, client, subject); err != nil {
		return err
	}
	return command.Would(cmd, "delete %s of %s: %s", command.Plural(int64(len(versions)), "version"), subject, command.JoinIDs(versions))
}

// checkImport is the dry run of a planned import: no id may have another schema.
func checkImport(cmd *cobra.Command, client *sr.Client, all []exportedSchema) error {
	dense := func(text string) string { return strings.Join(strings.Fields(text), "") }
	err := parallel.Each(cmd.Context(), all, parallel.Requests, func(ctx context.Context, s exportedSchema) error {
		var id storedSchema
		path := fmt.Sprintf("/schemas/ids/%d?subject=%s", s.ID, url.QueryEscape(contextOf.FindString(s.Subject)))
		if err := callRegistry(ctx, client, http.MethodGet, path, nil, &id); err != nil && !notFound(err) {
			return ExplainRegistry(err)
		}
		if id.Text != "" && dense(id.Text) != dense(s.Text) {
			return fmt.Errorf("%s version %d: the id %d has another schema there", s.Subject, s.Version, s.ID)
		}
		return nil
	})
	if err != nil {
		return err
	}
	command.Unchecked(cmd, "the syntax and the references of new schemas, and whether modes may change")
	return command.Would(cmd, "register %s", command.Plural(int64(len(all)), "schema"))
}

// contextOf matches the context at the start of a subject. Each context has its own ids.
var contextOf = regexp.MustCompile(`^:\.[^:]*:`)

package schema

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// exportedSchema is a line of an export.
type exportedSchema struct {
	storedSchema
	Deleted       bool   `json:"deleted,omitempty"`
	Compatibility string `json:"compatibility,omitempty"` // the level that applies to the subject
	// MaxID is the highest id that the context has assigned, if the export lacks its schema. Records may still carry that id.
	MaxID int `json:"maxId,omitempty"`
}

type subjectVersion struct {
	subject string
	version int
}

func (s storedSchema) key() subjectVersion { return subjectVersion{s.Subject, s.Version} }

// allVersions includes soft-deleted versions, because records still carry their ids. Not every registry marks them in a listing,
// so it compares two listings.
func allVersions(ctx context.Context, client *sr.Client, args []string) ([]exportedSchema, error) {
	all, err := stored(ctx, client, url.Values{"deleted": {"true"}}, args)
	if err != nil {
		return nil, err
	}
	active, err := stored(ctx, client, url.Values{}, args)
	if err != nil {
		return nil, err
	}
	isActive := make(map[subjectVersion]bool)
	for _, s := range active {
		isActive[s.key()] = true
	}
	versions := make([]exportedSchema, len(all))
	for i, s := range all {
		versions[i] = exportedSchema{storedSchema: s, Deleted: !isActive[s.key()]}
	}
	return versions, nil
}

// levelOf returns the compatibility level that applies to a subject.
func levelOf(ctx context.Context, client *sr.Client, subject string) (string, error) {
	var config struct{ CompatibilityLevel string }
	err := callRegistry(ctx, client, http.MethodGet, "/config/"+url.PathEscape(subject)+"?defaultToGlobal=true", nil, &config)
	return config.CompatibilityLevel, err
}

func addLevels(ctx context.Context, client *sr.Client, all []exportedSchema) error {
	versions := make(map[string][]*exportedSchema)
	for i, s := range all {
		versions[s.Subject] = append(versions[s.Subject], &all[i])
	}
	return parallel.Each(ctx, slices.Sorted(maps.Keys(versions)), parallel.Requests, func(ctx context.Context, subject string) error {
		level, err := levelOf(ctx, client, subject)
		if err != nil && !notFound(err) {
			return fmt.Errorf("the compatibility level of %s: %w", subject, ExplainRegistry(err))
		}
		for _, s := range versions[subject] {
			s.Compatibility = level
		}
		return nil
	})
}

// maxIDInContext returns the highest id that was assigned in the context of a schema, or 0 if the registry does not say.
func maxIDInContext(ctx context.Context, client *sr.Client, s exportedSchema) (int, error) {
	var response struct{ MaxID int }
	path := fmt.Sprintf("/schemas/ids/%d?fetchMaxId=true&subject=%s", s.ID, url.QueryEscape(s.Subject))
	err := callRegistry(ctx, client, http.MethodGet, path, nil, &response)
	return response.MaxID, err
}

// addMaxIDs sets MaxID in the schema with the highest id of each context.
func addMaxIDs(ctx context.Context, client *sr.Client, all []exportedSchema) error {
	highest := make(map[string]*exportedSchema)
	for i, s := range all {
		if name := contextOf.FindString(s.Subject); highest[name] == nil || s.ID > highest[name].ID {
			highest[name] = &all[i]
		}
	}
	return parallel.Each(ctx, slices.Collect(maps.Values(highest)), parallel.Requests, func(ctx context.Context, s *exportedSchema) error {
		id, err := maxIDInContext(ctx, client, *s)
		if err != nil {
			return ExplainRegistry(err)
		}
		if id > s.ID {
			s.MaxID = id
		}
		return nil
	})
}

func exportCommand() *cobra.Command {
	var r RegistryFlag
	cmd := &cobra.Command{
		Use:   "export [PREFIX]",
		Short: "Write all schemas as lines of JSON, with their ids and versions",
		Long: `Export writes every version of every subject to stdout, or of those whose names begin with a prefix. "schema import" loads
the output into any other schema registry, with the same ids. It includes soft-deleted versions and each subject's compatibility level.`,
		Example: "  millrace schema export > schemas.json",
		Args:    command.Arguments(0, 1, "the first letters of subjects"),
		RunE: r.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			all, err := allVersions(cmd.Context(), client, args)
			if err != nil {
				return err
			}
			if len(all) == 0 {
				// Verdict: harmless.
				command.Warn(cmd, "no subject matches, so the export is empty")
			}
			if err := addLevels(cmd.Context(), client, all); err != nil {
				cmd.PrintErrf("Warning: the export lacks compatibility levels, beginning with %v\n", err)
			}
			if err := addMaxIDs(cmd.Context(), client, all); err != nil {
				cmd.PrintErrf("Warning: the export lacks the highest id that was assigned: %v\n", err)
			}
			out := bufio.NewWriter(cmd.OutOrStdout())
			for _, s := range all {
				if err := command.PrintJSON(out, s); err != nil {
					return err
				}
			}
			return out.Flush()
		}),
	}
	r.Flag(cmd)
	new(command.OutputFlag).Flag(cmd, "lines")
	cmd.Flag("output").Usage = "both print one object of JSON in each line"
	return cmd
}

func importCommand() *cobra.Command {
	var r RegistryFlag
	cmd := &cobra.Command{
		Use:   "import [FILE]",
		Short: "Register what export has written, with the same ids and versions",
		Long: `Import reads lines of "schema export" from a file or stdin. Each subject is in mode IMPORT meanwhile. A version that has
another id there, or an id that has another schema, is an error, and nothing is overwritten. Versions are soft-deleted or active as in
the export. New subjects get the exported compatibility level.`,
		Example: "  millrace schema import schemas.json --registry http://new:8081",
		Args:    command.Arguments(0, 1, "the path of a file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			in, name := cmd.InOrStdin(), "stdin"
			if len(args) > 0 && args[0] != "-" {
				f, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer f.Close()
				in, name = f, args[0]
			}
			all, err := readExport(in, name)
			if err != nil {
				return err
			}
			client, err := r.Client()
			if err != nil {
				return err
			}
			job, err := planImport(cmd, client, all)
			if err != nil {
				return err
			}
			if command.DryRun(cmd) {
				return checkImport(cmd, client, all)
			}
			return job.run()
		},
	}
	r.Flag(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

func readExport(in io.Reader, name string) ([]exportedSchema, error) {
	data, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}
	text, err := smallfile.Text(data, smallfile.NoComments)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var all []exportedSchema
	d := json.NewDecoder(strings.NewReader(text))
	for line := 1; ; line++ {
		var s exportedSchema
		switch err := d.Decode(&s); {
		case err == io.EOF:
			return all, nil
		case err != nil:
			return nil, fmt.Errorf("schema %d of %s: %w", line, name, err)
		case s.Subject == "" || s.Version < 1 || s.ID < 1:
			return nil, fmt.Errorf("schema %d of %s has no subject, version or id; `millrace schema export` writes them", line, name)
		}
		all = append(all, s)
	}
}

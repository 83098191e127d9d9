package schema

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

func exportCommand() *cobra.Command {
	var r RegistryFlag
	cmd := &cobra.Command{
		Use:   "export [PREFIX]",
		Short: "Write all schemas as lines of JSON, with their ids and versions",
		Long: `Export writes every version of every subject to stdout, or of those whose names begin with a prefix. "schema import" reads
it: into another registry of any make, with the same ids.`,
		Example: "  millrace schema export > schemas.json",
		Args:    command.Arguments(0, 1, "the first letters of subjects"),
		RunE: r.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			all, err := stored(cmd.Context(), client, url.Values{}, args)
			if err != nil {
				return err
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
		Long: `Import reads lines of "schema export" from a file or stdin. Each subject is in mode IMPORT meanwhile. What is there already
with the same id stays; an id that has another schema there is an error, and nothing is overwritten.`,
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
			if command.DryRun(cmd) {
				return checkImport(cmd, client, all)
			}
			return importSchemas(cmd, client, all)
		},
	}
	r.Flag(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

func readExport(in io.Reader, name string) ([]storedSchema, error) {
	var all []storedSchema
	d := json.NewDecoder(in)
	for line := 1; ; line++ {
		var s storedSchema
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

// importSchemas registers schemas, each after those that it refers to.
func importSchemas(cmd *cobra.Command, client *sr.Client, all []storedSchema) (err error) {
	modes := make(map[string]string) // what each subject had before
	defer func() {
		for subject, mode := range modes {
			path, method, body := "/mode/"+url.PathEscape(subject), http.MethodDelete, any(nil)
			if mode != "" {
				method, body = http.MethodPut, map[string]string{"mode": mode}
			}
			if e := ask(cmd.Context(), client, method, path, body, nil); e != nil && err == nil {
				err = fmt.Errorf("the mode of %s is still IMPORT: %w", subject, ExplainRegistry(e))
			}
		}
	}()
	type version struct {
		subject string
		number  int
	}
	coming, moved := make(map[version]bool), 0
	for _, s := range all {
		coming[version{s.Subject, s.Version}] = true
	}
	for len(all) > 0 {
		var later []storedSchema
		for _, s := range all {
			waits := false
			for _, r := range s.References {
				waits = waits || coming[version{r.Subject, r.Version}]
			}
			if waits {
				later = append(later, s)
				continue
			}
			if _, known := modes[s.Subject]; !known {
				if modes[s.Subject], err = startImport(cmd, client, s.Subject); err != nil {
					return err
				}
			}
			if err := ask(cmd.Context(), client, http.MethodPost, "/subjects/"+url.PathEscape(s.Subject)+"/versions", s, nil); err != nil {
				return fmt.Errorf("%s version %d: %w", s.Subject, s.Version, ExplainRegistry(err))
			}
			delete(coming, version{s.Subject, s.Version})
			moved++
		}
		if len(later) == len(all) {
			return fmt.Errorf("%s version %d refers to a schema that refers to it", later[0].Subject, later[0].Version)
		}
		all = later
	}
	cmd.Printf("Registered %s of %s.\n", command.Plural(int64(moved), "schema"), command.Plural(int64(len(modes)), "subject"))
	return nil
}

// startImport puts a subject into mode IMPORT and returns the mode of its own that it had, "" for none.
func startImport(cmd *cobra.Command, client *sr.Client, subject string) (string, error) {
	var old struct {
		Mode string `json:"mode"`
	}
	path := "/mode/" + url.PathEscape(subject)
	err := ask(cmd.Context(), client, http.MethodGet, path, nil, &old)
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.ErrorCode == 40409 {
		err = nil
	}
	if err == nil {
		err = ask(cmd.Context(), client, http.MethodPut, path+"?force=true", map[string]string{"mode": "IMPORT"}, nil)
	}
	return old.Mode, ExplainRegistry(err)
}

// Package schema is `millrace schema`.
package schema

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/system/smallfile"
	"github.com/millrace-io/millrace/registry/format"
)

func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "schema",
		GroupID: command.ClientGroup,
		Short:   "List, register, compare and move schemas",
		RunE:    command.Parent,
	}
	cmd.AddCommand(listCommand(), showCommand(), registerCommand(), checkCommand(), diffCommand(), deleteCommand(), exportCommand(), importCommand())
	cmd.AddCommand(compatibilityCommand())
	return cmd
}

// storedSchema is a schema as the registry lists it, and as export writes it.
type storedSchema struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
	ID      int    `json:"id"`
	format.Schema
}

func (s *storedSchema) fill() {
	if s.Type == "" {
		s.Type = format.Avro
	}
}

// stored lists the schemas of all subjects, or of those that begin with the command's argument.
func stored(ctx context.Context, client *sr.Client, query url.Values, args []string) (all []storedSchema, err error) {
	query.Set("subjectPrefix", ":*:")
	if len(args) > 0 {
		query.Set("subjectPrefix", args[0])
	}
	err = callRegistry(ctx, client, http.MethodGet, "/schemas?"+query.Encode(), nil, &all)
	for i := range all {
		all[i].fill()
	}
	return all, ExplainRegistry(err)
}

// Read reads a schema file. Its type follows from its name, unless it is given.
func Read(file, kind string) (s format.Schema, err error) {
	if s.Text, err = smallfile.ReadText(file, smallfile.Slashes); err != nil {
		return s, err
	}
	switch kind = strings.ToUpper(kind); kind {
	case "AVRO", "JSON", "PROTOBUF":
		s.Type = format.Type(kind)
	case "":
		s.Type = subjects.TypeOf(file, s.Text)
	default:
		return s, command.Usagef("--type is %q; it is avro, json or protobuf", kind)
	}
	return s, nil
}

// schemaFileFlags are those of commands that take a schema file.
type schemaFileFlags struct {
	RegistryFlag
	kind       string
	references []string
	normalize  bool
}

func (f *schemaFileFlags) flags(cmd *cobra.Command) {
	f.Flag(cmd)
	cmd.Flags().StringVar(&f.kind, "type", "", "avro, json or protobuf (default by the name of the file: .avsc, .json, .proto)")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil, "a schema that this one refers to, as `NAME=SUBJECT:VERSION`; may be repeated")
	cmd.Flags().BoolVar(&f.normalize, "normalize", false, "normalize the schema, so that equivalent schemas count as identical")
	cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions([]string{"avro", "json", "protobuf"}, cobra.ShellCompDirectiveNoFileComp))
}

func (f *schemaFileFlags) read(file string) (format.Schema, error) {
	s, err := Read(file, f.kind)
	if err != nil {
		return s, err
	}
	s.References, err = References(f.references)
	return s, err
}

func listCommand() *cobra.Command {
	var r RegistryFlag
	var out command.OutputFlag
	cmd := &cobra.Command{
		Use:     "list [PREFIX]",
		Short:   "List the subjects with their latest schemas",
		Example: "  millrace schema list\n  millrace schema list orders- --output json",
		Args:    command.Arguments(0, 1, "the first letters of subjects"),
		RunE: r.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			all, err := stored(cmd.Context(), client, url.Values{"latestOnly": {"true"}}, args)
			if err != nil {
				return err
			}
			list := out.Listing(cmd, "SUBJECT", "TYPE", ">VERSION", ">ID")
			for _, s := range all {
				list.Add(s, s.Subject, s.Type, s.Version, s.ID)
			}
			if len(all) == 0 && len(args) > 0 {
				// Verdict: harmless.
				command.Warn(cmd, "no subject begins with "+args[0])
			}
			return list.End("")
		}),
	}
	r.Flag(cmd)
	out.Flag(cmd, "table")
	return cmd
}

func showCommand() *cobra.Command {
	var r RegistryFlag
	var out command.OutputFlag
	var id int
	cmd := &cobra.Command{
		Use:     "show SUBJECT[:VERSION]",
		Short:   "Print a schema",
		Example: "  millrace schema show orders-value\n  millrace schema show orders-value:3 --output json\n  millrace schema show --id 17",
		Args:    command.Arguments(0, 1, "a subject"),
		RunE: r.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			var s storedSchema
			path := fmt.Sprintf("/schemas/ids/%d", id)
			if id == 0 {
				if len(args) == 0 {
					return command.Usagef("say which schema: SUBJECT, SUBJECT:VERSION or --id ID")
				}
				path = versionPath(args[0])
			}
			if err := callRegistry(cmd.Context(), client, http.MethodGet, path, nil, &s); err != nil {
				return explainSubject(cmd.Context(), client, strings.Join(args, ""), err)
			}
			s.fill()
			if s.ID == 0 {
				s.ID = id
			}
			if out.JSON {
				return command.PrintJSON(cmd.OutOrStdout(), s)
			}
			text := []byte(s.Text)
			if s.Type != format.Protobuf {
				var b bytes.Buffer
				if json.Indent(&b, text, "", "  ") == nil {
					text = b.Bytes()
				}
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), strings.TrimSuffix(string(text), "\n"))
			return err
		}),
	}
	r.Flag(cmd)
	out.Flag(cmd, "text")
	cmd.Flags().IntVar(&id, "id", 0, "the id of the schema, in place of a subject")
	cmd.Flags().Lookup("id").DefValue = "0"
	cmd.ValidArgsFunction = command.CompleteFrom(1, r.subjectNames)
	return cmd
}

func versionPath(text string) string {
	subject, version, found := subjects.SplitVersion(text)
	if !found || version < 0 {
		return "/subjects/" + url.PathEscape(subject) + "/versions/latest"
	}
	return fmt.Sprintf("/subjects/%s/versions/%d", url.PathEscape(subject), version)
}

func registerCommand() *cobra.Command {
	var f schemaFileFlags
	cmd := &cobra.Command{
		Use:     "register SUBJECT FILE",
		Short:   "Register a schema as the next version of a subject",
		Example: "  millrace schema register orders-value order.avsc\n  millrace schema register orders-value order.proto --reference item.proto=items:2",
		Args:    command.Arguments(2, 2, "a subject and a schema file"),
		RunE: f.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			s, err := f.read(args[1])
			if err != nil {
				return err
			}
			draft := subjects.Draft{Subject: args[0], Schema: s, Normalize: f.normalize}
			if command.DryRun(cmd) {
				outcome, err := CheckRegister(cmd, client, args[1], draft)
				if err == nil {
					cmd.Println(outcome)
				}
				return err
			}
			made, err := draft.Register(cmd.Context(), client)
			if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.StatusCode == http.StatusConflict {
				if compatible, reasons, err := draft.Check(cmd.Context(), client); err == nil && !compatible {
					return incompatible(args[1], args[0], reasons)
				}
			}
			if err != nil {
				return fmt.Errorf("%s: %w", args[1], ExplainRegistry(err))
			}
			cmd.Printf("%s is version %d of %s, with the id %d.\n", args[1], made.Version, args[0], made.ID)
			return nil
		}),
	}
	f.flags(cmd)
	command.DryRunFlag(cmd)
	cmd.ValidArgsFunction = command.CompleteFrom(1, f.subjectNames)
	return cmd
}

func checkCommand() *cobra.Command {
	var out command.OutputFlag
	var f schemaFileFlags
	cmd := &cobra.Command{
		Use:   "check SUBJECT FILE",
		Short: "Check whether a schema is compatible with a subject",
		Long: `Check asks the registry whether a schema is compatible with the existing versions, under the subject's compatibility
level. It registers nothing, and exits with 1 if the schema is incompatible.`,
		Example: "  millrace schema check orders-value order.avsc",
		Args:    command.Arguments(2, 2, "a subject and a schema file"),
		RunE: f.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			s, err := f.read(args[1])
			if err != nil {
				return err
			}
			compatible, reasons, err := subjects.Draft{Subject: args[0], Schema: s, Normalize: f.normalize}.Check(cmd.Context(), client)
			if err != nil {
				return ExplainRegistry(err)
			}
			v := checkResult{args[0], compatible, command.List(reasons)}
			if compatible && warnIfMissing(cmd, client, args[0]) {
				return out.Print(cmd, v, fmt.Sprintf("%s can be the first version of %s; there is none to compare it with.\n", args[1], args[0]))
			}
			if compatible {
				return out.Print(cmd, v, fmt.Sprintf("%s can be the next version of %s.\n", args[1], args[0]))
			}
			return errors.Join(out.Print(cmd, v, ""), incompatible(args[1], args[0], reasons))
		}),
	}
	f.flags(cmd)
	out.Flag(cmd, "text")
	cmd.ValidArgsFunction = command.CompleteFrom(1, f.subjectNames)
	return cmd
}

// checkResult is what `schema check --output json` prints.
type checkResult struct {
	Subject    string   `json:"subject"`
	Compatible bool     `json:"compatible"`
	Reasons    []string `json:"reasons"`
}

// incompatible is the error of a schema that the subject's compatibility level refuses.
func incompatible(file, subject string, reasons []string) error {
	return errors.New(strings.Join(append([]string{file + " cannot be the next version of " + subject + ":"}, reasons...), "\n"))
}

// warnIfMissing warns of a subject without versions, and reports whether it did.
func warnIfMissing(cmd *cobra.Command, client *sr.Client, subject string) bool {
	err := callRegistry(cmd.Context(), client, http.MethodGet, subjects.Path(subject)+"/versions", nil, new([]int))
	if notFound(err) {
		// Verdict: harmless.
		command.Warn(cmd, explainSubject(cmd.Context(), client, subject, err).Error())
	}
	return notFound(err)
}

// explainSubject explains an error about SUBJECT[:VERSION]. For an unknown subject it suggests similar ones.
func explainSubject(ctx context.Context, client *sr.Client, arg string, err error) error {
	const subjectNotFound = 40401
	if refusal, ok := errors.AsType[*sr.ResponseError](err); !ok || refusal.ErrorCode != subjectNotFound {
		return ExplainRegistry(err)
	}
	subject, _, _ := subjects.SplitVersion(arg)
	all, _ := client.Subjects(ctx) // without the list there is no suggestion
	near := slices.DeleteFunc(slices.Clone(all), func(s string) bool { return s != subject+"-value" && s != subject+"-key" })
	if similar := config.Nearest(subject, slices.Values(all)); len(near) == 0 && similar != "" {
		near = []string{similar}
	}
	if len(near) == 0 {
		return fmt.Errorf("there is no subject %q; `millrace schema list` lists the subjects", subject)
	}
	return fmt.Errorf("there is no subject %q; did you mean %s?", subject, strings.Join(near, " or "))
}

func diffCommand() *cobra.Command {
	var out command.OutputFlag
	var f schemaFileFlags
	cmd := &cobra.Command{
		Use:   "diff OLD NEW",
		Short: "Show the incompatibilities between two schemas",
		Long: `Diff compares two schemas, each a file or SUBJECT[:VERSION], in both directions: what readers with the new one cannot read of
old records (backward), and what readers with the old one cannot read of new records (forward). It exits with 1 if it finds an
incompatibility.`,
		Example: "  millrace schema diff orders-value order.avsc\n  millrace schema diff orders-value:1 orders-value:3",
		Args:    command.Arguments(2, 2, "two schemas, each a file or SUBJECT:VERSION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			registry, err := f.Dial()
			if err != nil {
				return err
			}
			var both [2]format.Parsed
			var kinds [2]format.Type
			for i, arg := range args {
				var s format.Schema
				if _, err := os.Stat(arg); err == nil {
					s, err = f.read(arg)
					if err != nil {
						return err
					}
				} else {
					var stored storedSchema
					if err := callRegistry(cmd.Context(), registry.Client(), http.MethodGet, versionPath(arg), nil, &stored); err != nil {
						return fmt.Errorf("%s: %w", arg, explainSubject(cmd.Context(), registry.Client(), arg, err))
					}
					stored.fill()
					s = stored.Schema
				}
				if both[i], err = registry.Parse(cmd.Context(), s); err != nil {
					return fmt.Errorf("%s: %w", arg, ExplainRegistry(err))
				}
				kinds[i] = s.Type
			}
			if kinds[0] != kinds[1] {
				return fmt.Errorf("%s is of type %s and %s of type %s: neither reads records of the other", args[0], kinds[0], args[1], kinds[1])
			}
			return printDifferences(cmd, out, both[0], both[1])
		},
	}
	f.flags(cmd)
	out.Flag(cmd, "text")
	return cmd
}

func printDifferences(cmd *cobra.Command, out command.OutputFlag, old, new format.Parsed) error {
	found := false
	w, byDirection := &strings.Builder{}, map[string][]string{}
	for _, direction := range []struct {
		what           string
		reader, writer format.Parsed
		names          [2]string
	}{
		{"backward: new readers, old records", new, old, [2]string{"new", "old"}},
		{"forward: old readers, new records", old, new, [2]string{"old", "new"}},
	} {
		key, _, _ := strings.Cut(direction.what, ":")
		byDirection[key] = []string{}
		differences := direction.reader.Differences(direction.writer, false)
		if len(differences) == 0 {
			fmt.Fprintf(w, "%s: all can be read\n", direction.what)
			continue
		}
		found = true
		fmt.Fprintf(w, "%s:\n", direction.what)
		for _, d := range differences {
			sentence := subjects.Sentence(d.Describe(direction.names[0], direction.names[1]))
			byDirection[key] = append(byDirection[key], sentence)
			fmt.Fprintf(w, "  %s\n", sentence)
		}
	}
	if err := out.Print(cmd, byDirection, w.String()); err != nil {
		return err
	}
	if found {
		return command.ExitCode(1)
	}
	return nil
}

func deleteCommand() *cobra.Command {
	var r RegistryFlag
	var permanent bool
	var yes command.YesFlag
	cmd := &cobra.Command{
		Use:   "delete SUBJECT[:VERSION]",
		Short: "Delete a version, or all of a subject",
		Long: `Delete soft-deletes schemas: records with their ids can still be read, and a schema that is registered again gets the same id.
With --permanent they are gone, and records with their ids cannot be read any more. It asks for confirmation on a terminal, but not in a script.`,
		Example: "  millrace schema delete orders-value:3\n  millrace schema delete orders-value --permanent",
		Args:    command.Arguments(1, 1, "a subject"),
		RunE: r.run(func(cmd *cobra.Command, client *sr.Client, args []string) error {
			if command.DryRun(cmd) {
				return explainSubject(cmd.Context(), client, args[0], checkDelete(cmd, client, args[0], permanent))
			}
			if permanent {
				if err := yes.Confirm(cmd, "Delete %s permanently? Records with its schemas can no longer be read.", args[0]); err != nil {
					return err
				}
			}
			subject, version, found := subjects.SplitVersion(args[0])
			path := "/subjects/" + url.PathEscape(subject)
			if found {
				path = versionPath(args[0])
			}
			var err error
			get := func(path string, out any) error {
				return callRegistry(cmd.Context(), client, http.MethodGet, path, nil, out)
			}
			if permanent && found && version < 0 { // after the first request, "latest" names the version before it
				if err := subjects.CheckLatest(subject, get); err != nil {
					return explainSubject(cmd.Context(), client, args[0], err)
				}
				err = callRegistry(cmd.Context(), client, http.MethodDelete, path, nil, &version)
				path = fmt.Sprintf("%s/versions/%d", subjects.Path(subject), version)
			} else {
				err = callRegistry(cmd.Context(), client, http.MethodDelete, path, nil, nil)
			}
			if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && permanent && (refusal.ErrorCode == 40404 || refusal.ErrorCode == 40406) {
				err = nil // it is marked already
			}
			if err == nil && permanent {
				err = callRegistry(cmd.Context(), client, http.MethodDelete, path+"?permanent=true", nil, nil)
			}
			if refusal, ok := errors.AsType[*sr.ResponseError](err); ok && refusal.ErrorCode == subjects.ReferenceExists {
				named := ""
				if found {
					named = strconv.Itoa(version)
				}
				return fmt.Errorf("%s was not deleted: %w", args[0], subjects.Referenced(subjects.Referrers(subject, named, get)))
			}
			if err != nil {
				return explainSubject(cmd.Context(), client, args[0], err)
			}
			if found && version > 0 {
				cmd.Printf("Deleted version %d of %s.\n", version, subject)
			} else {
				cmd.Printf("Deleted %s.\n", args[0])
			}
			return nil
		}),
	}
	r.Flag(cmd)
	yes.Flag(cmd)
	cmd.Flags().BoolVar(&permanent, "permanent", false, "delete permanently: records with these ids cannot be read any more")
	command.DryRunFlag(cmd)
	cmd.ValidArgsFunction = command.CompleteFrom(1, r.subjectNames)
	return cmd
}

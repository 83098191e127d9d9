package connect

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connectors/elastic"
	"github.com/millrace-io/millrace/internal/connectors/logs/logstash"
)

func LogsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "logs", GroupID: command.ClientGroup, Short: "Ship application logs to Elasticsearch or OpenSearch",
		Long: `Logs sets up connectors for common log formats: a source writes the raw lines to a topic, and a sink parses and indexes them.
"millrace connect" manages these connectors, and "millrace connect from-logstash" migrates a pipeline of your own.
For the segment files of partitions, see "millrace log".`,
		Example: `  millrace logs recipes
  millrace logs add nginx /var/log/nginx/access.log --to http://localhost:9200`,
		Args: cobra.ArbitraryArgs, RunE: command.Parent,
	}
	var out command.OutputFlag
	recipes := &cobra.Command{
		Use: "recipes", Short: "List the formats that logs add knows", Example: "  millrace logs recipes", Args: command.Arguments(0, 0, "no argument"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			t := out.Listing(cmd, "RECIPE", "READS")
			for _, r := range logstash.Recipes() {
				t.Add(map[string]string{"recipe": r.Name, "reads": r.Doc}, r.Name, r.Doc)
			}
			return t.End("")
		},
	}
	var name string
	show := &cobra.Command{
		Use: "show RECIPE", Short: "Print the pipeline of a recipe, to copy and change", Example: "  millrace logs show nginx > nginx.conf",
		Args: command.Arguments(1, 1, "the name of a recipe"), ValidArgsFunction: completeRecipes,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := logstash.FindRecipe(args[0])
			if err == nil {
				pipeline := r.Pipeline(cmp.Or(name, r.Name))
				err = out.Print(cmd, map[string]string{"recipe": r.Name, "pipeline": pipeline}, pipeline)
			}
			return err
		},
	}
	show.Flags().StringVar(&name, "name", "", "the `NAME` that logs add gets, for the data stream (default: that of the recipe)")
	out.Flag(recipes, "table")
	out.Flag(show, "text")
	cmd.AddCommand(logsAddCommand(), recipes, show)
	return cmd
}

func completeRecipes(_ *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	for _, r := range logstash.Recipes() {
		names = append(names, r.Name+"\t"+r.Doc)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// logsAdder implements `logs add`.
type logsAdder struct {
	Setup
	to, name, pipeline, zone string
	retention                string
	settings                 []string
	noTemplate               bool
}

func logsAddCommand() *cobra.Command {
	var a logsAdder
	cmd := &cobra.Command{
		Use: "add RECIPE PLACE… --to URL", Short: "Follow files or listen on a port, and index the parsed lines",
		Long: `Add creates a source for the inputs and a sink with the pipeline of the recipe. An input is a file, a glob, a directory with
*.log files, or tcp:PORT, udp:PORT, http:PORT or beats:PORT. A port is bound to 127.0.0.1 only, unless it has a host before it.

If the search cluster has no index template for the data stream, add creates one, and then needs --retention. If you run it again
with the same name, it adds inputs and keeps the pipeline.`,
		Example: `  millrace logs add nginx /var/log/nginx/access.log --to http://localhost:9200
  millrace logs add syslog udp:0.0.0.0:5514 --to https://USER:PASSWORD@search:9200
  millrace logs add java '/srv/shop/logs/*.log' --name shop --pipeline shop.conf --to http://localhost:9200`,
		Args: command.Arguments(2, 1<<16, "a recipe, and a file or a port"), ValidArgsFunction: completeRecipes,
		RunE: func(cmd *cobra.Command, args []string) error { return a.run(cmd, args[0], args[1:]) },
	}
	f := cmd.Flags()
	f.StringVar(&a.to, "to", "", "the `URL` of Elasticsearch or OpenSearch; with credentials as https://USER:PASSWORD@HOST:PORT")
	f.StringVar(&a.name, "name", "", "the `NAME` used in the names of the topic, the connectors and the data stream (default: that of the recipe)")
	f.StringVar(&a.pipeline, "pipeline", "", "a `FILE` with a pipeline to run instead of the recipe's")
	f.StringVar(&a.zone, "timezone", "", "the time `ZONE` for timestamps without one (default: that of this machine)")
	f.StringArrayVar(&a.settings, "set", nil, "a setting of the sink as `KEY=VALUE`, such as connection.api.key=…")
	f.BoolVar(&a.noTemplate, "no-template", false, "do not check or create the index template")
	f.StringVar(&a.retention, "retention", "", "the `DAYS` after which documents are deleted, such as 30d, or forever; for a new index template")
	command.Exclusive(cmd, "retention", "no-template")
	a.Flags(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

// parseRetention reads the value of --retention.
func parseRetention(text string) (elastic.Retention, error) {
	switch number, inDays := strings.CutSuffix(text, "d"); {
	case text == "":
		return 0, nil
	case text == "forever":
		return elastic.Forever, nil
	case inDays:
		if days, err := strconv.ParseUint(number, 10, 16); err == nil && days > 0 {
			return elastic.Retention(days), nil
		}
	}
	return 0, command.Usagef("--retention is %q; it is a number of days, such as 30d, or forever", text)
}

func (a *logsAdder) run(cmd *cobra.Command, recipe string, sources []string) error {
	r, err := logstash.FindRecipe(recipe)
	if err != nil {
		return err
	}
	if a.to == "" {
		return command.Usagef("millrace logs add needs --to, the URL of Elasticsearch or OpenSearch")
	}
	if err := logstash.CheckZone(a.zone); err != nil {
		return command.Usagef("--timezone: %v", err)
	}
	keep, err := parseRetention(a.retention)
	if err != nil {
		return err
	}
	guessed, zoneNote := logstash.GuessZone()
	plan, err := r.Plan(cmp.Or(a.name, r.Name), sources, a.to, cmp.Or(a.zone, guessed))
	if err != nil {
		return command.Usagef("%w", err)
	}
	if err := a.merge(cmd, plan); err != nil {
		return err
	}
	if a.zone != "" || plan.Sink["transforms.parse.timezone"] != cmp.Or(guessed, "UTC") {
		zoneNote = ""
	} else if guessed != "" {
		zoneNote = cmp.Or(zoneNote, "Times without a zone are read in "+guessed+", the zone of this machine; --timezone names another.")
	}
	if name := cmp.Or(a.name, r.Name); name != r.Name && r.WritesDefaultStream(plan.Sink["transforms.parse.pipeline"]) {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the pipeline writes to the data stream of %s, not to %s. "+
			"Start from `millrace logs show %[1]s --name %[3]s`.\n", r.Name, plan.Stream, name)
	}
	orderNote := plan.KeepOrder()
	connectors := append(slices.Clone(plan.Sources), plan.Sink)
	for _, props := range connectors {
		if faults, err := a.Validate(cmd, props); err != nil {
			return err
		} else if faults != nil {
			return errors.New(strings.Join(faults, "\n"))
		}
	}
	if command.DryRun(cmd) {
		if !a.noTemplate {
			command.Unchecked(cmd, "the template of the data stream")
		}
		return command.Would(cmd, "configure %d connectors. %s into topic %s",
			len(connectors), describeSources(cmd, plan.Sources), plan.Topic)
	}
	var sentences []string
	if !a.noTemplate {
		sentences, err = elastic.PrepareStreams(cmd.Context(), plan.Sink, "millrace-"+plan.Topic, plan.Stream, plan.StreamPattern, keep)
		if errors.Is(err, elastic.ErrNoRetention) {
			return fmt.Errorf("%w\nNothing was created. Give --retention 30d to delete them after 30 days, or --retention forever", err)
		} else if err != nil {
			return fmt.Errorf("cannot use the cluster of --to: %w\nNothing was created. %s", err, adviceFor(err))
		}
	}
	var names []string
	for _, props := range connectors {
		if err := a.Put(cmd, props); err != nil {
			return err
		}
		names = append(names, props["name"])
	}
	out, where := cmd.OutOrStdout(), "Documents go to the data stream "+plan.Stream+"."
	if plan.Sink["transforms.parse.pipeline"] != r.Pipeline(cmp.Or(a.name, r.Name)) {
		where = "Documents go to the output of " + plan.Sink["transforms.parse.pipeline.name"] + "."
	}
	fmt.Fprintf(out, "%s into topic %s. %s\n", describeSources(cmd, plan.Sources), plan.Topic, where)
	for _, sentence := range append(sentences, zoneNote, orderNote) {
		if sentence != "" {
			fmt.Fprintln(out, sentence)
		}
	}
	fmt.Fprintf(out, "The connectors are %s; `millrace connect explain NAME` says how one does.\n", strings.Join(names, " and "))
	return nil
}

// adviceFor says what to do about an error of the first request to the cluster of --to.
func adviceFor(err error) string {
	if _, untrusted := errors.AsType[x509.UnknownAuthorityError](err); untrusted {
		return "Name the certificate of the cluster's authority, such as Elasticsearch's http_ca.crt:\n" +
			"  --set elastic.security.protocol=SSL --set elastic.https.ssl.truststore.location=/PATH/ca.crt"
	}
	if _, invalid := errors.AsType[*tls.CertificateVerificationError](err); invalid {
		return "Use a name that the certificate has, or renew the certificate"
	}
	if _, unreached := errors.AsType[*url.Error](err); unreached {
		return "If only the worker reaches the cluster, give --no-template"
	}
	return "Check the login in --to, and the settings of --set"
}

// merge lays the plan over the connectors that exist, and the flags over both. The files of a source add up.
func (a *logsAdder) merge(cmd *cobra.Command, plan *logstash.Plan) error {
	for _, props := range append(slices.Clone(plan.Sources), plan.Sink) {
		stored, err := a.Stored(cmd, props["name"])
		if err != nil {
			return err
		}
		for key, value := range stored {
			switch {
			case key == "paths":
				paths := strings.Split(value+","+props[key], ",")
				slices.Sort(paths)
				props[key] = strings.Join(slices.Compact(paths), ",")
			case strings.HasPrefix(key, "connection.") && stored["connection.url"] != props["connection.url"]: // a login is for one cluster
			case props[key] != "" && (strings.HasPrefix(key, "connection.") || key == "host" || key == "transforms.parse.timezone" && a.zone != ""):
			default:
				props[key] = value
			}
		}
	}
	more, err := command.KeyValues("--set", a.settings)
	if err != nil {
		return err
	}
	if a.pipeline != "" {
		more["transforms.parse.pipeline"] = "@" + a.pipeline
	}
	if err := worker.ReadValues(more, "."); err != nil {
		return err
	}
	maps.Copy(plan.Sink, more)
	return nil
}

// describeSources says what the sources read. It warns of files that this machine lacks, or that this user cannot read.
func describeSources(cmd *cobra.Command, sources []map[string]string) string {
	var parts []string
	for _, props := range sources {
		if props["paths"] == "" {
			parts = append(parts, "receiving "+cmp.Or(props["protocol"], "beats")+" on "+net.JoinHostPort(props["host"], props["port"]))
			continue
		}
		files := map[string]bool{}
		for pattern := range strings.SplitSeq(props["paths"], ",") {
			matches, _ := filepath.Glob(pattern)
			if matches == nil && !strings.Contains(pattern, "**") {
				fmt.Fprintf(cmd.ErrOrStderr(), "Warning: no file on this machine matches %s yet.\n", pattern)
			}
			for _, path := range matches {
				if files[path] = true; unreadable(path) {
					fmt.Fprintf(cmd.ErrOrStderr(), "Warning: this user may not read %s. The worker's user must.\n", path)
				}
			}
		}
		if strings.Contains(props["paths"], "**") {
			parts = append(parts, "following "+props["paths"])
		} else {
			parts = append(parts, "following "+command.Plural(int64(len(files)), "file"))
		}
	}
	text := strings.Join(parts, " and ")
	return strings.ToUpper(text[:1]) + text[1:]
}

func unreadable(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // opening a pipe would wait
		return false
	}
	f, err := os.Open(path)
	if err == nil {
		f.Close()
	}
	return errors.Is(err, os.ErrPermission)
}

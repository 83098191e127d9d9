package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli/scripts/dial"
)

// propertyFlags are the flags for the properties of a command's client.
type propertyFlags struct {
	file, profile string
	properties    []string
}

// flags adds them to a command: to its own flags, or to those that its subcommands have as well.
func (f *propertyFlags) flags(cmd *cobra.Command, set *pflag.FlagSet, what string) {
	set.StringVar(&f.file, "command-config", "", "a `FILE` of Kafka client properties, such as "+what)
	set.StringVar(&f.profile, "profile", "", "the `NAME` of a cluster on this machine, which `millrace profile list` shows (default $"+profileVariable+")")
	set.StringArrayVarP(&f.properties, "property", "X", nil, "a Kafka client property, as `KEY=VALUE`; overrides --command-config; may be repeated")
	cmd.RegisterFlagCompletionFunc("profile", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return profiles(), cobra.ShellCompDirectiveNoFileComp
	})
	cmd.RegisterFlagCompletionFunc("command-config", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return []string{"properties"}, cobra.ShellCompDirectiveFilterFileExt
	})
	cmd.RegisterFlagCompletionFunc("property", cobra.NoFileCompletions)
}

// propertyFlagsOf returns what a command was given.
func propertyFlagsOf(cmd *cobra.Command) *propertyFlags {
	words, _ := cmd.Flags().GetStringArray("property")
	return &propertyFlags{flagText(cmd, "command-config"), flagText(cmd, "profile"), words}
}

// flagText is the value of a flag, "" where the command does not have it.
func flagText(cmd *cobra.Command, name string) string {
	text, _ := cmd.Flags().GetString(name)
	return text
}

// readProperties are the properties of a command's client.
type readProperties struct {
	dial.Properties
	above   map[string]string // those of --property
	profile chosen            // no name for none
	from    string            // what has bootstrap.servers, for people
}

// read reads the file and the flags.
func (f *propertyFlags) read() (*readProperties, error) {
	r := &readProperties{above: make(map[string]string), from: "--command-config"}
	file := f.file
	switch {
	case file != "" && f.profile != "":
		return nil, usagef("--command-config and --profile do not go together; take one of them")
	case file == "":
		var err error
		if r.profile, err = chooseProfile(f.profile); err != nil {
			return nil, err
		}
		file, r.from = r.profile.file, "the profile "+r.profile.name
	}
	for _, word := range f.properties {
		key, value, ok := strings.Cut(word, "=")
		if !ok {
			return nil, usagef("--property is %q; it is KEY=VALUE", word)
		}
		r.above[strings.TrimSpace(key)] = value
	}
	if r.above["bootstrap.servers"] != "" {
		r.from = "--property"
	}
	var err error
	r.Properties, err = dial.LoadUnder(file, r.above)
	switch {
	case err != nil && file == "":
		return nil, fmt.Errorf("cannot use --property: %w", err)
	case err != nil && r.profile.name != "":
		return nil, fmt.Errorf("cannot read the profile %s: %w", r.profile.name, err)
	case err != nil:
		return nil, fmt.Errorf("cannot read --command-config: %w", err)
	}
	return r, nil
}

// connection are the flags by which a command finds its cluster.
type connection struct {
	propertyFlags
	bootstrap, controller string

	// What load has found out.
	called  string // how this binary is called again
	address string // where the cluster is looked for
	source  string // what named the address, unless it was a flag or nothing
}

// flags adds them to a command.
func (c *connection) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&c.bootstrap, "bootstrap-server", "b", "", "the brokers to ask first, as HOST:PORT with commas between (default $"+bootstrapVariable+", the profile's, or "+dial.DefaultBootstrap+")")
	cmd.RegisterFlagCompletionFunc("bootstrap-server", cobra.NoFileCompletions)
	c.propertyFlags.flags(cmd, f, "security.protocol, sasl.* and ssl.*")
}

// controllerFlag adds --bootstrap-controller to commands that controllers answer as well.
func (c *connection) controllerFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.controller, "bootstrap-controller", "", "the controllers to ask in place of brokers, as HOST:PORT with commas between")
	exclusive(cmd, "bootstrap-server", "bootstrap-controller")
	cmd.RegisterFlagCompletionFunc("bootstrap-controller", cobra.NoFileCompletions)
}

// load reads the properties, and warns on stderr of keys that mean nothing here.
func (c *connection) load(cmd *cobra.Command) (dial.Properties, error) {
	c.called = called(cmd)
	bootstrap := c.bootstrap
	if c.controller != "" {
		bootstrap = c.controller
	}
	read, err := c.read()
	if err != nil {
		return nil, err
	}
	p, profile := read.Properties, read.profile
	maps.DeleteFunc(p, func(key, _ string) bool { // the console reads those of the registry
		return isBeside(key) && !strings.HasPrefix(key, "schema.registry.") && !strings.HasPrefix(key, "basic.auth.")
	})
	ours := maps.Clone(p)
	maps.DeleteFunc(ours, func(key, _ string) bool { return isBeside(key) })
	meaningless, err := ours.Check()
	if err != nil {
		return nil, usageError{err}
	}
	if len(meaningless) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "millrace: ignored, as they have no effect here: %s\n", strings.Join(meaningless, ", "))
	}
	variable := os.Getenv(bootstrapVariable)
	switch {
	case bootstrap != "":
		p["bootstrap.servers"] = bootstrap
	case read.above["bootstrap.servers"] != "", c.file != "" && p["bootstrap.servers"] != "":
	case c.profile != "" && p["bootstrap.servers"] != "":
		c.source = "profile " + profile.name
	case variable != "":
		p["bootstrap.servers"], c.source = variable, "$"+bootstrapVariable
	case p["bootstrap.servers"] != "":
		c.source = fmt.Sprintf("profile %s, by %s", profile.name, profile.by)
	}
	c.address = p["bootstrap.servers"]
	if c.address == "" {
		c.address = dial.DefaultBootstrap
	}
	return p, nil
}

// cluster is an open connection.
type cluster struct {
	admin       *kadm.Client
	client      *kgo.Client
	controllers *dial.Controllers // in place of the others
	from        *connection
}

// open reaches the cluster. The options of producers and consumers are made of the properties.
func (c *connection) open(cmd *cobra.Command, options func(dial.Properties) ([]kgo.Opt, error)) (*cluster, error) {
	p, err := c.load(cmd)
	if err != nil {
		return nil, err
	}
	if c.controller != "" {
		controllers, err := dial.OpenControllers(p)
		if err != nil {
			return nil, err
		}
		return &cluster{controllers: controllers, from: c}, nil
	}
	var more []kgo.Opt
	if options != nil {
		if more, err = options(p); err != nil {
			return nil, err
		}
	}
	client, err := dial.Open(cmd.Context(), p, more...)
	if err != nil {
		if _, away := errors.AsType[*dial.Unreachable](err); away && c.source != "" {
			err = fmt.Errorf("%w; the address is that of %s", err, c.source)
		}
		if _, closed := errors.AsType[*kgo.ErrFirstReadEOF](err); closed && p["security.protocol"] == "" {
			servers, _ := p.Bootstrap() // Open has checked them
			if hint := secureHint(servers); hint != "" {
				err = fmt.Errorf("%w\n%s", err, hint)
			}
		}
		return nil, err
	}
	return &cluster{admin: kadm.NewClient(client), client: client, from: c}, nil
}

func (c *cluster) Close() {
	if c.controllers != nil {
		c.controllers.Close()
		return
	}
	c.client.Close()
}

// request routes a request to the right brokers, and returns one response from each.
func (c *cluster) request(ctx context.Context, request kmsg.Request) ([]kmsg.Response, error) {
	if c.controllers != nil {
		response, err := c.controllers.Request(ctx, request)
		return []kmsg.Response{response}, dial.Explain(err)
	}
	var responses []kmsg.Response
	for _, shard := range c.client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			return nil, dial.Explain(shard.Err)
		}
		responses = append(responses, shard.Resp)
	}
	return responses, nil
}

// keyValues reads words of the form KEY=VALUE, each key once.
func keyValues(flag string, words []string) (map[string]string, error) {
	m := make(map[string]string, len(words))
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		key = strings.TrimSpace(key)
		if !ok || key == "" {
			return nil, usagef("%s is %q; it is KEY=VALUE", flag, word)
		}
		if _, twice := m[key]; twice {
			return nil, usagef("%s names %s twice", flag, key)
		}
		m[key] = value
	}
	return m, nil
}

// sortedKeys are the keys of a map by name.
func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

package command

import (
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

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client/transport"
)

// PropertyFlags are the flags for the properties of a command's client.
type PropertyFlags struct {
	file, profile string
	Properties    []string
	Implied       []string // by other flags or by the command; they override Properties, and no suggestion repeats them
}

// Flags adds the flags to a command. set is its local flags, or the persistent flags that its subcommands inherit.
func (f *PropertyFlags) Flags(cmd *cobra.Command, set *pflag.FlagSet, what string) {
	set.StringVar(&f.file, "command-config", "", "a `FILE` of Kafka client properties, such as "+what)
	set.StringVar(&f.profile, "profile", "", "the `NAME` of a cluster on this machine, which `millrace profile list` shows (default $"+ProfileVariable+")")
	set.StringArrayVarP(&f.Properties, "property", "X", nil, "a Kafka client property, as `KEY=VALUE`; overrides --command-config; may be repeated")
	cmd.RegisterFlagCompletionFunc("profile", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return Profiles(), cobra.ShellCompDirectiveNoFileComp
	})
	cmd.RegisterFlagCompletionFunc("command-config", func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return []string{"properties"}, cobra.ShellCompDirectiveFilterFileExt
	})
	cmd.RegisterFlagCompletionFunc("property", cobra.NoFileCompletions)
}

// propertyFlagsOf returns what a command was given.
func propertyFlagsOf(cmd *cobra.Command) *PropertyFlags {
	words, _ := cmd.Flags().GetStringArray("property")
	return &PropertyFlags{file: FlagText(cmd, "command-config"), profile: FlagText(cmd, "profile"), Properties: words}
}

// Given reports whether the command line names a file, a profile or a property.
func (f *PropertyFlags) Given() bool { return f.file != "" || f.profile != "" || len(f.Properties) > 0 }

// FlagText is the value of a flag, "" where the command does not have it.
func FlagText(cmd *cobra.Command, name string) string {
	text, _ := cmd.Flags().GetString(name)
	return text
}

// readProperties are the properties of a command's client.
type readProperties struct {
	dial.Properties
	above   map[string]string // those of --property
	profile selectedProfile   // no name for none
	from    string            // the source of bootstrap.servers, for messages
}

// Read reads the file and the flags.
func (f *PropertyFlags) Read() (*readProperties, error) {
	r := &readProperties{above: make(map[string]string), from: "--command-config"}
	file := f.file
	switch {
	case file != "" && f.profile != "":
		return nil, Usagef("--command-config and --profile do not go together; take one of them")
	case file == "":
		var err error
		if r.profile, err = ChooseProfile(f.profile); err != nil {
			return nil, err
		}
		file, r.from = r.profile.File, "the profile "+r.profile.name
	}
	for _, word := range slices.Concat(f.Properties, f.Implied) {
		key, value, ok := strings.Cut(word, "=")
		if !ok {
			return nil, Usagef("--property is %q; it is KEY=VALUE", word)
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

// Connection are the flags by which a command finds its cluster.
type Connection struct {
	PropertyFlags
	bootstrap, controller string

	// What load has found out.
	Called  string // how this binary is called again
	Address string // where the cluster is looked for
	Source  string // what named the address, unless it was a flag or nothing
}

// Flags adds them to a command.
func (c *Connection) Flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&c.bootstrap, "bootstrap-server", "b", "",
		"the bootstrap brokers, as a comma-separated list of HOST:PORT (default $"+bootstrapVariable+", the profile's, or "+dial.DefaultBootstrap+")")
	cmd.RegisterFlagCompletionFunc("bootstrap-server", cobra.NoFileCompletions)
	c.PropertyFlags.Flags(cmd, f, "security.protocol, sasl.* and ssl.*")
}

// ControllerFlag adds --bootstrap-controller to commands that controllers answer as well.
func (c *Connection) ControllerFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.controller, "bootstrap-controller", "",
		"the controllers to connect to instead of brokers, as a comma-separated list of HOST:PORT")
	Exclusive(cmd, "bootstrap-server", "bootstrap-controller")
	cmd.RegisterFlagCompletionFunc("bootstrap-controller", cobra.NoFileCompletions)
}

// Load reads the properties, and warns on stderr of keys that mean nothing here.
func (c *Connection) Load(cmd *cobra.Command) (dial.Properties, error) {
	c.Called = Called(cmd)
	bootstrap := c.bootstrap
	if c.controller != "" {
		bootstrap = c.controller
	}
	read, err := c.Read()
	if err != nil {
		return nil, err
	}
	p, profile := read.Properties, read.profile
	maps.DeleteFunc(p, func(key, _ string) bool { // the console reads those of the registry
		return IsServiceKey(key) && !strings.HasPrefix(key, "schema.registry.") && !strings.HasPrefix(key, "basic.auth.")
	})
	if err := checkProperties(cmd, p); err != nil {
		return nil, err
	}
	variable := os.Getenv(bootstrapVariable)
	switch {
	case bootstrap != "":
		p["bootstrap.servers"] = bootstrap
	case read.above["bootstrap.servers"] != "", c.file != "" && p["bootstrap.servers"] != "":
	case c.profile != "" && p["bootstrap.servers"] != "":
		c.Source = "profile " + profile.name
	case variable != "":
		p["bootstrap.servers"], c.Source = variable, "$"+bootstrapVariable
	case p["bootstrap.servers"] != "" && profile.name == DefaultProfile:
		c.Source = "the default profile"
	case p["bootstrap.servers"] != "":
		c.Source = fmt.Sprintf("profile %s, by %s", profile.name, profile.by)
	}
	c.Address = p["bootstrap.servers"]
	if c.Address == "" {
		c.Address = dial.DefaultBootstrap
	}
	if bootstrap == "" && read.above["bootstrap.servers"] == "" {
		if err := checkForeignKeys(read.above, "bootstrap.servers", c.Address); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// checkProperties refuses misspelled keys, and warns on stderr of keys that have no effect.
func checkProperties(cmd *cobra.Command, p dial.Properties) error {
	ours := maps.Clone(p)
	maps.DeleteFunc(ours, func(key, _ string) bool { return IsServiceKey(key) })
	meaningless, err := ours.Check()
	if err != nil {
		return UsageError{err}
	}
	if len(meaningless) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "millrace: ignored, as they have no effect here: %s\n", strings.Join(meaningless, ", "))
	}
	return nil
}

// Cluster is an open connection.
type Cluster struct {
	Admin       *kadm.Client
	Client      *kgo.Client
	Controllers *dial.Controllers // in place of the others
	From        *Connection
}

// Open reaches the cluster. The options of producers and consumers are made of the properties.
func (c *Connection) Open(cmd *cobra.Command, options func(dial.Properties) ([]kgo.Opt, error)) (*Cluster, error) {
	p, err := c.Load(cmd)
	if err != nil {
		return nil, err
	}
	if c.controller != "" {
		controllers, err := dial.OpenControllers(cmd.Context(), p)
		if err != nil {
			return nil, err
		}
		return &Cluster{Controllers: controllers, From: c}, nil
	}
	var more []kgo.Opt
	if options != nil {
		if more, err = options(p); err != nil {
			return nil, err
		}
	}
	// Verdict: harmless.
	timeouts := transport.WarnOfTimeouts(func(text string) { Warn(cmd, text) })
	client, err := dial.Open(cmd.Context(), p, append(more, timeouts)...)
	if err != nil {
		if _, away := errors.AsType[*dial.Unreachable](err); away && c.Source != "" {
			err = fmt.Errorf("%w; the address is from %s", err, c.Source)
		}
		if _, closed := errors.AsType[*kgo.ErrFirstReadEOF](err); closed && p["security.protocol"] == "" {
			servers, _ := p.Bootstrap() // Open has checked them
			if hint := secureHint(servers); hint != "" {
				err = fmt.Errorf("%w\n%s", err, hint)
			}
		}
		return nil, err
	}
	return &Cluster{Admin: kadm.NewClient(client), Client: client, From: c}, nil
}

// Run returns the RunE of a command that begins by opening the cluster. The cluster is closed when do returns.
func (c *Connection) Run(do func(cmd *cobra.Command, cl *Cluster, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		cl, err := c.Open(cmd, nil)
		if err != nil {
			return err
		}
		defer cl.Close()
		return do(cmd, cl, args)
	}
}

func (c *Cluster) Close() {
	if c.Controllers != nil {
		c.Controllers.Close()
		return
	}
	c.Client.Close()
}

// Requestor returns the brokers or the controllers, whichever the command was given.
func (c *Cluster) Requestor() kmsg.Requestor {
	if c.Controllers != nil {
		return c.Controllers
	}
	return c.Client
}

// KeyValues reads words of the form KEY=VALUE, each key once.
func KeyValues(flag string, words []string) (map[string]string, error) {
	m := make(map[string]string, len(words))
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		key = strings.TrimSpace(key)
		if !ok || key == "" {
			return nil, Usagef("%s is %q; it is KEY=VALUE", flag, word)
		}
		if _, twice := m[key]; twice {
			return nil, Usagef("%s names %s twice", flag, key)
		}
		m[key] = value
	}
	return m, nil
}

// SortedKeys are the keys of a map by name.
func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

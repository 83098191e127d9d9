package command

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/atomicfile"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

func ProfileCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "profile",
		GroupID: ClientGroup,
		Short:   "Create, list and select the connection profiles on this machine",
		Long: `A profile is a named connection to a cluster: a file of Kafka client properties, with bootstrap.servers and whatever else a client needs.
The files are in ` + filepath.Join("$XDG_CONFIG_HOME", "millrace", "profiles") + ` (~/.config where that is not set), one for each: prod.properties.

A command uses the first of these profiles: that of --profile, that of ` + ProfileVariable + `, that of "millrace profile use", and the one
named default. --bootstrap-server and --command-config take precedence over all profiles, and ` + bootstrapVariable + ` takes
precedence over all but that of --profile.`,
		Args: cobra.ArbitraryArgs,
		RunE: Parent,
	}
	cmd.AddCommand(profileCreateCommand(), profileListCommand(), profileUseCommand())
	return cmd
}

// profileLine is a line of `profile list --output json`.
type profileLine struct {
	Profile   string `json:"profile"`
	Bootstrap string `json:"bootstrapServer"`
	Used      bool   `json:"used"`
}

func profileListCommand() *cobra.Command {
	var out OutputFlag
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the profiles, and which one is in use",
		Example: `  millrace profile list`,
		Args:    Arguments(0, 0, "no argument"),
	}
	out.Flag(cmd, "table")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		used, err := ChooseProfile("")
		if err != nil && used.by != byProfileUse {
			return err
		}
		if err != nil { // the list shows which other profiles can be selected
			// Verdict: harmless.
			Warn(cmd, err.Error())
		}
		list := out.Listing(cmd, "PROFILE", "BOOTSTRAP SERVER", "IN USE")
		for _, name := range Profiles() {
			p, err := dial.Load(profileFile(name), "")
			if err != nil {
				return err
			}
			line := profileLine{name, p["bootstrap.servers"], name == used.name}
			mark := ""
			if line.Used {
				mark = "yes, by " + used.by
			}
			list.Add(line, line.Profile, line.Bootstrap, mark)
		}
		none := "There are no profiles; `millrace profile create` adds one to " + ProfileDir() + "."
		if err := list.End(none); err != nil {
			return err
		}
		if address := os.Getenv(bootstrapVariable); address != "" {
			cmd.PrintErrf("%s=%s goes before the profile.\n", bootstrapVariable, address)
		}
		return nil
	}
	return cmd
}

func profileCreateCommand() *cobra.Command {
	var bootstrap, file string
	var pairs []string
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Create a profile",
		Long: `Create writes a profile to a file that only you can read. It never overwrites a profile, and does not connect to the cluster.
Give passwords in the file of --command-config, because other users of the machine can see a command line.`,
		Example: `  millrace profile create staging --bootstrap-server kafka-1:9092 -X schema.registry.url=http://kafka-1:8081
  millrace profile create prod --command-config client.properties`,
		Args:              Arguments(1, 1, "the name of the new profile"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			name := args[0]
			if err := checkNewProfile(name); err != nil {
				return err
			}
			properties, err := newProfile(cmd, file, bootstrap, pairs)
			if err != nil {
				return err
			}
			if DryRun(cmd) {
				return Would(cmd, "create the profile %s in %s", name, profileFile(name))
			}
			if err := writeProfile(name, properties); err != nil {
				return fmt.Errorf("cannot create the profile %s: %w", name, err)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Created the profile %s in %s.\n", name, profileFile(name))
			if name != DefaultProfile {
				fmt.Fprintf(cmd.OutOrStdout(), "Select it with --profile %s, or with `%s profile use %[1]s`.\n", name, Called(cmd))
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVarP(&bootstrap, "bootstrap-server", "b", "", "the bootstrap brokers, as a comma-separated list of HOST:PORT")
	f.StringVar(&file, "command-config", "", "a `FILE` of Kafka client properties to copy")
	f.StringArrayVarP(&pairs, "property", "X", nil, "a Kafka client property, as `KEY=VALUE`; overrides --command-config; may be repeated")
	DryRunFlag(cmd)
	return cmd
}

func checkNewProfile(name string) error {
	if !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`).MatchString(name) {
		return Usagef("%q cannot be the name of a profile; use letters and digits, and after the first also '.', '_' and '-'", name)
	}
	if ProfileDir() == "" {
		return errors.New("no directory for profiles is known; set HOME or XDG_CONFIG_HOME")
	}
	if _, err := os.Lstat(profileFile(name)); err == nil {
		return fmt.Errorf("the profile %s exists; edit or delete %s", name, profileFile(name))
	}
	return nil
}

// newProfile checks the properties of a new profile, and returns them as they were given. A variable such as ${env:PASSWORD} stays a
// variable, so that its secret is not stored.
func newProfile(cmd *cobra.Command, file, bootstrap string, pairs []string) (properties config.Properties, err error) {
	given, err := KeyValues("--property", pairs)
	if err != nil {
		return properties, err
	}
	if bootstrap != "" {
		given["bootstrap.servers"] = bootstrap
	}
	if file != "" {
		text, err := smallfile.ReadText(file, smallfile.Properties)
		if err == nil {
			properties, err = config.ParseProperties(strings.NewReader(text))
		}
		if err != nil {
			return properties, fmt.Errorf("cannot read --command-config: %w", err)
		}
	}
	for _, key := range SortedKeys(given) {
		properties.Set(key, given[key])
	}
	if properties.Len() == 0 {
		return properties, Usagef("the profile would be empty; give --bootstrap-server, --command-config or --property")
	}
	resolved, err := dial.LoadUnder(file, given)
	if err != nil {
		return properties, err
	}
	if resolved["bootstrap.servers"] == "" {
		err = checkForeignKeys(given, "bootstrap.servers", "")
	} else if _, err = resolved.Bootstrap(); err != nil {
		err = UsageError{err}
	}
	if err != nil {
		return properties, err
	}
	return properties, checkProperties(cmd, resolved)
}

func writeProfile(name string, properties config.Properties) error {
	if err := os.MkdirAll(ProfileDir(), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(profileFile(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = properties.WriteTo(f)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil { // half a profile could lack its security settings
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

func profileUseCommand() *cobra.Command {
	var none bool
	cmd := &cobra.Command{
		Use:   "use NAME",
		Short: "Select the profile for all later commands",
		Long: `Use stores the name of a profile, and changes no profile. Later commands in all shells use that profile, unless a flag or an
environment variable names another cluster.`,
		Example: `  millrace profile use staging
  millrace profile use --none`,
		Args: Arguments(0, 1, "the name of a profile"),
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return Profiles(), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case none && len(args) == 0:
				return selectNoProfile(cmd)
			case none || len(args) == 0 || args[0] == "":
				return Usagef("%s needs either the name of a profile or --none", cmd.CommandPath())
			}
			return selectProfile(cmd, args[0])
		},
	}
	cmd.Flags().BoolVar(&none, "none", false, "forget the stored name")
	DryRunFlag(cmd)
	return cmd
}

func selectProfile(cmd *cobra.Command, name string) error {
	if err := (&selectedProfile{name: name, by: byProfileUse}).find(); err != nil {
		return err
	}
	if DryRun(cmd) {
		return Would(cmd, "select the profile %s", name)
	}
	if err := storeSelection(name); err != nil {
		return fmt.Errorf("cannot select the profile %s: %w", name, err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "Commands now use the profile %s.\n", name)
	for _, variable := range []string{bootstrapVariable, ProfileVariable} {
		if value := os.Getenv(variable); value != "" {
			// Verdict: harmless.
			Warn(cmd, fmt.Sprintf("%s=%s takes precedence in this shell", variable, value))
		}
	}
	return nil
}

// storeSelection replaces the file in one step. A command that read an empty file would reach the default cluster.
func storeSelection(name string) error {
	return atomicfile.Write(selectionFile(), []byte(name+"\n"), 0o600)
}

func selectNoProfile(cmd *cobra.Command) error {
	if DryRun(cmd) {
		return Would(cmd, "forget the selected profile")
	}
	if ProfileDir() != "" {
		if err := os.Remove(selectionFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	fmt.Fprintf(cmd.OutOrStdout(), "No profile is selected. Commands use the profile %s if it exists, or else %s.\n",
		DefaultProfile, dial.DefaultBootstrap)
	return nil
}

//go:build unix

package kafkatools

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server"
	"github.com/millrace-io/millrace/server/offline"
)

// storageCommands are the commands of kafka-storage, with their options. Kafka parses them with argparse4j: an option has a long
// and a short form, and its value is the next word or follows an equals sign.
var storageCommands = []struct {
	name    string
	about   string
	options []tool.Argument
	run     func(*tool.Call, tool.Arguments) error
}{
	{"info", "Show what the log directories of a node are formatted as.", []tool.Argument{storageConfig}, storageInfo},
	{"format", "Format the log directories of a node.", []tool.Argument{storageConfig,
		{Long: "cluster-id", Short: 't', Value: "CLUSTER_ID", Required: true, Help: "The id of the cluster."},
		{Long: "add-scram", Short: 'S', Value: "ADD_SCRAM", Help: "A SCRAM credential that the cluster begins with: SCRAM-SHA-256=[name=alice,password=alice-secret]. May be repeated."},
		{Long: "ignore-formatted", Short: 'g', Help: "Leave directories that are formatted already as they are."},
		{Long: "release-version", Short: 'r', Value: "RELEASE_VERSION", Help: "The release whose features the cluster begins with."},
		{Long: "feature", Short: 'f', Value: "FEATURE", Help: "A feature and its level, feature=level. May be repeated."},
		{Long: "standalone", Short: 's', Help: "Make the node the only initial voter of a dynamic quorum."},
		{Long: "no-initial-controllers", Short: 'N', Help: "Format a node that joins a dynamic quorum later."},
		{Long: "initial-controllers", Short: 'I', Value: "INITIAL_CONTROLLERS",
			Help: "The initial voters of a dynamic quorum, as id@host:port:directory."},
	}, storageFormat},
	{"version-mapping", "Show the levels of features that belong to a release.", []tool.Argument{
		{Long: "release-version", Short: 'r', Value: "RELEASE_VERSION", Help: "The release; the newest by default."},
	}, storageVersions},
	{"feature-dependencies", "Show what levels of features need of other features.", []tool.Argument{
		{Long: "feature", Short: 'f', Value: "FEATURE", Required: true, Help: "A feature and its level, feature=level. May be repeated."},
	}, storageDependencies},
	{"random-uuid", "Print a new id.", nil, func(c *tool.Call, _ tool.Arguments) error {
		c.Printf("%s\n", kafka.NewUUID())
		return nil
	}},
}

var storageConfig = tool.Argument{Long: "config", Short: 'c', Value: "CONFIG", Required: true, Help: "The properties file of the node."}

func runStorage(c *tool.Call) error {
	var names []string
	for _, command := range storageCommands {
		names = append(names, command.name)
	}
	usage := "usage: kafka-storage [-h] {" + strings.Join(names, ",") + "} ..."
	if len(c.Args) == 0 {
		return tool.Terse("%s\nkafka-storage: error: too few arguments", usage)
	}
	if c.Args[0] == "-h" || c.Args[0] == "--help" {
		c.Printf("%s\n\nThe Kafka storage tool.\n\n", usage)
		for _, command := range storageCommands {
			c.Printf("  %-22s %s\n", command.name, command.about)
		}
		return nil
	}
	for _, command := range storageCommands {
		if command.name != c.Args[0] {
			continue
		}
		usage := tool.ArgumentUsage("kafka-storage "+command.name, command.options, "")
		if slices.ContainsFunc(c.Args[1:], func(word string) bool { return word == "-h" || word == "--help" }) {
			c.PrintHelp(usage, command.about, command.options)
			return nil
		}
		a, err := parseStorage(c.Args[1:], command.options)
		if err != nil {
			return tool.Terse("%s\nkafka-storage: error: %v", usage, err)
		}
		return command.run(c, a)
	}
	return tool.Terse("%s\nkafka-storage: error: invalid choice: '%s' (choose from '%s')", usage, c.Args[0], strings.Join(names, "', '"))
}

// parseStorage reads the options of a command.
func parseStorage(words []string, options []tool.Argument) (tool.Arguments, error) {
	a, rest, err := tool.ParseArguments(words, options)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("unrecognized arguments: '%s'", rest[0])
	}
	if err != nil {
		return nil, err
	}
	exclusive := []string{"standalone", "no-initial-controllers", "initial-controllers"}
	for i, one := range exclusive {
		for _, other := range exclusive[i+1:] {
			if a.Has(one) && a.Has(other) {
				return nil, fmt.Errorf("argument --%s: not allowed with argument --%s", other, one)
			}
		}
	}
	return a, nil
}

// storageInfo prints what the directories are formatted as, and fails when something is wrong with them.
func storageInfo(c *tool.Call, a tool.Arguments) error {
	cfg, err := server.LoadConfig(a.Last("config"))
	if err != nil {
		return tool.Terse("%v", err)
	}
	o := cfg.FormatOptions()
	dirs := o.Directories()
	slices.Sort(dirs)
	var found, problems []string
	var first *offline.Directory
	inspected := offline.Inspect(o)
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		switch {
		case err != nil:
			problems = append(problems, dir+" does not exist")
			continue
		case !info.IsDir():
			problems = append(problems, dir+" is not a directory")
			continue
		}
		found = append(found, dir)
		d := inspected[slices.IndexFunc(inspected, func(d offline.Directory) bool { return d.Path == dir })]
		switch {
		case errors.Is(d.Problem, offline.ErrUnformatted):
			problems = append(problems, dir+" is not formatted.")
		case d.Problem != nil && d.ClusterID == "":
			problems = append(problems, fmt.Sprintf("Error loading %s: %v", filepath.Join(dir, "meta.properties"), d.Problem))
		case first == nil:
			first = &d
		case first.ClusterID != d.ClusterID:
			problems = append(problems, "Mismatched cluster IDs between storage directories.")
		case first.NodeID != d.NodeID:
			problems = append(problems, "Mismatched node IDs between storage directories.")
		}
	}
	list := func(one, many string, lines []string) {
		if len(lines) == 0 {
			return
		}
		if len(lines) > 1 {
			one = many
		}
		c.Printf("%s\n  %s\n\n", one, strings.Join(lines, "\n  "))
	}
	list("Found log directory:", "Found log directories:", found)
	if first != nil {
		id := ""
		if !first.DirectoryID.IsZero() {
			id = "directory.id=" + first.DirectoryID.String() + ", "
		}
		c.Printf("Found metadata: {cluster.id=%s, %snode.id=%d, version=1}\n\n", first.ClusterID, id, first.NodeID)
	}
	list("Found problem:", "Found problems:", problems)
	if len(problems) > 0 {
		return &tool.Exit{Code: 1}
	}
	return nil
}

// storageFormat formats a node's directories, and chooses the initial voters by Kafka's rules.
func storageFormat(c *tool.Call, a tool.Arguments) error {
	cfg, err := server.LoadConfig(a.Last("config"))
	if err != nil {
		return tool.Terse("%v", err)
	}
	o := cfg.FormatOptions()
	request := offline.FormatRequest{ClusterID: a.Last("cluster-id"), IgnoreFormatted: a.Has("ignore-formatted"),
		Standalone: a.Has("standalone"), NoInitialControllers: a.Has("no-initial-controllers"), Features: a["feature"], Credentials: a["add-scram"],
		InitialControllers: a.Optional("initial-controllers"), Release: a.Optional("release-version")}
	release, err := request.Complete(&o)
	if err != nil {
		return tool.Terse("%v", err)
	}
	if !o.IgnoreFormatted {
		for _, d := range offline.Inspect(o) {
			if d.Problem == nil && d.ClusterID == o.ClusterID {
				return tool.Terse("Log directory %s is already formatted. Use --ignore-formatted to ignore this directory and format the others.", d.Path)
			}
		}
	}
	formatted, err := offline.Format(o)
	if err != nil {
		return tool.Terse("%v", err)
	}
	if len(formatted) == 0 {
		c.Printf("All of the log directories are already formatted.\n")
		return nil
	}
	c.Printf("Bootstrap metadata: %s\n", bootstrapText(&o, release))
	for _, dir := range formatted {
		kind := "data directory"
		switch {
		case dir != filepath.Clean(o.MetadataLogDir):
		case o.StaticVoters:
			kind = "metadata directory"
		default:
			kind = "dynamic metadata voter directory"
		}
		c.Printf("Formatting %s %s with metadata.version %s.\n", kind, dir, release.Name)
	}
	return nil
}

// bootstrapText is the records of the first snapshot as Kafka prints them.
func bootstrapText(o *offline.FormatOptions, release offline.Release) string {
	var records []string
	for _, f := range o.Features {
		records = append(records, fmt.Sprintf("FeatureLevelRecord(name='%s', featureLevel=%d)", f.Name, f.Level))
	}
	for _, credential := range o.Credentials {
		records = append(records, credential.String())
	}
	for i := range records {
		records[i] = "ApiMessageAndVersion(" + records[i] + " at version 0)"
	}
	return fmt.Sprintf("BootstrapMetadata(records=[%s], metadataVersionLevel=%d, source=format command)", strings.Join(records, ", "), release.Level)
}

// storageVersions prints the levels that belong to a release.
func storageVersions(c *tool.Call, a tool.Arguments) error {
	release := offline.LatestRelease()
	name := release.Name
	if a.Has("release-version") {
		var err error
		name = a.Last("release-version")
		if release, err = offline.FindRelease(name); err != nil {
			return tool.Terse("%v", err)
		}
	}
	c.Printf("metadata.version=%d (%s)\n", release.Level, name)
	for _, f := range release.Features() {
		c.Printf("%s\n", f)
	}
	return nil
}

// storageDependencies prints what levels of features need.
func storageDependencies(c *tool.Call, a tool.Arguments) error {
	for _, text := range a["feature"] {
		if !strings.Contains(text, "=") {
			return tool.Terse("Invalid feature format: %s. Expected format: 'feature=version' (e.g. 'group.version=1')", text)
		}
		f, err := offline.ParseFeature(text)
		if err != nil {
			return tool.Terse("%v", err)
		}
		needs, err := offline.FeatureDependencies(f)
		if err != nil {
			return tool.Terse("%v", err)
		}
		if len(needs) == 0 {
			c.Printf("%s has no dependencies.\n", f)
			continue
		}
		c.Printf("%s requires:\n", f)
		for _, need := range needs {
			c.Printf("    %s\n", need)
		}
	}
	return nil
}

package kafkatools

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// reassigner moves partitions to other brokers and directories. reassign_execute.go starts and cancels a reassignment, reassign_verify.go
// reports its progress, and reassign_generate.go proposes one.
type reassigner struct {
	*cluster
	*tool.Values
}

// reassignActions are the actions, each with the options that it needs and those that it may have.
var reassignActions = map[string]struct {
	needs, allows []string
	run           func(*reassigner) error
}{
	"generate": {[]string{"topics-to-move-json-file", "broker-list"},
		[]string{"bootstrap-server", "command-config", "disable-rack-aware"}, (*reassigner).generate},
	"execute": {[]string{"reassignment-json-file"},
		[]string{"additional", "bootstrap-server", "command-config", "throttle", "replica-alter-log-dirs-throttle", "timeout", "disallow-replication-factor-change"}, (*reassigner).execute},
	"verify": {[]string{"reassignment-json-file"},
		[]string{"bootstrap-server", "command-config", "preserve-throttles"}, (*reassigner).verify},
	"cancel": {[]string{"reassignment-json-file"},
		[]string{"bootstrap-server", "bootstrap-controller", "command-config", "preserve-throttles", "timeout"}, (*reassigner).cancel},
	"list": {nil, []string{"bootstrap-server", "bootstrap-controller", "command-config"}, (*reassigner).list},
}

func runReassignPartitions(c *tool.Call) error {
	o := tool.NewOptions("Reassigns replicas to other brokers or log directories.",
		tool.Option{Name: "verify", Help: "Show the progress of --reassignment-json-file. If it is complete, remove its throttles."},
		tool.Option{Name: "generate", Help: "Propose an assignment, and do nothing."},
		tool.Option{Name: "execute", Help: "Begin the reassignment of --reassignment-json-file."},
		tool.Option{Name: "cancel", Help: "Cancel a reassignment: partitions go back to the replicas that they had."},
		tool.Option{Name: "list", Help: "List the reassignments that are in progress."},
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Optional: true, Label: "Server(s) to use for bootstrapping",
			Help: "The bootstrap brokers."},
		tool.Option{Name: "bootstrap-controller", Kind: tool.Text, Optional: true, Label: "bootstrap controller to connect to",
			Help: "The bootstrap controllers, for --cancel and --list."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "Admin client property file", Help: "A client properties file."},
		tool.Option{Name: "reassignment-json-file", Kind: tool.Text, Label: "manual assignment json file path",
			Help: `A JSON file with the replicas that partitions are to have: {"partitions": [{"topic": "foo", "partition": 1, "replicas": [1,2,3], "log_dirs": ["dir1","any","any"]}], "version":1}. log_dirs may be left out.`},
		tool.Option{Name: "topics-to-move-json-file", Kind: tool.Text, Label: "topics to reassign json file path", Help: `A JSON file with the topics that --generate is to move: {"topics": [{"topic": "foo"}], "version":1}`},
		tool.Option{Name: "broker-list", Kind: tool.Text, Label: "brokerlist", Help: "The comma-separated target brokers of --generate."},
		tool.Option{Name: "disable-rack-aware", Help: "Ignore the racks of the brokers."},
		tool.Option{Name: "throttle", Kind: tool.Long, Label: "throttle", Fallback: "-1",
			Help: "The replication throttle of each broker, in bytes per second. With --additional it changes that of a running " +
				"reassignment."},
		tool.Option{Name: "replica-alter-log-dirs-throttle", Kind: tool.Long, Label: "replicaAlterLogDirsThrottle", Fallback: "-1", Help: "How many bytes a second may move between the log directories of a broker."},
		tool.Option{Name: "timeout", Kind: tool.Long, Label: "timeout", Fallback: "10000", Help: "How many milliseconds a move between log directories may take to begin."},
		tool.Option{Name: "additional", Help: "Start the reassignment even if others are in progress."},
		tool.Option{Name: "preserve-throttles", Help: "Leave the throttles as they are."},
		tool.Option{Name: "disallow-replication-factor-change", Help: "Refuse to change how many replicas a partition has."},
	)
	v, err := o.Parse(c.Args)
	if err != nil {
		return tool.Uncaught(err)
	}
	if err := v.HelpOrVersion(c.Args); err != nil {
		return err
	}
	given := v.Among("generate", "execute", "verify", "cancel", "list")
	if len(given) != 1 {
		return o.Misuse("Command must include exactly one action: --generate, --execute, --verify, --cancel, --list")
	}
	action := reassignActions[given[0]]
	switch {
	case v.Has("bootstrap-server") && v.Has("bootstrap-controller"):
		return o.Misuse("Please don't specify both --bootstrap-server and --bootstrap-controller")
	case !v.Has("bootstrap-server") && !v.Has("bootstrap-controller"):
		return o.Misuse("Please specify either --bootstrap-server or --bootstrap-controller")
	}
	if err := v.Require(action.needs...); err != nil {
		return err
	}
	for _, name := range v.Given {
		if name != given[0] && !slices.Contains(action.needs, name) && !slices.Contains(action.allows, name) {
			return o.Misuse("Option \"[%s]\" can't be used with action \"[%s]\"", name, given[0])
		}
	}
	r := &reassigner{cluster: clusterOf(c, v), Values: v}
	if err := r.open(); err != nil {
		return errorOnStdout(err)
	}
	defer r.close()
	return errorOnStdout(action.run(r))
}

// errorOnStdout is how Kafka's tool ends with an error that it does not expect: on its standard output.
func errorOnStdout(err error) error {
	if _, ended := err.(*tool.Exit); err == nil || ended {
		return err
	}
	return &tool.Exit{Code: 1, Stdout: "Error: " + err.Error()}
}

// ends is an error that the tool says without more.
func ends(format string, args ...any) error {
	return &tool.Exit{Code: 1, Stdout: fmt.Sprintf(format, args...)}
}

// withClass puts the class of Java's exception before a broker's error.
func withClass(err error) error {
	if _, ofBroker := errors.AsType[*kerr.Error](err); ofBroker {
		return errors.New(kafkaerr.Java(err))
	}
	return err
}

// replicaAt is a replica of a partition.
type replicaAt struct {
	kafka.TopicPartition
	broker int32
}

func (r replicaAt) String() string { return fmt.Sprintf("%s-%d-%d", r.Topic, r.Partition, r.broker) }

func compareReplicas(a, b replicaAt) int {
	return cmp.Or(cmp.Compare(a.broker, b.broker), offsets.Compare(a.TopicPartition, b.TopicPartition))
}

// movingNow returns the reassignments in progress, of some partitions or, with nil, of all.
func (r *reassigner) movingNow(of []kafka.TopicPartition) (map[kafka.TopicPartition]moves.Reassignment, error) {
	moving, err := moves.Reassignments(r, r.nodes(), of)
	return moving, withClass(err)
}

func (r *reassigner) list() error {
	moving, err := r.movingNow(nil)
	if err != nil {
		return err
	}
	if len(moving) == 0 {
		r.Printf("No partition reassignments found.\n")
		return nil
	}
	r.Printf("Current partition reassignments:\n")
	for _, tp := range slices.SortedFunc(maps.Keys(moving), offsets.Compare) {
		m := moving[tp]
		r.Printf("%s: replicas: %s.", tp, command.JoinIDs(m.Replicas))
		if len(m.Adding) > 0 {
			r.Printf(" adding: %s.", command.JoinIDs(m.Adding))
		}
		if len(m.Removing) > 0 {
			r.Printf(" removing: %s.", command.JoinIDs(m.Removing))
		}
		r.Printf("\n")
	}
	return nil
}

// targetAssignment is what a reassignment file says of a partition. dirs has the directory of each replica, "any" where there is no wish.
type targetAssignment struct {
	kafka.TopicPartition
	replicas []int32
	dirs     []string
}

const anyDir = "any"

// moves are the replicas that a file wants in a certain directory.
func directoryMoves(file []targetAssignment) map[replicaAt]string {
	to := make(map[replicaAt]string)
	for _, w := range file {
		for i, dir := range w.dirs {
			if dir != anyDir {
				to[replicaAt{w.TopicPartition, w.replicas[i]}] = dir
			}
		}
	}
	return to
}

func partitionsIn(file []targetAssignment) []kafka.TopicPartition {
	all := make([]kafka.TopicPartition, len(file))
	for i, w := range file {
		all[i] = w.TopicPartition
	}
	return all
}

// readReassignment reads the file of --reassignment-json-file.
func (r *reassigner) readReassignment() ([]targetAssignment, error) {
	name := r.Get("reassignment-json-file")
	data, err := textfile.Read(name)
	if err != nil {
		return nil, err
	}
	var file struct {
		Version    *textfile.Int32
		Partitions []struct {
			Topic     *string
			Partition *textfile.Int32
			Replicas  *[]textfile.Int32
			LogDirs   *[]string `json:"log_dirs"`
		}
	}
	if err := textfile.JSON(data, &file); err != nil {
		return nil, fmt.Errorf("%s is not valid: %w", name, err)
	}
	if file.Version != nil && *file.Version != 1 {
		return nil, fmt.Errorf("Not supported version field value %d", *file.Version)
	}
	all := make([]targetAssignment, len(file.Partitions))
	for i, p := range file.Partitions {
		if p.Topic == nil || p.Partition == nil || p.Replicas == nil {
			return nil, fmt.Errorf("%s: entry %d of partitions needs a topic, a partition and replicas", name, i+1)
		}
		w := targetAssignment{TopicPartition: kafka.TopicPartition{Topic: *p.Topic, Partition: int32(*p.Partition)}}
		for _, id := range *p.Replicas {
			w.replicas = append(w.replicas, int32(id))
		}
		if p.LogDirs != nil {
			w.dirs = *p.LogDirs
		} else {
			w.dirs = slices.Repeat([]string{anyDir}, len(w.replicas))
		}
		if len(w.dirs) != len(w.replicas) {
			return nil, fmt.Errorf("Size of replicas list [%s] is different from size of log dirs list [%s] for partition %s", spaced(w.replicas), strings.Join(w.dirs, ", "), w)
		}
		all[i] = w
	}
	return all, nil
}

// spaced writes numbers as Java writes a list of them.
func spaced(ids []int32) string { return strings.ReplaceAll(command.JoinIDs(ids), ",", ", ") }

// checkReassignment evaluates a file that is to be executed.
func checkReassignment(file []targetAssignment) error {
	if len(file) == 0 {
		return fmt.Errorf("Partition reassignment list cannot be empty")
	}
	for _, w := range file {
		if len(w.replicas) == 0 {
			return fmt.Errorf("Partition replica list cannot be empty")
		}
	}
	if twice := duplicates(partitionsIn(file)); len(twice) > 0 {
		return fmt.Errorf("Partition reassignment contains duplicate topic partitions: %s", tool.Join(twice, ","))
	}
	var wrong []string
	for _, w := range file {
		if twice := duplicates(w.replicas); len(twice) > 0 {
			wrong = append(wrong, fmt.Sprintf("%s contains multiple entries for %s", w.TopicPartition, command.JoinIDs(twice)))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("Partition replica lists may not contain duplicate entries: %s", strings.Join(wrong, ". "))
	}
	return nil
}

// duplicates returns the items that occur more than once in a list.
func duplicates[T comparable](list []T) (twice []T) {
	for i, x := range list {
		if slices.Contains(list[:i], x) && !slices.Contains(twice, x) {
			twice = append(twice, x)
		}
	}
	return twice
}

package kafkatools

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// The JSON of kafka-log-dirs, with the keys in its order.
type (
	logDirsOf struct {
		Brokers []brokerLogDirs `json:"brokers"`
		Version int             `json:"version"`
	}
	brokerLogDirs struct {
		Broker  int32    `json:"broker"`
		LogDirs []logDir `json:"logDirs"`
	}
	logDir struct {
		Partitions []logDirPartition `json:"partitions"`
		Error      *string           `json:"error"` // the name of a Java class
		LogDir     string            `json:"logDir"`
	}
	logDirPartition struct {
		Partition string `json:"partition"`
		Size      int64  `json:"size"`
		OffsetLag int64  `json:"offsetLag"`
		IsFuture  bool   `json:"isFuture"`
	}
)

func runLogDirs(c *tool.Call) error {
	o := tool.NewOptions("Prints the log directories of brokers, with the size of each replica.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "The server(s) to use for bootstrapping",
			Help: "REQUIRED: the bootstrap brokers"},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "Admin client property file", Help: "A client properties file."},
		tool.Option{Name: "describe", Help: "Describe the log directories."},
		tool.Option{Name: "topic-list", Kind: tool.Text, Label: "Topic list", Help: "Topics, comma-separated; all by default"},
		tool.Option{Name: "broker-list", Kind: tool.Text, Label: "Broker list", Help: "Brokers, comma-separated; all by default"},
	)
	v, err := o.Read(c.Args, "bootstrap-server", "describe")
	if err != nil {
		return err
	}
	var topics []string
	for topic := range strings.SplitSeq(v.Get("topic-list"), ",") {
		if topic != "" {
			topics = append(topics, topic)
		}
	}
	admin, err := c.Admin(v)
	if err != nil {
		return err
	}
	defer admin.Close()
	details, err := admin.ListBrokers(c)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	live := details.NodeIDs()
	slices.Sort(live)
	var brokers, missing []int32
	for word := range strings.SplitSeq(v.Get("broker-list"), ",") {
		if word == "" {
			continue
		}
		id, err := strconv.ParseInt(word, 10, 32)
		if err != nil {
			return fmt.Errorf("For input string: \"%s\"", word)
		}
		if slices.Contains(live, int32(id)) {
			brokers = append(brokers, int32(id))
		} else {
			missing = append(missing, int32(id))
		}
	}
	if len(missing) > 0 {
		return tool.Terse("ERROR: The given brokers do not exist from --broker-list: %s. Current existent brokers: %s", command.JoinIDs(missing), command.JoinIDs(live))
	}
	if len(brokers) == 0 {
		brokers = live
	}
	slices.Sort(brokers)
	brokers = slices.Compact(brokers)

	c.Printf("Querying brokers for log directories information\n")
	all := logDirsOf{Version: 1, Brokers: []brokerLogDirs{}}
	for _, id := range brokers {
		dirs, err := moves.LogsOf(c, admin.Raw, id, nil)
		if err != nil {
			return err
		}
		all.Brokers = append(all.Brokers, brokerLogDirs{Broker: id, LogDirs: logDirs(dirs, topics)})
	}
	c.Printf("Received log directory information from brokers %s\n", command.JoinIDs(brokers))
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	c.Printf("%s\n", text)
	return nil
}

// logDirs returns the directories of one broker by path, each with its partitions by name.
func logDirs(of []moves.Dir, topics []string) []logDir {
	dirs := []logDir{}
	for _, d := range of {
		dir := logDir{LogDir: d.Path, Partitions: []logDirPartition{}}
		if code, ok := errors.AsType[*kerr.Error](d.Err); ok {
			dir.Error = new(kafkaerr.Exception(code))
		}
		slices.SortFunc(d.Replicas, func(a, b moves.Replica) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		for _, r := range d.Replicas {
			if len(topics) == 0 || slices.Contains(topics, r.Topic) {
				dir.Partitions = append(dir.Partitions, logDirPartition{fmt.Sprintf("%s-%d", r.Topic, r.Partition), r.Size, r.OffsetLag, r.Future})
			}
		}
		dirs = append(dirs, dir)
	}
	return dirs
}

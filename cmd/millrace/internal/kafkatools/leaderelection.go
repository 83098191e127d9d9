package kafkatools

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
)

// electionTypes are the values of --election-type by their numbers in the protocol.
var electionTypes = []string{"preferred", "unclean"}

func runLeaderElection(c *tool.Call) error {
	o := tool.NewOptions("Triggers preferred or unclean leader elections.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "host:port", Help: "REQUIRED. The bootstrap brokers."},
		tool.Option{Name: "admin.config", Kind: tool.Text, Label: "config file", Help: "(DEPRECATED) Use --command-config."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "Config file", Help: "A client properties file."},
		tool.Option{Name: "path-to-json-file", Kind: tool.Text, Label: "Path to JSON file", Help: `A JSON file of partitions: {"partitions": [{"topic": "foo", "partition": 1}]}`},
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic name", Help: "The topic of one partition, which --partition names."},
		tool.Option{Name: "partition", Kind: tool.Integer, Label: "partition id", Help: "The partition of --topic."},
		tool.Option{Name: "all-topic-partitions", Help: "All partitions that need an election."},
		tool.Option{Name: "election-type", Kind: tool.Text, Label: "election type", Help: "REQUIRED. preferred: back to the first replica; unclean: a replica that is out of sync, where there is no leader, which may lose records."},
	)
	v, err := o.Read(c.Args)
	if err != nil {
		return err
	}
	kind := slices.Index(electionTypes, strings.ToLower(v.Get("election-type")))
	if v.Has("election-type") && kind < 0 {
		return tool.Terse("Cannot parse argument '%s' of option election-type", v.Get("election-type"))
	}
	if err := checkElection(v); err != nil {
		return err
	}
	partitions, err := electionTopics(v)
	if err != nil {
		return err
	}
	if v.Has("admin.config") {
		c.Printf("Option --admin.config has been deprecated and will be removed in a future version. Use --command-config instead.\n")
	}
	cl, err := c.Client(v.Get("bootstrap-server"), v.Get("command-config")+v.Get("admin.config"))
	if err != nil {
		return err
	}
	defer cl.Close()
	outcomes, err := moves.Elect(c, cl, partitions, electionTypes[kind] == "unclean")
	if err != nil {
		return err
	}
	var elected, already, failed []string
	for _, tp := range slices.SortedFunc(maps.Keys(outcomes), offsets.Compare) {
		switch err := outcomes[tp]; {
		case err == nil:
			elected = append(elected, tp.String())
		case errors.Is(err, kerr.ElectionNotNeeded):
			already = append(already, tp.String())
		default:
			failed = append(failed, fmt.Sprintf("%s: %s", tp, kafkaerr.Java(err)))
		}
	}
	name := strings.ToUpper(electionTypes[kind])
	if len(elected) > 0 {
		c.Printf("Successfully completed leader election (%s) for partitions %s\n", name, strings.Join(elected, ", "))
	}
	if len(already) > 0 && !v.Has("all-topic-partitions") { // Kafka omits these when it elects for all partitions
		c.Printf("Valid replica already elected for partitions %s\n", strings.Join(already, ", "))
	}
	for _, one := range failed {
		c.Printf("Error completing leader election (%s) for partition: %s\n", name, one)
	}
	if len(failed) > 0 {
		return tool.Terse("%d replica(s) could not be elected", len(failed))
	}
	return nil
}

// checkElection validates the combination of options.
func checkElection(v *tool.Values) error {
	missing := slices.DeleteFunc([]string{"bootstrap-server", "election-type"}, v.Has)
	which := []string{"topic", "all-topic-partitions", "path-to-json-file"}
	switch {
	case len(missing) > 0:
		return tool.Terse("Missing required option(s): %s", strings.Join(missing, ", "))
	case len(v.Among(which...)) != 1:
		return tool.Terse("One and only one of the following options is required: %s", strings.Join(which, ", "))
	case v.Has("topic") && !v.Has("partition"):
		return tool.Terse("Missing required option(s): partition")
	case !v.Has("topic") && v.Has("partition"):
		return tool.Terse("Option partition is only allowed if topic is used")
	}
	return nil
}

// electionTopics are the partitions that are asked for; nil is all.
func electionTopics(v *tool.Values) ([]kafka.TopicPartition, error) {
	partitions := []kafka.TopicPartition{} // a file without partitions must not stand for all
	switch {
	case v.Has("all-topic-partitions"):
		return nil, nil
	case v.Has("topic"):
		partitions = []kafka.TopicPartition{{Topic: v.Get("topic"), Partition: int32(v.Int("partition"))}}
	default:
		name := v.Get("path-to-json-file")
		data, err := textfile.Read(name)
		if err != nil {
			return nil, err
		}
		var file struct {
			Partitions []struct {
				Topic     string
				Partition textfile.Int32
			}
		}
		if err := textfile.JSON(data, &file); err != nil {
			return nil, tool.Terse("%s is not valid: %v", name, err)
		}
		if file.Partitions == nil {
			return nil, tool.Terse("Replica election data is missing \"partitions\" field")
		}
		for _, p := range file.Partitions {
			partitions = append(partitions, kafka.TopicPartition{Topic: p.Topic, Partition: int32(p.Partition)})
		}
	}
	slices.SortFunc(partitions, offsets.Compare)
	for i, tp := range partitions {
		if i > 0 && tp == partitions[i-1] {
			return nil, tool.Terse("Replica election data contains duplicate partitions: [%s-%d]", tp.Topic, tp.Partition)
		}
	}
	return partitions, nil
}

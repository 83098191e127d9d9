package kafkatools

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/kafka"
)

// alterTopicConfigs is the hint that kafka-topics adds when --alter is given with configs.
const alterTopicConfigs = " (To alter topic configurations, the kafka-configs tool can be used.)"

var topicsActions = []string{"create", "list", "alter", "describe", "delete"}

func topicsOptions() *tool.Options {
	return tool.NewOptions("Lists, describes, creates, alters and deletes topics.",
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to",
			Help: "REQUIRED: The bootstrap brokers, as HOST:PORT, comma-separated."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "command config property file",
			Help: "A client properties file, such as for TLS and SASL."},
		tool.Option{Name: "list", Help: "List the topics."},
		tool.Option{Name: "create", Help: "Create a topic."},
		tool.Option{Name: "delete", Help: "Delete topics."},
		tool.Option{Name: "alter", Help: "Give topics more partitions." + alterTopicConfigs},
		tool.Option{Name: "describe", Help: "Show topics and their partitions."},
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Help: "The topic; a regular expression, except with --create."},
		tool.Option{Name: "topic-id", Kind: tool.Text, Label: "topic-id", Help: "The id of the topic to describe."},
		tool.Option{Name: "config", Kind: tool.Text, Label: "name=value", Many: true, Help: "A config of the topic that is created; may be repeated." + alterTopicConfigs},
		tool.Option{Name: "delete-config", Kind: tool.Text, Label: "name", Many: true, Help: "No longer supported since Kafka 4.0."},
		tool.Option{Name: "partitions", Kind: tool.Integer, Label: "# of partitions",
			Help: "The number of partitions for --create or --alter. Adding partitions changes the partition of existing keys."},
		tool.Option{Name: "replication-factor", Kind: tool.Integer, Label: "replication factor",
			Help: "The number of replicas of each partition; the default is the cluster's."},
		tool.Option{Name: "replica-assignment", Kind: tool.Text, Label: "broker_id_for_part1_replica1 : broker_id_for_part1_replica2 , ...",
			Help: "A manual replica assignment, such as 1:2,2:3 for two partitions."},
		tool.Option{Name: "under-replicated-partitions", Help: "With --describe: only partitions with replicas out of sync."},
		tool.Option{Name: "unavailable-partitions", Help: "With --describe: only partitions whose leader is not available."},
		tool.Option{Name: "under-min-isr-partitions", Help: "With --describe: only partitions with fewer replicas in sync than min.insync.replicas."},
		tool.Option{Name: "at-min-isr-partitions", Help: "With --describe: only partitions with exactly as many replicas in sync as min.insync.replicas."},
		tool.Option{Name: "topics-with-overrides", Help: "With --describe: only topics with config overrides."},
		tool.Option{Name: "if-exists", Help: "With --alter, --delete and --describe: a topic that is missing is not an error."},
		tool.Option{Name: "if-not-exists", Help: "With --create: a topic that exists is not an error."},
		tool.Option{Name: "exclude-internal", Help: "With --list and --describe: leave out internal topics."},
		tool.Option{Name: "partition-size-limit-per-response", Kind: tool.Integer, Label: "maximum number of partitions per response", Help: "How many partitions a broker may describe in one response."},
	)
}

func runTopics(c *tool.Call) error {
	o := topicsOptions()
	if len(c.Args) == 0 {
		return o.Misuse("Create, delete, describe, or change a topic.")
	}
	v, err := o.Parse(c.Args)
	if err != nil {
		if strings.HasPrefix(err.Error(), "Cannot parse argument") || strings.HasPrefix(err.Error(), "Found multiple arguments") {
			return topicsFailed(err) // Kafka finds these only while it works
		}
		return err
	}
	if err := checkTopics(c, v); err != nil {
		return err
	}
	t := &topicsTool{Call: c, Values: v}
	if err := t.parseNew(); err != nil {
		return topicsFailed(err)
	}
	if t.admin, err = c.Admin(v); err != nil {
		return topicsFailed(err)
	}
	defer t.admin.Close()
	do := map[string]func() error{"create": t.create, "list": t.list, "alter": t.alter, "describe": t.describe, "delete": t.delete}
	return topicsFailed(do[v.Among(topicsActions...)[0]]()) // checkTopics allows exactly one
}

// topicsFailed prints a failure as kafka-topics does: on stdout.
func topicsFailed(err error) error {
	if _, ends := errors.AsType[*tool.Exit](err); err == nil || ends {
		return err
	}
	failed := &tool.Exit{Code: 1, Stdout: "Error while executing topic command : " + kafkaerr.Explain(err).Error()}
	if _, ok := errors.AsType[*kerr.Error](err); ok {
		failed.Stderr = "ERROR " + kafkaerr.Java(err) // scripts look for the class
	}
	return failed
}

// checkTopics sees that the options fit together.
func checkTopics(c *tool.Call, v *tool.Values) error {
	if err := v.HelpOrVersion(c.Args); err != nil {
		return err
	}
	if len(v.Among(topicsActions...)) != 1 {
		return v.Options.Misuse("Command must include exactly one action: --list, --describe, --create, --alter or --delete")
	}
	if v.Has("delete-config") {
		fmt.Fprintln(c.Stderr, "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully removed in future releases.")
	}
	if !v.Has("bootstrap-server") {
		return tool.Terse("--bootstrap-server must be specified")
	}
	if v.Has("describe") && v.Has("if-exists") {
		if !v.Has("topic") && !v.Has("topic-id") {
			return v.Options.Misuse("--topic or --topic-id is required to describe a topic")
		}
		if v.Has("topic") && v.Has("topic-id") {
			c.Printf("Only topic id will be used when both --topic and --topic-id are specified and topicId is not Uuid.ZERO_UUID\n")
		}
	}
	if !v.Has("list") && !v.Has("describe") {
		if err := v.Require("topic"); err != nil {
			return err
		}
	}
	if v.Has("alter") {
		if v.Has("config") {
			return v.Options.Misuse("Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\"%s", alterTopicConfigs)
		}
		if err := v.Require("partitions"); err != nil {
			return err
		}
	}
	return checkTopicsCombinations(v)
}

// checkTopicsCombinations refuses options that do not go with the action or with each other, in the order of Kafka's tool.
func checkTopicsCombinations(v *tool.Values) error {
	onlyWith := func(option string, allowed ...string) error {
		others := slices.DeleteFunc(slices.Clone(topicsActions), func(a string) bool { return slices.Contains(allowed, a) })
		return v.Exclude(option, others...)
	}
	err := cmp.Or(onlyWith("config", "alter", "create"), onlyWith("partitions", "alter", "create"),
		onlyWith("replication-factor", "create"), onlyWith("replica-assignment", "alter", "create"))
	if v.Has("create") {
		err = cmp.Or(err, v.Exclude("replica-assignment", "partitions", "replication-factor"))
	}
	reports := []string{"under-replicated-partitions", "under-min-isr-partitions", "at-min-isr-partitions",
		"unavailable-partitions"}
	for _, report := range reports {
		err = cmp.Or(err, onlyWith(report, "describe"), v.Exclude(report, "topics-with-overrides"))
	}
	return cmp.Or(err, onlyWith("topics-with-overrides", "describe"), onlyWith("if-exists", "alter", "delete", "describe"),
		onlyWith("if-not-exists", "create"), onlyWith("exclude-internal", "list", "describe"))
}

// topicsTool is one run of kafka-topics.
type topicsTool struct {
	*tool.Call
	*tool.Values
	admin *tool.Admin

	configs    map[string]string // of --config
	assignment [][]int32         // of --replica-assignment, by partition

	moving map[kafka.TopicPartition]moves.Reassignment // with --describe
}

// parseNew reads --config and --replica-assignment.
func (t *topicsTool) parseNew() error {
	t.configs = make(map[string]string)
	if t.Has("create") {
		for _, word := range t.Of["config"] {
			pair := tool.SplitAround(word, "=")
			if len(pair) != 2 {
				return fmt.Errorf("requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".")
			}
			t.configs[tool.JavaTrim(pair[0])] = tool.JavaTrim(pair[1])
		}
	}
	if list := t.Get("replica-assignment"); list != "" {
		for i, partition := range strings.Split(list, ",") {
			var brokers, twice []int32
			for word := range strings.SplitSeq(partition, ":") {
				id, err := strconv.ParseInt(tool.JavaTrim(word), 10, 32)
				if err != nil {
					return fmt.Errorf("For input string: \"%s\"", tool.JavaTrim(word))
				}
				if slices.Contains(brokers, int32(id)) {
					twice = append(twice, int32(id))
				}
				brokers = append(brokers, int32(id))
			}
			if len(twice) > 0 {
				return fmt.Errorf("Partition replica lists may not contain duplicate entries: %s", command.JoinIDs(twice))
			}
			if i > 0 && len(brokers) != len(t.assignment[0]) {
				return fmt.Errorf("Partition %d has different replication factor: [%s]", i, spaced(brokers))
			}
			t.assignment = append(t.assignment, brokers)
		}
	}
	return nil
}

func (t *topicsTool) create() error {
	name := t.Get("topic")
	if strings.ContainsAny(name, "._") {
		t.Printf("WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both.\n")
	}
	if name == "" {
		return fmt.Errorf("The given topic name '' cannot be represented in a request.")
	}
	topic := topics.Spec{Name: name, Partitions: topics.Default, Replicas: topics.Default}
	if t.Has("replication-factor") {
		n := t.Int("replication-factor")
		if n < 1 || n > math.MaxInt16 {
			return fmt.Errorf("The replication factor must be between 1 and %d inclusive", math.MaxInt16)
		}
		topic.Replicas = int16(n)
	}
	if t.Has("partitions") {
		n := t.Int("partitions")
		if n < 1 {
			return fmt.Errorf("The partitions must be greater than 0")
		}
		topic.Partitions = int32(n)
	}
	topic.Assign(t.assignment)
	topic.Set(t.configs)
	err := topics.One(topics.Create(t, t.admin.Raw, false, topic))
	if errors.Is(err, kerr.TopicAlreadyExists) {
		if wrong := t.wrongConfig(topic); wrong != nil || t.Has("if-not-exists") {
			return wrong
		}
	}
	if err != nil {
		return err
	}
	t.Printf("Created topic %s.\n", name)
	return nil
}

// wrongConfig returns what is wrong with the configs for a topic that exists. Kafka's tool evaluates them before it asks for the topic;
// here a broker evaluates them, for a topic of another name that is not created.
func (t *topicsTool) wrongConfig(topic topics.Spec) error {
	if strings.EqualFold(t.configs["remote.storage.enable"], "true") { // right by itself, and wrong where the cluster has no tiered storage
		delete(topic.Configs, "remote.storage.enable")
	}
	if len(topic.Configs) == 0 {
		return nil
	}
	other := topics.Spec{Name: fmt.Sprintf("%s-%x", topic.Name, rand.Uint64()), Partitions: 1, Replicas: 1, Configs: topic.Configs}
	if err := topics.One(topics.Create(t, t.admin.Raw, true, other)); errors.Is(err, kerr.InvalidConfig) {
		return err
	}
	return nil
}

func (t *topicsTool) list() error {
	details, err := t.matching()
	if err != nil {
		return err
	}
	t.Printf("%s\n", strings.Join(topicNames(details), "\n"))
	return nil
}

func (t *topicsTool) alter() error {
	details, err := t.existing()
	if err != nil || len(details) == 0 {
		return err
	}
	var growths []topics.Growth
	for _, d := range details {
		added := t.assignment[min(len(d.Partitions), len(t.assignment)):] // if it is empty and not nil, the broker refuses it
		growths = append(growths, topics.Growth{Name: d.Topic, Total: int32(t.Int("partitions")), Assignment: added})
	}
	ends, err := topics.Grow(t, t.admin.Raw, false, growths...)
	return cmp.Or(err, t.report("altered", ends))
}

func (t *topicsTool) delete() error {
	details, err := t.existing()
	if err != nil || len(details) == 0 {
		return err
	}
	ends, err := topics.Delete(t, t.admin.Raw, topicNames(details)...)
	return cmp.Or(err, t.report("deleted", ends))
}

func topicNames(details []kadm.TopicDetail) (names []string) {
	for _, d := range details {
		names = append(names, d.Topic)
	}
	return names
}

// report returns the first error. Where there are several topics, stderr has a line for each, as some of them may be done.
func (t *topicsTool) report(done string, ends []topics.Result) error {
	var first error
	for _, end := range ends {
		first = cmp.Or(first, end.Err)
	}
	if first == nil || len(ends) == 1 {
		return first
	}
	for _, end := range ends {
		if end.Err == nil {
			fmt.Fprintf(t.Stderr, "topic %s: %s\n", end.Name, done)
		} else {
			fmt.Fprintf(t.Stderr, "topic %s: not %s: %s\n", end.Name, done, kafkaerr.Java(end.Err))
		}
	}
	return first
}

// matching returns the topics that --topic and --exclude-internal let through, by name.
func (t *topicsTool) matching() ([]kadm.TopicDetail, error) {
	return matchingTopics(t.Call, t.admin, t.Has("topic"), t.Get("topic"), t.Has("exclude-internal"))
}

// existing is matching, where a --topic that names nothing is an error unless --if-exists is given.
func (t *topicsTool) existing() ([]kadm.TopicDetail, error) {
	details, err := t.matching()
	if err == nil && len(details) == 0 && t.Get("topic") != "" && !t.Has("if-exists") {
		return nil, fmt.Errorf("Topic '%s' does not exist as expected", t.Get("topic"))
	}
	return details, err
}

// matchingTopics returns the topics of the cluster by name: those that an include list lets through, if there
// is one, and internal ones only if wanted.
func matchingTopics(c *tool.Call, admin *tool.Admin, filtered bool, include string, noInternal bool) ([]kadm.TopicDetail, error) {
	allowed := func(string) (bool, error) { return true, nil }
	if filtered {
		match, err := includeList(include)
		if err != nil {
			return nil, err
		}
		allowed = match
	}
	all, err := admin.ListTopicsWithInternal(c)
	if err != nil {
		return nil, err
	}
	var details []kadm.TopicDetail
	for _, d := range all.Sorted() {
		ok, err := allowed(d.Topic)
		if err != nil { // before anything is deleted or altered
			return nil, err
		}
		if ok && !(noInternal && (d.IsInternal || kafka.IsInternalTopic(d.Topic))) {
			details = append(details, d)
		}
	}
	return details, nil
}

// includeList reads Kafka's include list: regular expressions with commas between, which must match whole
// names.
func includeList(list string) (func(topic string) (bool, error), error) {
	expression := strings.ReplaceAll(tool.JavaTrim(list), ",", "|")
	expression = strings.ReplaceAll(expression, " ", "")
	expression = strings.Trim(expression, `"'`)
	r, err := javaregex.Parse(expression)
	if err != nil {
		return nil, fmt.Errorf("%s is an invalid regex.", expression)
	}
	return r.Match, nil
}

// partition is a partition as DescribeTopicPartitions returns it.
type partition struct {
	id, leader    int32 // leader is -1 without a leader
	replicas, isr []int32
	elr, lastELR  []int32
	knowsELR      bool // false when the broker is too old to tell (KIP-966)
}

// replicationFactor leaves out replicas that are only there for a reassignment.
func (p *partition) replicationFactor(m moves.Reassignment) int {
	for _, id := range p.replicas {
		if slices.Contains(m.Adding, id) || slices.Contains(m.Removing, id) {
			return len(m.Replicas) - len(m.Adding)
		}
	}
	return len(p.replicas)
}

func (t *topicsTool) describe() error {
	var details []kadm.TopicDetail
	id, err := kafka.UUID{}, error(nil)
	if t.Has("topic-id") {
		if id, err = kafka.ParseUUID(t.Get("topic-id")); err != nil {
			return err
		}
	}
	if id != (kafka.UUID{}) {
		all, err := matchingTopics(t.Call, t.admin, false, "", t.Has("exclude-internal"))
		if err != nil {
			return err
		}
		details = slices.DeleteFunc(all, func(d kadm.TopicDetail) bool { return kafka.UUID(d.ID) != id })
		if len(details) == 0 && !t.Has("if-exists") {
			return fmt.Errorf("TopicId '%s' does not exist as expected", id)
		}
	} else if details, err = t.existing(); err != nil {
		return err
	}
	if len(details) == 0 {
		return nil
	}
	partitions, err := t.partitions(details)
	if err != nil {
		return err
	}
	settings, err := t.settings(topicNames(details))
	if err != nil {
		return err
	}
	brokers, err := t.admin.ListBrokers(t)
	if err != nil {
		return err
	}
	live := brokers.NodeIDs()
	t.moving, _ = moves.Reassignments(t, t.admin.Raw, nil) // as for Kafka's tool, a cluster that does not answer moves nothing
	for _, d := range details {
		t.print(d, settings[d.Topic], partitions[d.Topic], live)
	}
	return nil
}

// settings is what is printed of a topic's configs.
type settings struct {
	overrides []string // KEY=VALUE
	minISR    int
}

// describedAtOnce is how many topics are in one request for configs: an answer has all configs of each, with their synonyms.
const describedAtOnce = 1000

// settings describes the configs of topics.
func (t *topicsTool) settings(names []string) (map[string]settings, error) {
	all := make(map[string]settings, len(names))
	for some := range slices.Chunk(names, describedAtOnce) {
		described, err := configs.Query{Kind: configs.Topic}.Describe(t, t.admin.Raw, some...)
		for _, name := range some {
			if err = cmp.Or(err, described[name].Err); err != nil {
				return nil, err
			}
			all[name] = settingsOf(described[name].Entries)
		}
	}
	return all, nil
}

func settingsOf(entries configs.Entries) settings {
	s := settings{minISR: 1}
	for _, c := range entries {
		value := command.OrNull(c.Value)
		if c.Name == "min.insync.replicas" {
			s.minISR, _ = strconv.Atoi(value)
		}
		if c.Source != kmsg.ConfigSourceDefaultConfig {
			s.overrides = append(s.overrides, c.Name+"="+value)
		}
	}
	return s
}

func (t *topicsTool) print(d kadm.TopicDetail, s settings, partitions []partition, live []int32) {
	report := t.Has("unavailable-partitions") || t.Has("under-replicated-partitions") || t.Has("under-min-isr-partitions") || t.Has("at-min-isr-partitions")
	if !report && (!t.Has("topics-with-overrides") || len(s.overrides) > 0) && len(partitions) > 0 {
		t.Printf("Topic: %s", d.Topic)
		if d.ID != (kadm.TopicID{}) {
			t.Printf("\tTopicId: %s", kafka.UUID(d.ID))
		}
		factor := partitions[0].replicationFactor(t.moving[kafka.TopicPartition{Topic: d.Topic, Partition: partitions[0].id}])
		t.Printf("\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n", len(partitions), factor, strings.Join(s.overrides, ","))
	}
	if t.Has("topics-with-overrides") {
		return
	}
	for _, p := range partitions {
		move, moving := t.moving[kafka.TopicPartition{Topic: d.Topic, Partition: p.id}]
		show := !report ||
			t.Has("under-replicated-partitions") && p.replicationFactor(move) > len(p.isr) ||
			t.Has("unavailable-partitions") && (p.leader < 0 || !slices.Contains(live, p.leader)) ||
			t.Has("under-min-isr-partitions") && (p.leader < 0 || len(p.isr) < s.minISR) ||
			t.Has("at-min-isr-partitions") && len(p.isr) == s.minISR
		if !show {
			continue
		}
		leader := "none"
		if p.leader >= 0 {
			leader = strconv.Itoa(int(p.leader))
		}
		t.Printf("\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s", d.Topic, p.id, leader, command.JoinIDs(p.replicas), command.JoinIDs(p.isr))
		if moving {
			t.Printf("\tAdding Replicas: %s\tRemoving Replicas: %s", command.JoinIDs(move.Adding), command.JoinIDs(move.Removing))
		}
		elr, lastELR := "N/A", "N/A"
		if p.knowsELR {
			elr, lastELR = command.JoinIDs(p.elr), command.JoinIDs(p.lastELR)
		}
		t.Printf("\tElr: %s\tLastKnownElr: %s\n", elr, lastELR)
	}
}

// partitions describes topics with DescribeTopicPartitions, page by page; a broker that has no such request
// leaves what Metadata has told already.
func (t *topicsTool) partitions(details []kadm.TopicDetail) (map[string][]partition, error) {
	partitions := make(map[string][]partition, len(details))
	request := kmsg.NewPtrDescribeTopicPartitionsRequest()
	request.ResponsePartitionLimit = 2000
	if t.Has("partition-size-limit-per-response") {
		request.ResponsePartitionLimit = int32(t.Int("partition-size-limit-per-response"))
	}
	for _, d := range details {
		request.Topics = append(request.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: d.Topic})
	}
	for {
		response, err := request.RequestWith(t, t.admin.Raw)
		if kafkaerr.Unsupported(err) {
			return fromMetadata(details), nil
		}
		if err != nil {
			return nil, err
		}
		for _, topic := range response.Topics {
			if err := kafkaerr.Code(topic.ErrorCode, nil); err != nil {
				return nil, err
			}
			name := ""
			if topic.Topic != nil {
				name = *topic.Topic
			}
			for _, p := range topic.Partitions {
				partitions[name] = append(partitions[name], partition{
					id: p.Partition, leader: p.LeaderID, replicas: p.Replicas, isr: p.ISR,
					elr: p.EligibleLeaderReplicas, lastELR: p.LastKnownELR, knowsELR: true,
				})
			}
		}
		next := response.NextCursor
		if next == nil {
			break
		}
		request.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: next.Topic, Partition: next.Partition}
		request.Topics = slices.DeleteFunc(request.Topics, func(topic kmsg.DescribeTopicPartitionsRequestTopic) bool { return topic.Topic < next.Topic })
	}
	for _, of := range partitions {
		slices.SortFunc(of, func(a, b partition) int { return int(a.id - b.id) })
	}
	return partitions, nil
}

func fromMetadata(details []kadm.TopicDetail) map[string][]partition {
	partitions := make(map[string][]partition, len(details))
	for _, d := range details {
		for _, p := range d.Partitions.Sorted() {
			partitions[d.Topic] = append(partitions[d.Topic], partition{id: p.Partition, leader: p.Leader, replicas: p.Replicas, isr: p.ISR})
		}
	}
	return partitions
}

package grouptools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// The special timestamps of ListOffsets.
const latest, earliest = -1, -2

// reset plans new offsets for groups without members, and commits them with --execute.
func (g *consumerGroups) reset() error {
	names, err := g.groupNames()
	if err != nil {
		return err
	}
	described := g.descriptions(names...)
	streams, err := g.allNames(groups.Streams)
	if err != nil {
		return err
	}
	planned, planErr := forEach(g, described, func(g *consumerGroups, group *groups.Group) (offsets.Map, error) {
		switch name := group.Name; {
		case slices.Contains(streams, name):
			g.printError("Group '%s' is a streams group. Use kafka-streams-groups.sh to reset its offsets.", name)
		case group.Err != nil && !errors.Is(group.Err, kerr.GroupIDNotFound):
			return nil, nestedError(group.Err)
		case group.Err != nil || group.Idle():
			partitions, err := g.scope(name)
			if err != nil {
				return nil, err
			}
			return g.plan(name, partitions)
		default:
			g.printError("Assignments can only be reset if the group '%s' is inactive, but the current state is %s.", name, group.State)
		}
		return nil, nil
	})
	plans := make(map[string]offsets.Map, len(names))
	var changed []string
	for i, plan := range planned { // Kafka's tool also resets the groups before one whose plan fails
		plans[described[i].Name] = plan
		if g.Has("execute") && len(plan) > 0 {
			changed = append(changed, described[i].Name)
		}
	}
	err = parallel.Each(g, changed, parallel.Requests, func(_ context.Context, name string) error { return g.commit(name, plans[name]) })
	if err := cmp.Or(err, planErr); err != nil {
		return err
	}
	if g.Has("export") {
		g.export(plans)
	} else {
		g.printPlans(plans)
	}
	return nil
}

// commit commits offsets for a group that has no members.
func (g *consumerGroups) commit(group string, p offsets.Map) error {
	c, cancel := g.bounded()
	defer cancel()
	refused, err := groups.Commit(c, g.admin.Client, &groups.Group{Name: group}, p)
	if len(refused) == 0 {
		return err
	}
	var failed []string
	for _, r := range refused {
		failed = append(failed, fmt.Sprintf("%s-%d", r.Topic, r.Partition))
	}
	return fmt.Errorf("Failed altering group offsets for the following partitions: [%s]: %w", strings.Join(failed, ", "), refused[0].Err)
}

// scope returns the partitions that are reset: those of --all-topics or --topic. --from-file names its own.
func (g *consumerGroups) scope(group string) ([]kafka.TopicPartition, error) {
	if !g.Has("all-topics") {
		return g.namedScope("topic")
	}
	committed, err := g.committed(group)
	return g.checked(slices.SortedFunc(maps.Keys(committed), offsets.Compare), err)
}

// namedScope returns the partitions that an option names for a reset. With --from-file the option may be left out.
func (g *consumerGroups) namedScope(option string) ([]kafka.TopicPartition, error) {
	if !g.Has(option) && !g.Has("from-file") {
		return nil, g.Options.Misuse("One of the reset scopes should be defined: --all-topics, --topic.")
	}
	return g.checked(g.namedPartitions(g.Of[option]))
}

// namedPartitions reads topics and topics with some of their partitions.
func (g *consumerGroups) namedPartitions(words []string) ([]kafka.TopicPartition, error) {
	all, err := forEach(g, words, func(g *consumerGroups, word string) ([]kafka.TopicPartition, error) {
		if strings.Contains(word, ":") {
			return g.parsePartitions(word)
		}
		return g.partitionsOf(word)
	})
	if err != nil {
		return nil, err
	}
	return slices.Concat(all...), nil
}

// parsePartitions reads a topic with some of its partitions: topic:0,1,2.
func (g *consumerGroups) parsePartitions(word string) ([]kafka.TopicPartition, error) {
	parts := tool.JavaSplit(word, ":")
	if len(parts) != 2 {
		return nil, g.Options.Misuse("Invalid topic arg '%s', expected topic name and partitions", word)
	}
	var partitions []kafka.TopicPartition
	for _, number := range tool.JavaSplit(parts[1], ",") {
		n, err := strconv.ParseInt(number, 10, 32)
		if err != nil {
			return nil, g.Options.Misuse("Invalid partition '%s' specified in topic arg '%s''", number, word)
		}
		partitions = append(partitions, kafka.TopicPartition{Topic: parts[0], Partition: int32(n)})
	}
	return partitions, nil
}

// partitionsOf returns all partitions of a topic.
func (g *consumerGroups) partitionsOf(topic string) ([]kafka.TopicPartition, error) {
	all, err := g.partitions([]kafka.TopicPartition{{Topic: topic}})
	return slices.SortedFunc(maps.Keys(all), offsets.Compare), err
}

// partitions returns all partitions of the topics that are named; a topic that is not there is an error.
func (g *consumerGroups) partitions(of []kafka.TopicPartition) (map[kafka.TopicPartition]kadm.PartitionDetail, error) {
	topics := slices.Sorted(maps.Keys(offsets.ByTopic(of)))
	if len(topics) == 0 {
		return nil, nil
	}
	c, cancel := g.bounded()
	defer cancel()
	details, err := g.admin.ListTopicsWithInternal(c, topics...)
	if err != nil {
		return nil, err
	}
	known := make(map[kafka.TopicPartition]kadm.PartitionDetail)
	for _, topic := range details.Sorted() {
		if topic.Err != nil {
			return nil, topic.Err
		}
		for _, p := range topic.Partitions {
			known[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p
		}
	}
	return known, nil
}

// checked passes on the result of a search for partitions if they exist and have a leader.
func (g *consumerGroups) checked(partitions []kafka.TopicPartition, err error) ([]kafka.TopicPartition, error) {
	if err != nil {
		return nil, err
	}
	known, err := g.partitions(partitions)
	if err != nil {
		return nil, nestedError(err)
	}
	var absent, leaderless []kafka.TopicPartition
	for _, tp := range partitions {
		if p, ok := known[tp]; !ok {
			absent = append(absent, tp)
		} else if p.Leader < 0 {
			leaderless = append(leaderless, tp)
		}
	}
	switch {
	case len(absent) > 0:
		return nil, fmt.Errorf("The partitions \"%s\" do not exist", tool.Join(absent, ","))
	case len(leaderless) > 0:
		return nil, fmt.Errorf("The partitions \"%s\" have no leader", tool.Join(leaderless, ","))
	}
	return partitions, nil
}

// offsetsAt returns the offset of each partition at a time, or -1 if it has no record from then on.
func (g *consumerGroups) offsetsAt(partitions []kafka.TopicPartition, at int64) (offsets.Map, error) {
	c, cancel := g.bounded()
	defer cancel()
	return g.admin.Leaders().At(c, partitions, at)
}

// target reads the options that say where a reset goes, except --from-file. Without one it goes to the start.
func (g *consumerGroups) target() (groups.Target, error) {
	switch {
	case g.Has("to-offset"):
		return groups.Target{To: offsets.Position{Kind: offsets.Offset, N: g.Int("to-offset")}}, nil
	case g.Has("to-latest"):
		return groups.Target{To: offsets.Position{Kind: offsets.End}}, nil
	case g.Has("shift-by"):
		return groups.Target{Shift: new(g.Int("shift-by"))}, nil
	case g.Has("to-current"):
		return groups.Target{Shift: new(int64(0)), Uncommitted: &offsets.Position{Kind: offsets.End}}, nil
	case g.Has("to-datetime"):
		t, err := parseDateTime(g.Get("to-datetime"))
		return groups.Target{To: offsets.Since(t)}, err
	case g.Has("by-duration"):
		d, err := parseDuration(g.Get("by-duration"))
		return groups.Target{To: offsets.Since(time.Now().Add(-d))}, err
	}
	return groups.Target{}, nil
}

// steps plans a reset, with the errors of Kafka's tools.
func (g *consumerGroups) steps(name string, partitions []kafka.TopicPartition, target groups.Target) (plan groups.Plan, err error) {
	if target.To.Kind == offsets.Time && target.To.N < 0 { // brokers answer so to Kafka's tool, which sends a time before 1970 as it is
		return nil, nestedError(kerr.UnsupportedVersion)
	}
	group := &groups.Group{Name: name}
	if target.Shift != nil {
		if group.Offsets, err = g.committed(name); err != nil {
			return nil, err
		}
	}
	c, cancel := g.bounded()
	defer cancel()
	plan, err = group.PlanReset(c, g.admin.Leaders(), partitions, target)
	if missing, ok := errors.AsType[groups.NoOffset](err); ok {
		return nil, g.Options.Misuse("Cannot shift offset for partition %s since there is no current committed offset", missing.TopicPartition)
	} else if beyond, is := errors.AsType[groups.BeyondEnd](err); is { // Kafka's tool uses the end
		return nil, g.Options.Misuse("The %v", beyond)
	} else if err != nil {
		return nil, nestedError(err)
	}
	return plan, nil
}

// plan returns where a group's partitions are reset to, and prints the warnings of Kafka's tool.
func (g *consumerGroups) plan(group string, partitions []kafka.TopicPartition) (offsets.Map, error) {
	if !slices.ContainsFunc(resetScenarios, g.Has) {
		return nil, g.Options.Misuse("Option '[reset-offsets]' requires one of the following scenarios: [[%s]]", strings.Join(resetScenarios, "], ["))
	}
	target, err := g.target()
	if g.Has("from-file") {
		target.Offsets, err = g.planFile(group)
		partitions = target.Offsets.Sorted()
	}
	if err != nil {
		return nil, err
	}
	plan, err := g.steps(group, partitions, target)
	for i, s := range plan {
		const outside = "WARN New offset (%d) is %s offset for topic partition %s. Value will be set to %d."
		switch {
		case g.Has("to-current"): // Kafka's tool keeps an offset that lies outside the log
			plan[i].After = s.Wanted
		case target.To.Kind == offsets.Time && s.After == s.End:
			g.Printf("\nWarn: Partition %d from topic %s is empty. Falling back to latest known offset.\n", s.Partition, s.Topic)
		case s.Wanted > s.End:
			g.warn(outside, s.Wanted, "higher than latest", s.TopicPartition, s.After)
		case s.Wanted < s.Start:
			g.warn(outside, s.Wanted, "lower than earliest", s.TopicPartition, s.After)
		}
	}
	return plan.Offsets(), err
}

func (g *consumerGroups) planFile(group string) (offsets.Map, error) {
	file := g.Get("from-file")
	if _, err := os.Stat(file); err != nil {
		return nil, fmt.Errorf("java.io.IOException: Unable to read file %s", file)
	}
	data, err := textfile.Read(file)
	if err != nil {
		return nil, err
	}
	plans, err := textfile.Offsets(data, g.Of["group"])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for _, p := range plans {
		for _, offset := range p {
			if offset < 0 {
				return nil, g.Options.Misuse("Invalid negative offset")
			}
		}
	}
	wanted, ok := plans[group]
	if !ok {
		g.printError("No reset plan for group %s found", group)
		return nil, nil
	}
	return wanted, g.topicsExist(wanted.Sorted())
}

// topicsExist sees that there are the topics of partitions.
func (g *consumerGroups) topicsExist(partitions []kafka.TopicPartition) error {
	if _, err := g.partitions(partitions); err == nil {
		return nil
	}
	for _, tp := range partitions { // the error names the first partition that is missing
		if _, err := g.partitionsOf(tp.Topic); errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("java.util.concurrent.ExecutionException: %s: Failed to fetch metadata for partition %s-%d because metadata for topic `%s` could not be found",
				kafkaerr.Exception(kerr.UnknownTopicOrPartition), tp.Topic, tp.Partition, tp.Topic)
		} else if err != nil {
			return nestedError(err)
		}
	}
	return nil
}

func (g *consumerGroups) export(plans map[string]offsets.Map) {
	for _, name := range slices.Sorted(maps.Keys(plans)) {
		for _, tp := range plans[name].Sorted() {
			if len(g.Of["group"]) != 1 {
				g.Printf("%s,", csvText(name))
			}
			g.Printf("%s,%d,%d\n", csvText(tp.Topic), tp.Partition, plans[name][tp])
		}
	}
	g.Printf("\n")
}

func (g *consumerGroups) printPlans(plans map[string]offsets.Map) {
	groupWidth, topicWidth := 15, 15
	for name, p := range plans {
		groupWidth = max(groupWidth, len(name))
		for tp := range p {
			topicWidth = max(topicWidth, len(tp.Topic))
		}
	}
	g.printPlanRows(plans, func(group, topic string, partition, offset any) {
		g.Printf("\n%-*s %-*s %-10v %v", groupWidth, group, topicWidth, topic, partition, offset)
	})
}

// printPlanRows prints the table of new offsets, with a tool's own format of a row.
func (g *consumerGroups) printPlanRows(plans map[string]offsets.Map, row func(group, topic string, partition, offset any)) {
	if len(plans) > 0 {
		row("GROUP", "TOPIC", "PARTITION", "NEW-OFFSET")
	}
	for _, name := range slices.Sorted(maps.Keys(plans)) {
		for _, tp := range plans[name].Sorted() {
			row(name, tp.Topic, tp.Partition, plans[name][tp])
		}
	}
	g.Printf("\n")
}

// parseDateTime reads yyyy-MM-ddTHH:mm:ss.SSS with a zone or without one, which is UTC.
func parseDateTime(s string) (time.Time, error) {
	_, clock, ok := strings.Cut(s, "T")
	if !ok || clock == "" {
		return time.Time{}, errors.New("java.text.ParseException: Error parsing timestamp. It does not contain a 'T' according to ISO8601 format")
	}
	full := s
	if !strings.ContainsAny(clock, "+-Z") {
		full += "Z"
	}
	// Java takes fewer digits, too; to it the fraction is a number of milliseconds.
	if m := dateTimePattern().FindStringSubmatch(full); m != nil {
		var n [7]int
		for i := range n {
			n[i], _ = strconv.Atoi(m[i+1])
		}
		text := fmt.Sprintf("%04d-%02d-%02dT%02d:%02d:%02d.%03d%s", n[0], n[1], n[2], n[3], n[4], n[5], n[6], m[8])
		for _, layout := range []string{"2006-01-02T15:04:05.000Z07:00", "2006-01-02T15:04:05.000Z0700", "2006-01-02T15:04:05.000Z07"} {
			if t, err := time.Parse(layout, text); err == nil {
				return t, nil
			}
		}
	}
	return time.Time{}, fmt.Errorf("java.text.ParseException: Unparseable date: \"%s\"", full)
}

var dateTimePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([0-9]{1,4})-([0-9]{1,2})-([0-9]{1,2})T([0-9]{1,2}):([0-9]{1,2}):([0-9]{1,2})\.([0-9]{1,3})(Z|[-+][0-9:]+)$`)
})

// parseDuration reads the value of --by-duration.
func parseDuration(s string) (time.Duration, error) {
	d, ok := amount.ParseISODuration(s)
	if !ok {
		return 0, errors.New("Text cannot be parsed to a Duration")
	}
	if d.Abs() >= amount.MaxISODuration {
		return 0, fmt.Errorf("the duration %s is longer than 146 years", s)
	}
	return d, nil
}

// csvText quotes a text as the writer of Kafka's tool does: when it is long, or has a character up to the comma.
func csvText(s string) string {
	if len(s) <= 24 && !strings.ContainsFunc(s, func(r rune) bool { return r <= ',' }) {
		return s
	}
	return `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
}

package tools

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/socket"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// place is where the scenarios run.
type place struct {
	broker, controller string
	kafka              bool
}

func TestOursPrintWhatKafkasPrint(t *testing.T) {
	kafkas, our := startJava(t), linkOurs(t)
	t.Run("Millrace", func(t *testing.T) {
		n := node.StartNodes(t, nil)
		compareAll(t, place{n.Addr, n.ControllerAddr, false}, kafkas, our)
	})
	t.Run("Kafka", func(t *testing.T) {
		k := oracle.StartNodes(t, map[string]string{oracle.IdleIntervalKey: oracle.IdleInterval})
		compareAll(t, place{k.Addr, k.ControllerAddr, true}, kafkas, our)
	})
}

// The prefixes of what belongs to each side; they sort alike and have one length.
const (
	kafkasPrefix = "kafkas-"
	ourPrefix    = "millra-"
)

func compareAll(t *testing.T, at place, kafkas, our side) {
	compareScenarios(t, at, kafkas, our, slices.Concat(scenarios, groupScenarios, shareScenarios, streamsScenarios, reassignScenarios))
}

func compareScenarios(t *testing.T, at place, kafkas, our side, all []scenario) {
	for _, s := range all {
		if s.kafkaOnly && !at.kafka {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			theirs := s.run(t, at, kafkas, kafkasPrefix)
			ours := s.run(t, at, our, ourPrefix)
			for i, c := range s.calls {
				for _, difference := range c.compare(theirs[i], ours[i]) {
					t.Errorf("%s %s: %s\nKafka's: %s\nours: %s", c.tool, c.args, difference, theirs[i], ours[i])
				}
			}
		})
	}
}

// run runs all calls of a scenario on one side.
func (s scenario) run(t *testing.T, at place, on side, prefix string) []result {
	t.Helper()
	dir := t.TempDir()
	fill := strings.NewReplacer("{p}", prefix, "{b}", at.broker, "{c}", at.controller, "{dir}", dir)
	for name, text := range s.files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(fill.Replace(text)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	results := make([]result, len(s.calls))
	for i, c := range s.calls {
		var args []string
		for _, word := range words(c.args) {
			args = append(args, fill.Replace(word))
		}
		on := on
		if _, shared := on.(*java); shared && c.alone {
			on = javaAlone{}
		}
		var r result
		testrun.Await(t, time.Minute, "output of "+c.tool+" "+c.args, func() bool {
			r = on.run(t, c.stdin, c.tool, args)
			return !c.prints || r.stdout != "" || r.code != 0
		})
		r.stdout, r.stderr = normalize(trace.ReplaceAllString(r.stdout, ""), prefix, dir), normalize(r.stderr, prefix, dir)
		results[i] = r
		if changes(c.tool, args) {
			at.awaitCaughtUp(t)
		}
	}
	return results
}

// changes reports whether a call may change what the controller decides: topics, settings, access control lists or leaders.
func changes(tool string, args []string) bool {
	switch tool {
	case "kafka-topics", "kafka-configs":
		return slices.Contains(args, "--create") || slices.Contains(args, "--alter") || slices.Contains(args, "--delete")
	case "kafka-acls":
		return !slices.Contains(args, "--list")
	case "kafka-reassign-partitions":
		return slices.Contains(args, "--execute") || slices.Contains(args, "--verify") || slices.Contains(args, "--cancel")
	}
	return false
}

// awaitCaughtUp waits until all brokers have acted on what the controller has committed.
func (at place) awaitCaughtUp(t *testing.T) {
	t.Helper()
	for broker := range strings.SplitSeq(at.broker, ",") {
		c, err := socket.Dial(broker, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		progress := &oracle.Progress{Call: func(request wire.Message, key wire.APIKey, version int16) (wire.Message, error) {
			answer := wire.NewResponse(key)
			return answer, c.Call(request, answer, version, time.Minute)
		}}
		caughtUp := progress.Published
		if at.kafka {
			caughtUp = progress.Finished
		}
		testrun.Await(t, time.Minute, "the broker "+broker+" applies a change", func() bool {
			done, err := caughtUp()
			if err != nil {
				t.Fatal(err)
			}
			return done
		})
	}
}

// words splits arguments as a shell does: 'a b' is one word.
func words(text string) []string {
	var all []string
	for text = strings.TrimLeft(text, " "); text != ""; text = strings.TrimLeft(text, " ") {
		var word string
		if strings.HasPrefix(text, "'") {
			word, text, _ = strings.Cut(text[1:], "'")
		} else {
			word, text, _ = strings.Cut(text, " ")
		}
		all = append(all, word)
	}
	return all
}

var (
	// Kafka's tools have these in the order of a hash map.
	configList    = regexp.MustCompile(`Configs: \S+`)
	partitionList = regexp.MustCompile(`\{"partition":[^]]*\]`)
	topicID       = regexp.MustCompile(`TopicId: [A-Za-z0-9_-]{22}`)
	timestamp     = regexp.MustCompile(`(CreateTime|LogAppendTime):\d{13}`)
	// Kafka's tools are of a release before its broker, and do not know the name of the newest metadata.version.
	newest = regexp.MustCompile(`(UNKNOWN \d+|4\.4-IV\d) +`)
	// trace is what kafka-reassign-partitions writes to stdout about an error.
	trace = regexp.MustCompile(`(?m)^[\w.$]+: .*\n(?:\tat .*\n|Caused by: .*\n|\t\.\.\. \d+ more\n)+\n?`)
	// Kafka's metadata log grows by itself, and followers are behind it now and then.
	logEnd = regexp.MustCompile(`(\bEpoch: |HighWatermark: +|MaxFollowerLag: +|MaxFollowerLagTimeMs: +)-?\d+`)
	// Where the servers place a partition, and the coordinator of a side's group, is their own choice.
	placement   = regexp.MustCompile(`(Leader: )(\d+)(\tReplicas: )([\d,]+)(\tIsr: )([\d,]+)`)
	coordinator = regexp.MustCompile(`(?m)^(\{p\}\S* +)\S+:\d+ +\(\d+\)`)
	number      = regexp.MustCompile(`\d+(\.\d+)? *`)
	// Columns are as wide as the longest number in them.
	padding = regexp.MustCompile(` +\t`)
)

// normalize leaves out what the sides cannot have in common.
func normalize(text, prefix, dir string) string {
	text = strings.NewReplacer(prefix, "{p}", dir, "{dir}").Replace(text)
	text = topicID.ReplaceAllString(text, "TopicId: {id}")
	text = partitionList.ReplaceAllStringFunc(text, func(list string) string {
		partitions := strings.SplitAfter(strings.TrimSuffix(list, "]")+",", "},")
		slices.Sort(partitions)
		return strings.Join(partitions, "") + "]"
	})
	text = configList.ReplaceAllStringFunc(text, func(list string) string {
		configs := strings.Split(strings.TrimPrefix(list, "Configs: "), ",")
		slices.Sort(configs)
		return "Configs: " + strings.Join(configs, ",")
	})
	text = newest.ReplaceAllString(text, "{newest} ")
	text = logEnd.ReplaceAllString(text, "$1{end}")
	text = placement.ReplaceAllStringFunc(text, placed)
	text = coordinator.ReplaceAllString(text, "$1{coordinator}")
	return timestamp.ReplaceAllString(text, "$1:{time}")
}

// placed names the nodes of a partition by their places in its list of replicas.
func placed(text string) string {
	parts := placement.FindStringSubmatch(text)
	replicas := strings.Split(parts[4], ",")
	for _, i := range []int{2, 4, 6} {
		nodes := strings.Split(parts[i], ",")
		for n, id := range nodes {
			if place := slices.Index(replicas, id); place >= 0 {
				nodes[n] = fmt.Sprint("replica ", place+1)
			}
		}
		parts[i] = strings.Join(nodes, ",")
	}
	return strings.Join(parts[1:], "")
}

// compare returns in what the results differ.
func (c call) compare(theirs, ours result) (differences []string) {
	add := func(format string, args ...any) { differences = append(differences, fmt.Sprintf(format, args...)) }
	if theirs.code != ours.code {
		add("the exit code is %d, want %d", ours.code, theirs.code)
	}
	if c.names != "" {
		if theirs.code == 0 {
			add("Kafka's succeeds")
		}
		if said := ours.stdout + ours.stderr; !strings.Contains(said, c.names) {
			add("%q is not named", c.names)
		}
	}
	if c.differs == "" {
		a, b := theirs.stdout, ours.stdout
		if c.figures {
			a, b = unmeasured(a), unmeasured(b)
		}
		if c.unsorts {
			a, b = sorted(level(a)), sorted(level(b))
		}
		if a != b {
			add("stdout differs")
		}
		if a, b := firstLine(theirs.stderr), plain(firstLine(ours.stderr)); theirs.code != 0 && a != b && !description.MatchString(a) {
			add("the first line of stderr differs")
		}
	}
	return differences
}

// description matches the first line of a help text, which has other words in Millrace.
var description = regexp.MustCompile(`^(This tool|An interactive shell) `)

func unmeasured(text string) string {
	return padding.ReplaceAllString(number.ReplaceAllString(text, "#"), "\t")
}

var (
	ofFile = regexp.MustCompile(`^\{dir\}/\S+: `)
	ofLine = regexp.MustCompile(` \(line \d+: .*\)$`)
)

// plain takes away what ours say beyond Kafka's: the file and the line that an error is in, and the line of the log with the exception, which
// Kafka's tools write, too, but not where logging is off as it is here.
func plain(line string) string {
	if strings.HasPrefix(line, "ERROR org.apache.kafka.common.errors.") {
		return ""
	}
	return ofLine.ReplaceAllString(ofFile.ReplaceAllString(line, ""), "")
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.TrimSpace(line)
}

func sorted(text string) string {
	lines := strings.Split(text, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

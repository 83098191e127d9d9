package server

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestFormsOfAFile: a file reads the same however an editor saves it, and with what plug-ins and older versions left in it.
func TestFormsOfAFile(t *testing.T) {
	const text = "# the cluster of the shop\nnode.id=7 \nprocess.roles=broker,controller\nlisteners=PLAINTEXT://::1:9092\nlog.dirs=/a\n" +
		"cruise.control.metrics.reporter.bootstrap.servers=127.0.0.1:9092\nconfluent.telemetry.enabled=false\nleader.imbalance.per.broker.percentage=10\n" +
		"group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor\n"
	utf16le := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(text)) {
		utf16le = binary.LittleEndian.AppendUint16(utf16le, u)
	}
	for name, data := range map[string][]byte{
		"as it is": []byte(text), "byte-order mark": []byte("\xef\xbb\xbf" + text), "Windows": []byte("\xef\xbb\xbf" + strings.ReplaceAll(text, "\n", "\r\n")),
		"UTF-16": utf16le,
	} {
		file := filepath.Join(t.TempDir(), "server.properties")
		if err := os.WriteFile(file, data, 0o644); err != nil {
			t.Fatal(err)
		}
		c, err := LoadConfig(file)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if c.NodeID != 7 || len(c.Listeners) != 1 || c.Listeners[0].Host != "::1" || c.Listeners[0].Port != 9092 {
			t.Errorf("%s: node %d, listeners %+v", name, c.NodeID, c.Listeners)
		}
		warning := inertWarning(c.values.table, c.Inert)
		for _, want := range []string{"confluent.telemetry.enabled, cruise.control.metrics.reporter.bootstrap.servers (is not a broker setting; it may belong to a plugin)", "leader.imbalance.per.broker.percentage (was removed"} {
			if !strings.Contains(warning, want) {
				t.Errorf("%s: the warning %q lacks %q", name, warning, want)
			}
		}
	}
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("process.roles=broker,controller\nnode.id=\"7\"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadConfig(file); err == nil || !strings.Contains(err.Error(), "line 2") || !strings.Contains(err.Error(), "node.id") {
		t.Errorf("a number in quotes: %v", err)
	}
}

// captureLog returns a log that a test reads while the node writes it.
func captureLog(s *instance) *lockedText {
	log := &lockedText{}
	s.log = slog.New(slog.NewTextHandler(log, nil))
	return log
}

// TestGroupsOfASingleNode: a file that leaves offsets.topic.replication.factor at its default of 3 has groups all the same, and the
// log says with how many replicas.
func TestGroupsOfASingleNode(t *testing.T) {
	s := on(t, vfs.NewMem(), "offsets.topic.num.partitions", "1", "group.initial.rebalance.delay.ms", "0")
	log := captureLog(s)
	started(t, s)
	client := newClient(t, s)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	adm := kadm.NewClient(client)
	if _, err := adm.CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 0, -1)
	if err := adm.CommitAllOffsets(ctx, "g", offsets); err != nil {
		t.Fatal(err)
	}
	if text := log.String(); !strings.Contains(text, "setting=offsets.topic.replication.factor wanted=3 replicas=1") {
		t.Errorf("the log does not say so:\n%s", text)
	}
	_, err := adm.CreateTopic(ctx, 1, 1, nil, "t")
	if err == nil || !strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS") {
		t.Errorf("a topic that is there: %v", err)
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", 1, 1
	request.Topics = append(request.Topics, topic)
	if response, err := request.RequestWith(ctx, client); err != nil || *response.Topics[0].ErrorMessage != "Topic 't' already exists." {
		t.Errorf("a topic that is there: %v %+v", err, response)
	}
}

// TestConsumerProtocolSwitchedOff: without it among group.coordinator.rebalance.protocols members of it are refused, as Kafka does.
func TestConsumerProtocolSwitchedOff(t *testing.T) {
	for protocols, want := range map[string]int16{"classic": int16(kafka.UnsupportedVersion), "classic,consumer": int16(kafka.GroupIDNotFound)} {
		s := started(t, on(t, vfs.NewMem(), "offsets.topic.num.partitions", "1", "group.coordinator.rebalance.protocols", protocols))
		client := newClient(t, s)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, 0, -1)
		for { // until the topic of the groups is there
			if err := kadm.NewClient(client).CommitAllOffsets(ctx, "other", offsets); err == nil || errors.Is(err, kerr.UnknownTopicOrPartition) {
				break
			} else if ctx.Err() != nil {
				testrun.TimedOut(t, "%v", err)
			}
		}
		describe := kmsg.NewPtrConsumerGroupDescribeRequest()
		describe.Groups = []string{"g"}
		var code int16
		for {
			response, err := describe.RequestWith(ctx, client)
			if err != nil && ctx.Err() == nil {
				continue // the coordinator is not there yet
			}
			if err != nil {
				t.Fatal(err)
			}
			if code = response.Groups[0].ErrorCode; code != kerr.CoordinatorLoadInProgress.Code && code != kerr.NotCoordinator.Code && code != kerr.CoordinatorNotAvailable.Code {
				break
			}
		}
		if code != want {
			t.Errorf("%s: describing a group gives %d, want %d", protocols, code, want)
		}
	}
}

// TestFiguresOfTheDisk: free bytes and the latency of syncs are told of each log directory.
func TestFiguresOfTheDisk(t *testing.T) {
	disk := vfs.NewMem()
	disk.SetCapacity(1 << 30)
	s := started(t, on(t, disk, "log.dirs", "/a"))
	client := newClient(t, s, kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if free, total := figure(t, s, `millrace_log_directory_free_bytes{log_directory="/a"}`), figure(t, s, `millrace_log_directory_total_bytes{log_directory="/a"}`); free <= 0 || free >= total || total != 1<<30 {
		t.Errorf("%v of %v bytes are free", free, total)
	}
	if n := figure(t, s, `millrace_log_directory_sync_seconds_count{log_directory="/a"}`); n < 1 {
		t.Errorf("%v syncs were timed", n)
	}
}

// TestTakingOverKafkasDirectories: a node that starts on the directories of a stopped Kafka says so in one line, once.
func TestTakingOverKafkasDirectories(t *testing.T) {
	disk := vfs.NewMem()
	s := started(t, on(t, disk, "log.dirs", "/a"))
	client := newClient(t, s, kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	client.Close()
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	// What Kafka leaves is what this node leaves, but for its own files.
	entries, err := disk.ReadDir("/a")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "millrace-") {
			if err := disk.Remove("/a/" + e.Name()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == "recovery-point-offset-checkpoint" }) {
		t.Fatal("there is no checkpoint of Kafka's")
	}
	for _, want := range []int{1, 0} {
		s := on(t, disk, "log.dirs", "/a")
		log := captureLog(s)
		started(t, s)
		if n := strings.Count(log.String(), "taking over the log directories of a stopped Apache Kafka"); n != want {
			t.Errorf("it is said %d times, want %d:\n%s", n, want, log)
		}
		reader := newClient(t, s, kgo.ConsumeTopics("t"))
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		if records := reader.PollFetches(ctx).Records(); len(records) != 1 || string(records[0].Value) != "x" {
			t.Errorf("%d records are read", len(records))
		}
		cancel()
		reader.Close()
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// lockedText is a text that is read while others write it.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// newClient connects to a node that was started.
func newClient(t *testing.T, s *instance, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.Addr("PLAINTEXT").String()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

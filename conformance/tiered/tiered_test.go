package tiered

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	transactions = 80
	ofEach       = 50 // records
	topic        = "orders"
)

// Records whose segments lie in the bucket alone are read from the beginning by franz-go and by Kafka's console consumer, those of
// aborted transactions left out, also after the node was killed. Kafka's own tool reads a segment of the bucket. With the topic its
// objects go.
func TestReadFromTheBucket(t *testing.T) {
	b := startBucket(t)
	n := node.Start(t, map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "200", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0",
		"remote.log.storage.manager.class.name": "io.aiven.kafka.tieredstorage.RemoteStorageManager", "remote.log.storage.manager.class.path": "/plugins/core/*",
		"rsm.config.storage.backend.class": "io.aiven.kafka.tieredstorage.storage.s3.S3Storage", "rsm.config.chunk.size": "4194304", "rsm.config.key.prefix": "kafka/",
		"rsm.config.storage.s3.bucket.name": b.name, "rsm.config.storage.s3.endpoint.url": b.server, "rsm.config.storage.s3.region": "us-east-1", "rsm.config.storage.s3.path.style.access.enabled": "true",
		"rsm.config.storage.aws.access.key.id": "me", "rsm.config.storage.aws.secret.access.key": "secret",
	})
	admin := kadm.NewClient(client(t, n.Addr))
	text := func(s string) *string { return &s }
	created, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{
		"remote.storage.enable": text("true"), "segment.bytes": text("1048576"), "local.retention.bytes": text("1"), "file.delete.delay.ms": text("0"),
	}, topic)
	if err != nil || created.Err != nil {
		t.Fatal(err, created.Err, created.ErrMessage)
	}
	all, committed := write(t, n.Addr)
	awaitTrimmed(t, n.Dir)

	check := func(when string) {
		t.Helper()
		for name, tc := range map[string]struct {
			level kgo.IsolationLevel
			want  []string
		}{"all": {kgo.ReadUncommitted(), all}, "committed": {kgo.ReadCommitted(), committed}} {
			if got := read(t, n.Addr, tc.level, len(tc.want)); !slices.Equal(got, tc.want) {
				t.Errorf("%s franz-go reads other records than %s", when, name)
			}
		}
	}
	check("at first")
	out := oracle.MustTool(t, "kafka-console-consumer", "--bootstrap-server", n.Addr, "--topic", topic, "--from-beginning", "--isolation-level", "read_committed",
		"--max-messages", fmt.Sprint(len(committed)), "--timeout-ms", "60000")
	if got := strings.Split(strings.TrimSpace(out), "\n"); !slices.Equal(got, committed) {
		t.Errorf("the console consumer reads %d records, want %d", len(got), len(committed))
	}
	dump(t, b)

	n.Kill()
	n.Restart(t)
	check("after the node was killed")

	if deleted, err := admin.DeleteTopic(t.Context(), topic); err != nil || deleted.Err != nil {
		t.Fatal(err, deleted.Err)
	}
	for deadline := time.Now().Add(time.Minute); len(b.objects(t)) > 0; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the topic is deleted, and the bucket has %v", b.objects(t))
		}
	}
}

func client(t testing.TB, addr string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// write writes about four segments in transactions, of which every third is aborted.
func write(t *testing.T, addr string) (all, committed []string) {
	t.Helper()
	c := client(t, addr, kgo.TransactionalID("shop"), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for i := range transactions {
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		var records []*kgo.Record
		var values []string
		for j := range ofEach {
			values = append(values, fmt.Sprintf("%d/%d %s", i, j, strings.Repeat("x", 1000)))
			records = append(records, kgo.StringRecord(values[j]))
		}
		if err := c.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		commit := i%3 != 2
		if err := c.EndTransaction(t.Context(), kgo.TransactionEndTry(commit)); err != nil {
			t.Fatal(err)
		}
		if all = append(all, values...); commit {
			committed = append(committed, values...)
		}
	}
	return all, committed
}

// awaitTrimmed waits until the node's disk has no more than the last segment.
func awaitTrimmed(t *testing.T, dir string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		segments, err := filepath.Glob(filepath.Join(dir, topic+"-0", "*.log"))
		if err != nil {
			t.Fatal(err)
		}
		if len(segments) == 1 && !strings.HasPrefix(filepath.Base(segments[0]), strings.Repeat("0", 20)) {
			return
		}
		if time.Now().After(deadline) {
			testrun.TimedOut(t, "the disk still has %v", segments)
		}
	}
}

// read reads records from the beginning.
func read(t *testing.T, addr string, level kgo.IsolationLevel, count int) (values []string) {
	t.Helper()
	c := client(t, addr, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(level))
	defer c.Close()
	deadline := time.Now().Add(time.Minute)
	for len(values) < count && time.Now().Before(deadline) {
		fetches := c.PollFetches(t.Context())
		fetches.EachError(func(_ string, _ int32, err error) { t.Errorf("after %d records: %v", len(values), err) })
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// dump has kafka-dump-log read a segment as it lies in the bucket.
func dump(t *testing.T, b *bucket) {
	t.Helper()
	keys := b.objects(t)
	i := slices.IndexFunc(keys, func(key string) bool { return strings.HasSuffix(key, ".log") })
	if i < 0 {
		t.Fatalf("the bucket has no segment: %v", keys)
	}
	body := b.do(t, http.MethodGet, "/"+keys[i])
	if !bytes.Contains(body, []byte("0/0 x")) {
		t.Errorf("%s is not the first segment", keys[i])
	}
	file := filepath.Join(t.TempDir(), path.Base(keys[i]))
	if err := os.WriteFile(file, body, 0o644); err != nil {
		t.Fatal(err)
	}
	if out := oracle.MustTool(t, "kafka-dump-log", "--files", file); !strings.Contains(out, "Log starting offset: 0") || !strings.Contains(out, "isvalid: true") || strings.Contains(out, "isvalid: false") {
		t.Errorf("kafka-dump-log says of %s:\n%.2000s", keys[i], out)
	}
}

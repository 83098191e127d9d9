package backup_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// bulk describes topics of 100 partitions, with random records of 4 KiB in batches of up to 64 KiB.
type bulk struct{ topics, bytes int }

const bulkPartitions, bulkValueBytes = 100, 4096

func (k bulk) records() int64 { return int64(k.bytes / bulkValueBytes) }

func (k bulk) names() (all []string) {
	for i := range k.topics {
		all = append(all, fmt.Sprint("bulk-", i))
	}
	return all
}

// source starts a node that has the topics.
func (k bulk) source(t testing.TB) *node.Node {
	n, random := node.Format(t, small), rand.NewChaCha8([32]byte{})
	check(os.RemoveAll(n.Dir)) // a link needs another cluster id than that of its target
	millrace(t, "", "storage format -t c291cmNlLW9mLWEtYnVsaw -c "+n.Properties)
	n.Restart(t)
	client := must(kgo.NewClient(plain(n.Addr).with(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedBytes(16<<20),
		kgo.ProducerBatchMaxBytes(64<<10), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1))...))
	defer client.Close()
	written := kgo.AbortingFirstErrPromise(client)
	for _, name := range k.names() {
		must(kadm.NewClient(client).CreateTopic(t.Context(), bulkPartitions, 1, nil, name))
		for i := range int32(k.records()) / int32(k.topics) {
			value := make([]byte, bulkValueBytes)
			must(random.Read(value))
			client.Produce(t.Context(), &kgo.Record{Topic: name, Partition: i % bulkPartitions, Value: value}, written.Promise())
		}
	}
	check(cmp.Or(client.Flush(t.Context()), written.Err()))
	return n
}

// await waits until a node has some of the records, and returns how many it has.
func (k bulk) await(t testing.TB, at *node.Node, records int64) (has int64) {
	admin := must(kadm.NewOptClient(plain(at.Addr).with(kgo.RequestRetries(0))...))
	defer admin.Close()
	node.Await(t, "the records arrive", func() error {
		ends, _ := admin.ListEndOffsets(t.Context(), k.names()...) // they do not exist at first
		has = 0
		if ends.Each(func(end kadm.ListedOffset) { has += max(end.Offset, 0) }); has < records {
			return fmt.Errorf("%d of %d are there", has, records)
		}
		return nil
	})
	return has
}

// peakMiB returns the most resident memory that a process has had, or 0 after its end. It leaves out the pages of the binary:
// processes share them, and their number depends on the page cache. The figure of wait4 would include the memory of this process.
func peakMiB(p *process.Process) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid()))
	kib := func(key string) (n int) {
		_, rest, _ := strings.Cut(string(status), key)
		_, _ = fmt.Sscan(rest, &n)
		return n
	}
	return (kib("VmHWM:") - kib("RssFile:")) >> 10
}

// cpuOf returns the CPU time of a running process.
func cpuOf(p *process.Process) time.Duration {
	var user, system time.Duration
	fields := bytes.Fields(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))))
	must(fmt.Sscan(string(fields[13])+" "+string(fields[14]), &user, &system))
	return (user + system) * 10 * time.Millisecond
}

// metered runs a command that must succeed, and returns its CPU time and its peak of memory.
func metered(t testing.TB, line string) (cpu time.Duration, mib int) {
	t.Helper()
	cmd := exec.Command(node.Binary(t), strings.Fields(line)...)
	p := process.Start(t, line, cmd)
	testrun.Await(t, 5*patience, line, func() bool {
		mib = max(mib, peakMiB(p))
		return p.Exited()
	})
	if err := p.Await(t, patience); err != nil {
		t.Fatalf("millrace %s: %v", line, err)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), mib
}

// staysWithin checks the memory of a backup, through its first copy and some idle points, and of its restore.
func (k bulk) staysWithin(t *testing.T, limitMiB, points int) {
	source, dir := k.source(t), t.TempDir()
	running := background(t, "backup run --every 50ms "+dir+" -b "+source.Addr)
	for range points / 2 {
		awaitPoint(t, dir)
	}
	backupMiB := peakMiB(running)
	running.Kill()
	source.Kill()
	target, began := node.StartNodes(t, small), time.Now()
	cpu, restoreMiB := metered(t, "backup restore --from "+dir+" -b "+target.Addr)
	t.Logf("backup: %d MiB; restore: %d MiB, %v, %v of CPU", backupMiB, restoreMiB, time.Since(began), cpu)
	k.await(t, target, k.records())
	if min(backupMiB, restoreMiB) == 0 || max(backupMiB, restoreMiB) >= limitMiB {
		t.Errorf("each must stay below %d MiB", limitMiB)
	}
}

func TestMemoryOfASmallIdleCluster(t *testing.T) { bulk{1, 1 << 20}.staysWithin(t, 64, 50) }

func TestMemoryOfTenThousandPartitions(t *testing.T) {
	testrun.NeedsLong(t)
	bulk{100, 1000 << 20}.staysWithin(t, 512, 10)
}

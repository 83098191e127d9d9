package replica

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// opensFile are the operations that take a descriptor.
const opensFile = vfs.OpOpen | vfs.OpCreate | vfs.OpReadDir | vfs.OpSyncDir

// TestOutOfDescriptors: whenever it is that the node has no descriptor for a while, nothing goes offline, what is refused is
// refused with an error that clients retry, and what is acknowledged is there after a power loss.
func TestOutOfDescriptors(t *testing.T) {
	testrun.NeedsWhole(t)
	refused := 0
	var met atomic.Bool // files are opened side by side
	met.Store(true)
	for from := 0; met.Load(); from++ {
		met.Store(false)
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			fail := vfs.NewFail(mem)
			n := newNode(t, fail, func(o *Options) { o.Handles = 4 }).load()
			d := n.m.dirs[0]
			d.Simulate(logdir.Simulation{JournalBytes: 4 << 10})
			shortage := &vfs.Rule{Ops: opensFile, Skip: from, Err: syscall.EMFILE, Hook: func(vfs.Op, string) {
				if !met.Swap(true) {
					time.AfterFunc(3*time.Second, fail.Clear)
				}
			}}
			fail.Add(shortage)
			topic := topicRecords("t", idT, 3, "internal.segment.bytes", "1000", "retention.ms", "-1")
			n.apply(topic...)
			acked := make([][]string, 3)
			for i := range 36 {
				p, value := int32(i%3), fmt.Sprint(i, strings.Repeat("x", 100))
				switch err := n.append("t", p, -1, value).Err; kafka.CodeOf(err) {
				case kafka.None:
					acked[p] = append(acked[p], value)
				case kafka.KafkaStorageError:
					refused++
				default:
					t.Errorf("append: %v", err)
				}
				switch i {
				case 8:
					d.Checkpoint()
				case 12:
					d.janitor.Pass()
				case 14:
					d.janitor.Pass() // they are idle now, and cool
				case 16:
					d.scrubber.Pass()
				}
				res := &n.fetch(fetchOf("t", 0, 0, 0)).Responses[p]
				if code := kafka.CodeOf(res.Err); code != kafka.None && code != kafka.KafkaStorageError {
					t.Errorf("fetch: %v", res.Err)
				}
				// A range beyond the share of pinned descriptors opens its file when it is sent, so the shortage can fail it too.
				if r := res.Slice.Range; r != nil {
					if read, err := r.ReadAt(make([]byte, r.Len()), 0); read < r.Len() && !vfs.IsOutOfFiles(err) {
						t.Errorf("read: %v", err)
					}
					r.Release()
				}
			}
			all := func(n *node, when string) {
				t.Helper()
				check(t, when+": offline", n.m.Dirs()[0].Offline, false)
				check(t, when+": damage", n.m.Dirs()[0].Damage, 0)
				for p := range acked {
					var have []string
					for offset := int64(0); ; {
						req := fetchOf("t", 0, 0, 0)
						req.Partitions = []FetchPartition{fetchPartition("t", int32(p), offset)}
						res := &n.fetch(req).Responses[0]
						if res.Err != nil || res.Slice.Range == nil {
							check(t, when+": read", res.Err, nil)
							break
						}
						offset = res.Slice.NextOffset
						have = append(have, values(t, res)...)
					}
					have = slices.DeleteFunc(have, func(v string) bool { return !slices.Contains(acked[p], v) })
					check(t, fmt.Sprint(when, ": what was acknowledged in ", p), have, acked[p])
				}
			}
			disk := mem.CrashClone(vfs.CrashOptions{})
			time.Sleep(10 * time.Second)
			synctest.Wait()
			fail.Clear() // in case it had yet to begin
			for p := range acked {
				value := fmt.Sprint("last of ", p)
				check(t, "append once there are descriptors", n.append("t", int32(p), -1, value).Err, nil)
			}
			all(n, "at once")
			told := strings.Count(n.logs.String(), "ulimit -n")
			check(t, "what to do is told once", told == 1 || !met.Load(), true)
			n.close()
			n = newNode(t, disk, nil).load()
			n.apply(topic...)
			all(n, "after a power loss")
			n.close()
		})
		if t.Failed() {
			t.Fatalf("without descriptors from the %d. time on that one is needed", from+1)
		}
	}
	if refused == 0 {
		t.Error("nothing was refused")
	}
}

// TestStartWithoutDescriptors: a start that cannot open the logs ends with what to do, and takes no directory for failed.
func TestStartWithoutDescriptors(t *testing.T) {
	mem := vfs.NewMem()
	n := newNode(t, mem, nil).load()
	n.apply(topicRecords("t", idT, 1)...)
	check(t, "append", n.append("t", 0, -1, "a").Err, nil)
	disk := vfs.NewFail(killed(mem), &vfs.Rule{Ops: opensFile, Path: "d1/t-0/*", Err: syscall.EMFILE})
	n.close()
	n = newNode(t, disk, nil)
	defer n.close()
	if err := n.m.Load(t.Context(), nil); !vfs.IsOutOfFiles(err) || !strings.Contains(err.Error(), "ulimit -n") {
		t.Errorf("the start says %v", err)
	}
	failed, _ := n.cluster.failures()
	check(t, "directories that failed", failed, []string{})
}

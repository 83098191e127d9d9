package production

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// usage has measures of a process, or their sums over the instances of a service, whose work moves between them.
type usage map[measure]int

type measure string

const (
	heapBytes      measure = "bytes of heap"           // without pooledBytes
	pooledBytes    measure = "bytes of pooled buffers" // a node keeps those of the last large fetches, up to 64 MiB
	goroutines     measure = "goroutines"
	descriptors    measure = "file descriptors"
	files          measure = "files of short-lived things"
	series         measure = "metric series of short-lived things"
	allocatedBytes measure = "bytes allocated" // since the start
	readBytes      measure = "bytes read"      // since the start, from files and sockets
)

func deployForAging(t *testing.T, nodeSettings ...string) *rehearsal {
	testrun.NeedsLong(t)
	binary := instrumentedBinary(t)
	r := deployBuilds(t, binary, binary, nodeSettings...)
	r.workAndCheck()
	return r
}

// listingBytes is what the backup may allocate for each restore point, when it lists its store once an hour. --keep bounds their number.
const listingBytes = 1 << 10

// The history has several MiB in each topic, so a service that keeps it, or reads it again, exceeds the margins.
func TestAgeAddsNoPeriodicWork(t *testing.T) {
	// Reading all logs is the scrubber's purpose. The retention check gets its default interval, because it closes the logs that were
	// idle since the last check, and each write of the canary would open one again.
	r := deployForAging(t, "log.scrub.bytes.per.second=0", "log.retention.check.interval.ms=300000")
	standby := r.startMirror()
	young, youngTime := r.measurePeriodicWork(standby)
	young["backup"][allocatedBytes] += historyLength * listingBytes
	restartAfter := func(change string, apply func()) {
		for _, d := range r.services {
			d.stop()
		}
		apply()
		for _, d := range r.services {
			d.start()
		}
		for _, d := range r.services {
			d.await(d.probe)
		}
		r.awaitRestorePoint() // the backup reads the history once
		roll(r)
		old, oldTime := r.measurePeriodicWork(standby)
		kept := compareUsage(old, young, 1, usage{heapBytes: 4 << 20})
		worked := compareUsage(old, young, 2*max(1, oldTime.Seconds()/youngTime.Seconds()), usage{allocatedBytes: 32 << 20, readBytes: 4 << 20})
		if err := errors.Join(kept, worked); err != nil {
			t.Errorf("after %s:\n%v", change, err)
		}
	}
	restartAfter("a month", func() { r.writeHistory(standby) })
	restartAfter("compaction", func() {
		r.run("admin", "topic compact", stateTopics...)
		standby.run("admin", "topic compact", mirrorTopics...)
	})
	r.canary.finish()
}

// measurePeriodicWork has every periodic job run at least once. Frequent jobs run in proportion to the time that it returns.
func (r *rehearsal) measurePeriodicWork(standby *site) (map[string]usage, time.Duration) {
	r.awaitRecovery()
	r.checkRecords()
	r.awaitMirror(standby)
	r.awaitRestorePoint()
	start, before := time.Now(), r.usage()
	r.clock.suspend(2 * time.Hour)
	r.awaitRecovery()
	r.workAndCheck()
	r.awaitMirror(standby)
	r.awaitRestorePoint()
	after := r.usage()
	for service, u := range after {
		u[allocatedBytes] -= before[service][allocatedBytes]
		u[readBytes] -= before[service][readBytes]
		r.t.Log(service, u)
	}
	return after, time.Since(start)
}

// The first wave fills caches and pools. Each margin for a count is below the number of names in the later waves. Files and series
// count by name, because the lasting topics roll segments, and a series appears with the first request or error of its kind.
func TestAgeLeavesNothingOfWhatHasExpired(t *testing.T) {
	r := deployForAging(t)
	r.churn(0)
	level := r.usage()
	r.churn(1)
	r.churn(2)
	margins := usage{heapBytes: 4 << 20, goroutines: 45, descriptors: 45, files: 0, series: 0}
	r.await("the usage returns to its level", func() error { return compareUsage(r.usage(), level, 1, margins) })
	t.Logf("after one wave: %v\nafter three: %v", level, r.usage())
	r.canary.finish()
}

// churn creates short-lived things, deletes those that never expire, and waits until the others have expired.
func (r *rehearsal) churn(wave int) {
	const names = 25
	ctx := r.t.Context()
	var manifests []string
	for n := range names {
		documents := strings.Split(string(must(os.ReadFile("testdata/trial.yaml"))), "---\n")
		if n > 1 {
			documents = documents[:len(documents)-1] // each connector costs a rebalance
		}
		rename := strings.NewReplacer("trial", fmt.Sprintf("trial-%d-%d", wave, n), "partitions: 3", "partitions: 1")
		manifests = append(manifests, rename.Replace(strings.Join(documents, "---\n")))
	}
	manifest := strings.Join(manifests, "---\n")
	replaceFile(r.t, r.path("trial.yaml"), manifest)
	r.run("admin", "apply -f trial.yaml")
	for n := range names {
		r.useAndAbandon(ctx, fmt.Sprintf("trial-%d-%d", wave, n))
	}
	replaceFile(r.t, r.path("trial.yaml"), strings.ReplaceAll(manifest, "spec:\n", "spec:\n  state: absent\n"))
	r.run("admin", "apply -f trial.yaml")
	for range 2 {
		r.clock.jump(stepInterval)
		r.workAndCheck()
	}
	r.await("the groups and the transactional ids have expired", func() error {
		if out := r.run("admin", "group list") + r.run("admin", "txn list"); strings.Contains(out, "trial") {
			return errors.New(out)
		}
		return nil
	})
	r.run("admin", "topic compact", stateTopics...)
	r.clock.suspend(8 * oneDay) // a user's metrics outlast its last connection by a week of the monotonic clock
	r.awaitRecovery()
}

// useAndAbandon leaves a client id, a producer id, a transactional id, a group and a REST consumer behind.
func (r *rehearsal) useAndAbandon(ctx context.Context, name string) {
	c := r.connect("admin", kgo.ClientID(name), kgo.TransactionalID(name))
	defer c.Close()
	require(r.t, c.BeginTransaction())
	require(r.t, c.ProduceSync(ctx, &kgo.Record{Topic: name + ".events", Timestamp: r.clock.now()}).FirstErr())
	require(r.t, c.EndTransaction(ctx, kgo.TryCommit))
	offsets := kadm.OffsetsList{{Topic: joinedTopic, LeaderEpoch: -1}}.Offsets()
	require(r.t, kadm.NewClient(c).CommitAllOffsets(ctx, name, offsets))
	r.succeed(pick(r, r.instances("rest-proxy")).request("admin", "/consumers/"+name, `{"format":"json"}`, http.StatusOK))
}

// compareUsage checks the measures that have a margin.
func compareUsage(got, level map[string]usage, factor float64, margins usage) (err error) {
	for service := range level {
		for m, margin := range margins {
			if got[service][m] > int(factor*float64(level[service][m]))+margin {
				err = errors.Join(err, fmt.Errorf("%s: %d %s, after %d", service, got[service][m], m, level[service][m]))
			}
		}
	}
	return err
}

func (s *site) usage() map[string]usage {
	all := map[string]usage{"nodes": {}}
	for _, m := range s.nodes {
		m.addUsage(all["nodes"])
		require(s.t, filepath.WalkDir(m.logDir, func(path string, _ fs.DirEntry, _ error) error {
			all["nodes"][files] += strings.Count(path, "trial-")
			return nil // the node deletes files meanwhile
		}))
	}
	for _, d := range s.services {
		if all[d.user] == nil {
			all[d.user] = usage{}
		}
		d.addUsage(all[d.user])
	}
	return all
}

var pooledSample = regexp.MustCompile(`(?m)^millrace_memory_pooled_bytes (\S+)`)

// addUsage needs an instrumented binary.
func (d *daemon) addUsage(sum usage) {
	var heap, allocated, running, read int
	s, proc := d.site, fmt.Sprint("/proc/", d.Pid())
	replaceFile(s.t, s.path("usage"), "")
	require(s.t, d.Signal(syscall.SIGWINCH))
	s.await(d.name+" reports its usage", func() error {
		_, err := fmt.Sscan(string(must(os.ReadFile(s.path("usage")))), &heap, &allocated, &running)
		return err
	})
	must(fmt.Sscanf(string(must(os.ReadFile(proc+"/io"))), "rchar: %d", &read))
	sum[heapBytes] += heap
	sum[allocatedBytes] += allocated
	sum[goroutines] += running
	sum[readBytes] += read
	sum[descriptors] += len(must(os.ReadDir(proc + "/fd")))
	if slices.Contains([]string{"", "registry", "connect"}, d.user) { // the nodes, and the services that have metrics
		page := s.succeed(d.request("admin", "/metrics", "", http.StatusOK))
		sum[series] += strings.Count(page, "trial-")
		if d.user == "" {
			pooled := int(must(strconv.ParseFloat(pooledSample.FindStringSubmatch(page)[1], 64)))
			sum[pooledBytes] += pooled
			sum[heapBytes] -= pooled
		}
	}
}

package replica

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// story is a cluster of three nodes with one compacted partition, whose followers fetch one batch at a time.
type story struct {
	*clique
	// reach is the offset from which a node's fetches bring no records, as if its disk were full. idle turns its cleaner off.
	reach [4]atomic.Int64
	idle  [4]atomic.Bool
	pads  int
}

// shortHold takes the place of the week for which tombstones wait.
const shortHold = 15 * time.Minute

func inStory(t *testing.T, replicas []int32, run func(*testing.T, *story)) {
	synctest.Test(t, func(t *testing.T) {
		s := &story{}
		for i := range s.reach {
			s.reach[i].Store(math.MaxInt64)
		}
		s.clique = cliqueOf(t, 3, s.options)
		defer s.close()
		settings := slices.Concat(compactedTopic, []string{"delete.retention.ms", "1000", "min.cleanable.dirty.ratio", "0.01"})
		s.apply(topicRecords("t", idT, 0, settings...)...)
		s.apply(partitionRecord(idT, 0, 0, replicas...))
		run(t, s)
	})
}

func (s *story) options(o *Options) {
	id := o.NodeID
	o.Peers = stoppingPeers{o.Peers, &s.reach[id]}
	o.Broker.Fetcher.Wait = time.Second
	o.Cleaner = func(*metadata.Image) cleaner.Config {
		c := cleaner.DefaultConfig()
		c.MaxExtraTombstoneRetention, c.Enabled = shortHold, !s.idle[id].Load()
		return c
	}
}

type stoppingPeers struct {
	Peers
	reach *atomic.Int64
}

func (p stoppingPeers) Fetch(ctx context.Context, to int32, n, lane int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	for _, topic := range r.Topics {
		topic.Partitions[0].PartitionMaxBytes = 1
	}
	response, release, err := p.Peers.Fetch(ctx, to, n, lane, r)
	if err != nil || len(response.Responses) == 0 {
		return response, release, err
	}
	a := &response.Responses[0].Partitions[0]
	if first, _, torn := record.Next(a.Records); torn == nil && first != nil && first.BaseOffset() >= p.reach.Load() {
		a.Records = nil
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
	return response, release, nil
}

// away cuts these nodes off, and connects the others.
func (s *story) away(nodes ...int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.nodes {
		s.cut[id] = slices.Contains(nodes, id)
	}
}

func election(leader int32, unclean bool) wire.Message {
	change := wire.NewPartitionChangeRecord()
	change.TopicID, change.PartitionID, change.Leader, change.Isr, change.LeaderRecoveryState = idT, 0, leader, []int32{leader}, 0
	if unclean {
		change.LeaderRecoveryState = 1
	}
	return change
}

func (s *story) electUncleanly(leader int32) {
	s.apply(election(leader, true))
	time.Sleep(time.Second)
}

func (s *story) delete(leader int32, key string) {
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key)})
	check(s.t, "delete", (<-s.nodes[leader].appendAsync("t", 0, -1, b.Build(nil))).Err, nil)
}

// compact fills segments, and lets the cleaners make that many passes.
func (s *story) compact(leader int32, passes int) {
	for range passes {
		for range 8 {
			s.pads++
			s.nodes[leader].put(0, "pad", fmt.Sprint(s.pads))
		}
		time.Sleep(20 * time.Second)
	}
}

// fill writes keys that stay.
func (s *story) fill(leader int32, prefix string, keys int) {
	for i := range keys {
		s.nodes[leader].put(0, fmt.Sprint(prefix, i), "kept")
	}
}

// restart stops a node, lets change alter its disk, and starts it again.
func (s *story) restart(id int32, change func(*vfs.Mem) *vfs.Mem) {
	disk := s.nodes[id].fs.(*vfs.Mem)
	s.nodes[id].close()
	s.start(id, change(disk), s.options)
}

func asItIs(disk *vfs.Mem) *vfs.Mem { return disk }

func (s *story) partition(id int32) *Partition { return s.nodes[id].m.topics.byID(idT).partition(0) }
func (s *story) emptied(id int32) int {
	return strings.Count(s.nodes[id].logs.String(), "emptied a replica")
}

// has reports whether the log of a node has a record with a key, be it a tombstone.
func (s *story) has(id int32, key string) bool {
	table, _ := s.nodes[id].table(0)
	_, ok := table[key]
	return ok
}

// aside returns the keys in the logs that a node has set aside.
func (s *story) aside(id int32) (keys []string) {
	disk := s.nodes[id].fs
	dirs, _ := disk.ReadDir("d1")
	for _, dir := range dirs {
		files, _ := disk.ReadDir("d1/" + dir.Name())
		for _, file := range files {
			if !strings.HasSuffix(dir.Name(), commitlog.StrayDirSuffix) || !strings.Contains(file.Name(), ".log") {
				continue
			}
			data, _ := vfs.ReadFile(disk, "d1/"+dir.Name()+"/"+file.Name())
			for b, rest, _ := record.Next(data); b != nil; b, rest, _ = record.Next(rest) {
				for r := range b.Records(nil) {
					keys = append(keys, string(r.Key))
				}
			}
		}
	}
	return keys
}

func TestATombstoneWaitsForAReplicaButNotForEver(t *testing.T) {
	for _, c := range []struct {
		name    string
		absence time.Duration
		stuck   bool
		scarce  bool
		waits   bool
	}{
		{name: "away for a short time", absence: 11 * time.Minute, waits: true},
		{name: "away for too long", absence: shortHold},
		{name: "away while the disk is nearly full", scarce: true},
		{name: "fetching without advancing", absence: shortHold, stuck: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
				s.nodes[1].put(0, "erased", "value")
				if c.stuck {
					s.reach[2].Store(1)
				} else {
					s.away(2)
				}
				if c.scarce {
					s.scarce(1)
				}
				s.delete(1, "erased")
				s.compact(1, 1)
				time.Sleep(c.absence)
				s.compact(1, 2)
				check(t, "the tombstone is there", s.has(1, "erased"), c.waits)

				s.away()
				s.reach[2].Store(math.MaxInt64)
				time.Sleep(10 * time.Second)
				check(t, "ISR", s.isr("t", 0), []int32{1, 2})
				check(t, "the follower has copied anew", s.emptied(2) > 0, !c.waits)
				table, _ := s.nodes[2].table(0)
				check(t, "the value on the follower", table["erased"], "")
				s.compact(1, 3)
				check(t, "the key is left on a replica", s.has(1, "erased") || s.has(2, "erased"), false)
			})
		})
	}
}

// fullDisk reports a disk as used to 90 %.
type fullDisk struct{ vfs.FS }

func (fullDisk) Usage(string) (vfs.Usage, error) {
	return vfs.Usage{Total: 1 << 40, Free: 1 << 40 / 10}, nil
}

// A large copy takes longer than any hold, and outlasts restarts and elections.
func TestALongCopyEnds(t *testing.T) {
	inStory(t, []int32{1, 2, 3}, func(t *testing.T, s *story) {
		s.away(3)
		s.fill(1, "k", 30)
		s.delete(1, "k29")
		s.compact(1, 1)
		time.Sleep(shortHold)
		s.compact(1, 2)
		check(t, "a tombstone has gone", s.partition(1).compactionBasis().Purged > 0, true)

		var end int64
		advance := func() {
			end += 2
			s.reach[3].Store(end)
			time.Sleep(5 * time.Second)
		}
		s.reach[3].Store(0)
		s.away()
		for i, event := range []func(){
			func() {},
			func() {
				s.restart(1, asItIs)
				s.apply(election(1, false), election(1, false))
			},
			func() { s.restart(3, func(disk *vfs.Mem) *vfs.Mem { return disk.CrashClone(vfs.CrashOptions{}) }) },
			func() {
				s.delete(1, "k0")
				s.idle[2].Store(true)
				s.apply(setting("segment.ms", "100000000")) // an image, which has the cleaners read their settings
				s.compact(1, 1)
				for range 3 {
					time.Sleep(shortHold / 3)
					advance()
				}
				s.compact(1, 2)
				check(t, "the tombstone waits for the copy", s.has(1, "k0"), true)
			},
			func() { s.apply(election(2, false)) },
		} {
			advance()
			event()
			time.Sleep(5 * time.Second)
			check(t, fmt.Sprint("the end of the copy after event ", i), s.partition(3).log.EndOffset() >= end-1, true)
			check(t, fmt.Sprint("restarts after event ", i), s.emptied(3), 0)
		}
		s.reach[3].Store(math.MaxInt64)
		time.Sleep(10 * time.Second)
		check(t, "restarts", s.emptied(3), 0)
		check(t, "in sync", slices.Contains(s.isr("t", 0), 3), true)
		want, _ := s.nodes[2].table(0)
		got, _ := s.nodes[3].table(0)
		check(t, "the table", got, want)
	})
}

// Node 3 has copied a value from node 1, whose cleaner is idle. Node 2 has removed the value and its tombstone.
func TestACopyBeginsAgainUnderALeaderThatLacksItsTombstone(t *testing.T) {
	inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
		s.idle[1].Store(true)
		s.apply(setting("segment.ms", "100000000"))
		s.nodes[1].put(0, "erased", "value")
		s.delete(1, "erased")
		s.compact(1, 3)
		s.reach[3].Store(1)
		change := wire.NewPartitionChangeRecord()
		change.TopicID, change.PartitionID, change.Replicas = idT, 0, []int32{1, 2, 3}
		change.Directories = []kafka.UUID{dir1.ID, dir1.ID, dir1.ID}
		s.apply(change)
		time.Sleep(5 * time.Second)
		check(t, "the value is copied", s.has(3, "erased"), true)
		s.apply(election(2, false))
		s.reach[3].Store(math.MaxInt64)
		time.Sleep(10 * time.Second)
		check(t, "ISR", s.isr("t", 0), []int32{1, 2, 3})
		check(t, "the value is left", s.has(3, "erased"), false)
	})
}

// diverge leaves node 1 with a copy that has just begun. It had 20 keys in common with node 2, and had compacted a branch of its own.
func (s *story) diverge() {
	s.fill(1, "k", 20)
	s.away(2)
	s.fill(1, "branch", 10)
	s.compact(1, 1)
	s.away(1, 2)
	s.electUncleanly(2)
	s.nodes[2].put(0, "other", "kept")
	s.reach[1].Store(3)
	s.away()
	time.Sleep(5 * time.Second)
	check(s.t, "the copy has begun", fmt.Sprint(s.emptied(1), " ", s.partition(1).log.EndOffset()), "1 3")
}

func TestAReplicaThatIsElectedWhileItCopiesTakesItsLogBack(t *testing.T) {
	inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
		s.diverge()
		check(t, "the counter", s.nodes[1].m.Dirs()[0].CommittedTruncations, 1)
		s.away(2)
		var mu sync.Mutex
		disk := s.nodes[1].fs.(*vfs.Mem)
		crashes := []*vfs.Mem{killed(disk)}
		disk.SetSyncHook(func(string) {
			mu.Lock()
			defer mu.Unlock()
			crashes = append(crashes, disk.CrashClone(vfs.CrashOptions{}), killed(disk))
		})
		records := append(slices.Clone(s.records), election(1, true))
		s.electUncleanly(1)
		disk.SetSyncHook(nil)
		complete := func(when string, n *node) {
			time.Sleep(time.Second)
			table, _ := n.table(0)
			check(t, when, fmt.Sprint(len(table), table["k19"], table["branch9"]), "31keptkept")
			check(t, when+": damage", n.m.topics.byID(idT).partition(0).isCorrupt(), false)
		}
		complete("after the election", s.nodes[1])
		mu.Lock()
		defer mu.Unlock()
		check(t, "there are crashes to try", len(crashes) > 10, true)
		for i, disk := range crashes {
			n := newNode(t, disk, nil).load()
			n.apply(records...)
			complete(fmt.Sprint("after crash ", i), n)
			n.close()
		}
	})
}

// The old log is longer than the new one, on a branch that was dropped.
func TestAReplicaThatWasInSyncKeepsItsNewLog(t *testing.T) {
	for _, unclean := range []bool{false, true} {
		t.Run(fmt.Sprint("unclean ", unclean), func(t *testing.T) {
			inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
				s.diverge()
				s.reach[1].Store(math.MaxInt64)
				if unclean {
					time.Sleep(5 * time.Second)
					s.restart(1, killed)
				} else { // it is elected before an image has shown it in the ISR
					s.nodes[2].cluster.failAlters()
					time.Sleep(5 * time.Second)
					check(t, "ISR", s.isr("t", 0), []int32{2})
				}
				s.apply(election(1, unclean))
				time.Sleep(time.Second)
				check(t, "what the new leader has", fmt.Sprint(s.has(1, "other"), s.has(1, "branch0")), "true false")
			})
		})
	}
}

// A second start of the copy sets a shorter log aside.
func TestTheLongestLogIsTakenBack(t *testing.T) {
	inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
		s.diverge()
		p := follower{s.partition(1)}
		again := replication.FollowerAction{Step: replication.StepRestart, Cause: replication.MissedTombstones}
		s.away(2)
		time.Sleep(2 * time.Second)
		check(t, "begin again", p.discardRecords(p.currentRole().epoch, again, 0, replication.NoHint), nil)
		s.electUncleanly(1)
		check(t, "the first log is back", s.has(1, "branch9"), true)
	})
}

func TestWhatIsSetAsideGoes(t *testing.T) {
	// Each of these leaves the keys branch0 to branch9 aside on node 1.
	ways := map[string]func(*story){
		"a whole log": (*story).diverge,
		"the end of a log": func(s *story) {
			s.apply(setting("cleanup.policy", "delete"))
			s.fill(1, "k", 20)
			s.away(2)
			s.fill(1, "branch", 10)
			s.away(1, 2)
			s.electUncleanly(2)
			s.nodes[2].put(0, "other", "kept")
			s.away()
			time.Sleep(5 * time.Second)
			check(s.t, "the warning", strings.Contains(s.nodes[1].logs.String(), "cut committed records"), true)
		},
	}
	stopFor := func(s *story, d time.Duration) {
		disks := map[int32]vfs.FS{}
		for _, id := range s.ids() {
			disks[id] = s.nodes[id].fs
			s.nodes[id].close()
		}
		s.mu.Lock()
		clear(s.nodes)
		s.mu.Unlock()
		time.Sleep(d)
		for id, disk := range disks {
			s.start(id, disk, s.options)
		}
	}
	ends := map[string]func(*story){
		"after a day": func(s *story) {
			stopFor(s, 23*time.Hour)
			time.Sleep(2 * strayCheckInterval)
			check(s.t, "before that", slices.Contains(s.aside(1), "branch9"), true)
			stopFor(s, time.Hour)
		},
		"with its topic":       func(s *story) { s.apply(removeTopic(idT)) },
		"when space is scarce": func(s *story) { s.scarce(1) },
		"with the offsets": func(s *story) {
			s.apply(setting("cleanup.policy", "compact,delete"))
			s.fill(2, "later", 30)
			s.deleteRecords(2, 12)
			time.Sleep(2 * strayCheckInterval)
			keys := s.aside(1)
			check(s.t, "deleted and other records", fmt.Sprint(slices.Contains(keys, "k0"), slices.Contains(keys, "branch9")), "false true")
			s.deleteRecords(2, 45)
		},
	}
	for way, begin := range ways {
		for end, do := range ends {
			t.Run(way+"/"+end, func(t *testing.T) {
				inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
					begin(s)
					s.reach[1].Store(math.MaxInt64)
					time.Sleep(5 * time.Second)
					check(t, "ISR", s.isr("t", 0), []int32{1, 2})
					check(t, "it is aside", slices.Contains(s.aside(1), "branch9"), true)
					do(s)
					time.Sleep(strayCheckInterval + time.Second)
					check(t, "what is left", s.aside(1), []string(nil))
				})
			})
		}
	}
}

func (s *story) deleteRecords(leader int32, below int64) {
	done := make(chan error, 1)
	s.nodes[leader].m.DeleteRecords("t", 0, below, time.Minute, func(_ int64, err error) { done <- err })
	check(s.t, "delete records", <-done, nil)
}

// scarce restarts a node on a disk that is nearly full.
func (s *story) scarce(id int32) {
	disk := s.nodes[id].fs
	s.nodes[id].close()
	s.start(id, fullDisk{disk}, s.options)
}

func TestNothingIsSetAside(t *testing.T) {
	t.Run("that the leader has deleted", func(t *testing.T) {
		inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
			s.apply(setting("cleanup.policy", "delete"))
			s.fill(1, "k", 10)
			s.away(2)
			s.fill(1, "later", 10)
			s.deleteRecords(1, 15)
			s.away()
			time.Sleep(5 * time.Second)
			check(t, "emptied, aside, counted", fmt.Sprint(s.emptied(2), s.aside(2), s.nodes[2].m.Dirs()[0].CommittedTruncations), "1 [] 0")
		})
	})
	t.Run("on a disk that is nearly full", func(t *testing.T) {
		inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
			s.scarce(1)
			s.fill(1, "k", 5)
			s.away(2)
			s.fill(1, "branch", 5)
			s.away(1, 2)
			s.electUncleanly(2)
			s.away()
			time.Sleep(5 * time.Second)
			check(t, "ISR, aside, counted", fmt.Sprint(s.isr("t", 0), s.aside(1), s.nodes[1].m.Dirs()[0].CommittedTruncations), "[1 2] [] 1")
		})
	})
}

// An earlier release keeps no basis of its own passes, and only four fields of a copy's.
func TestAnUpgradeCopiesOnlyWhatMayLackATombstone(t *testing.T) {
	for _, behind := range []bool{false, true} {
		for _, file := range []string{"none", "four fields"} {
			t.Run(fmt.Sprintf("behind %t, file %s", behind, file), func(t *testing.T) {
				inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
					s.nodes[1].put(0, "erased", "value")
					if behind {
						s.away(2)
					}
					s.delete(1, "erased")
					s.compact(1, 1)
					time.Sleep(shortHold)
					s.compact(1, 2)
					s.away(2)
					s.fill(1, "k", 2)
					for _, id := range []int32{2, 1} {
						s.restart(id, func(disk *vfs.Mem) *vfs.Mem {
							const name = "d1/millrace-compaction-basis"
							text, _ := vfs.ReadFile(disk, name)
							text = regexp.MustCompile(` \d+ \d+\n`).ReplaceAll(text, []byte("\n"))
							if file == "none" {
								text = nil
							}
							check(t, "write", vfs.WriteFile(disk, name, text), nil)
							return disk
						})
					}
					s.apply(election(1, false))
					s.away()
					time.Sleep(5 * time.Second)
					check(t, "ISR", s.isr("t", 0), []int32{1, 2})
					check(t, "the follower has copied anew", s.emptied(2) > 0, behind)
					check(t, "the key is left", s.has(2, "erased"), false)
				})
			})
		}
	}
}

// The leader compacts further during a copy. What the next batch relies on is durable before that batch is.
func TestACrashDoesNotLowerTheBasisOfACopy(t *testing.T) {
	inStory(t, []int32{1, 2}, func(t *testing.T, s *story) {
		s.reach[2].Store(0)
		s.fill(1, "k", 20)
		s.compact(1, 1)
		s.reach[2].Store(2)
		time.Sleep(time.Minute)
		first := s.partition(2).compactionBasis()
		s.compact(1, 1)
		s.reach[2].Store(3)
		until(t, "the next batch is flushed", func() bool { return s.partition(2).log.Flushed() == 3 })
		want, disk := s.partition(2).compactionBasis(), s.nodes[2].fs.(*vfs.Mem).CrashClone(vfs.CrashOptions{})
		check(t, "the basis has risen", want.Offset > first.Offset, true)
		s.away(2)
		s.restart(2, func(*vfs.Mem) *vfs.Mem { return disk })
		check(t, "the basis after a power cut", s.partition(2).compactionBasis(), want)
	})
}

// The first batches of a compacted copy may lie beyond the end of the old log, and still have few of its keys.
func TestAWholeLogHasMoreThanALongerPartialCopy(t *testing.T) {
	log := func(start, end, basis int64) logdir.StrayState {
		return logdir.StrayState{Start: start, End: end, Basis: logdir.CompactionBasis{Offset: basis}}
	}
	continued := log(0, 2100, 4000)
	continued.Basis.CompleteEnd = 2000
	for name, c := range map[string]struct{ more, less logdir.StrayState }{
		"a whole log and a partial copy":     {log(0, 2000, 0), log(0, 2100, 4000)},
		"a continued log and a partial copy": {continued, log(0, 2400, 4000)},
		"a continued log and a short one":    {continued, log(0, 100, 0)},
		"two whole logs":                     {log(0, 4000, 4000), log(0, 2000, 0)},
		"two partial copies":                 {log(0, 2100, 4000), log(0, 2000, 4000)},
		"a partial copy and deleted records": {log(2000, 2100, 4000), log(0, 2000, 0)},
		"a partial copy and an empty log":    {log(0, 2100, 4000), log(0, 0, 0)},
	} {
		if !hasMore(c.more, c.less) || hasMore(c.less, c.more) {
			t.Errorf("%s: the other one has more", name)
		}
	}
}

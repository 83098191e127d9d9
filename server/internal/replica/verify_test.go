package replica

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/compare"
	"github.com/millrace-io/millrace/server/internal/digest"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

type verifyCase struct {
	name     string
	settings []string
	prepare  func(*trio)
	want     string
}

// emptiedTxnIndex restarts node 2 without the entry of an aborted transaction and its checksum, on a disk that fails by the rules.
func emptiedTxnIndex(rules ...*vfs.Rule) func(*trio) {
	return func(c *trio) {
		c.writeAll("a=1 7:b=2 7- | c=3")
		disk := c.nodes[2].fs
		c.nodes[2].close()
		check(c.t, "empty the index", vfs.WriteFile(disk, "d1/t-0/00000000000000000000.txnindex", nil), nil)
		check(c.t, "remove its checksum", disk.Remove("d1/t-0/"+commitlog.TxnChecksumFile), nil)
		c.start(2, vfs.NewFail(disk, rules...))
	}
}

func runVerifyCases(t *testing.T, cases []verifyCase) {
	for _, v := range cases {
		t.Run(v.name, func(t *testing.T) {
			withTrio(t, nil, v.settings, func(c *trio) {
				v.prepare(c)
				result := c.verify(verifyproto.CompareRequest{})
				if got := summed(result); got != v.want {
					t.Errorf("got %q, want %q: %+v", got, v.want, result)
				}
			})
		})
	}
}

var (
	compacting  = []string{"cleanup.policy", "compact", "delete.retention.ms", "0"}
	keptForEver = []string{"retention.ms", "-1"}
	// compactingBriefly lets any start of a follower pass.
	compactingBriefly = []string{"cleanup.policy", "compact,delete", "delete.retention.ms", "0", "retention.ms", "60000"}
)

// each writes a script to each replica.
func each(scripts ...string) func(*trio) {
	return func(c *trio) {
		for i, script := range scripts {
			c.write(int32(i+1), script)
		}
	}
}

// unevenlyCleaned has node 1 compact not at all, node 2 once, and node 3 until nothing is left to remove.
func unevenlyCleaned(script string) func(*trio) {
	return func(c *trio) {
		c.writeAll(script + " | y=1")
		c.clean(2)
		c.clean(3)
		for range 3 {
			c.writeAll("| z=1")
			time.Sleep(time.Millisecond)
			c.clean(3)
		}
		if c.at(3).compactionBasis().Offset == 0 || c.at(3).log.Size() == c.at(1).log.Size() {
			c.t.Error("node 3 has not compacted")
		}
	}
}

// TestVerifyRaisesNoAlarmFor what equal replicas may have different. Package tier has the cases of object storage.
func TestVerifyRaisesNoAlarmFor(t *testing.T) {
	runVerifyCases(t, []verifyCase{
		{"an empty partition", nil, each(), "equal"},
		{"segment boundaries, with their indexes and snapshots", nil,
			each("a=1 7:b=2 c=3 7- d=4", "a=1 | 7:b=2 | c=3 | 7- | d=4", "a=1 7:b=2 c=3 | 7- d=4 |"), "equal"},
		{"records above the watermark", nil, each("a=1 b=2", "a=1 b=2 c=3", "a=1 b=2 7:d=4"), "equal"},
		{"a marker above the watermark", nil, func(c *trio) {
			each("7:a=1 7-", "7:a=1 7-", "7:a=1")(c)
			c.at(1).highWatermark.Store(1)
			c.before = func(node int32, query verifyproto.Request) {
				if query.State != nil && c.at(1).comparedAt.Load() != 0 && node == 3 && c.at(3).log.EndOffset() == 1 {
					check(c.t, "append", follower{c.at(3)}.appendFetched(query.Epoch, scripted("7-", 1)), nil)
				}
			}
		}, "equal"},
		{"an open transaction on all", nil, func(c *trio) { c.writeAll("a=1 7:b=2 c=3") }, "equal"},
		{"a replica that is out of sync", nil, func(c *trio) {
			each("a=1 b=2", "a=1 b=2", "x=9")(c)
			c.lead(1, 2)
		}, "incomplete: without 3"},
		{"a node of an earlier release", nil, func(c *trio) {
			c.writeAll("a=1")
			c.old = 2
		}, "incomplete: without 2"},
		{"thinned and dropped batches", compacting, unevenlyCleaned("a=1,b=1 b=2,c=1 a=2 a=3"), "equal"},
		{"emptied batches", compacting, unevenlyCleaned("7:a=1 7+ a=2"), "equal"},
		{"delete horizons and expired tombstones", compacting, unevenlyCleaned("a=1 b=1 a= c="), "equal"},
		{"aborted records and expired markers", compacting, unevenlyCleaned("a=1 7:a=2 7- 7:b=1 7+ 7:b=2 7+"), "equal"},
		{"records without a key", compacting, unevenlyCleaned("=1 a=1 =2"), "equal"},
		{"a transaction that is open behind the compacted part", compacting, func(c *trio) {
			unevenlyCleaned("a=1 a=2")(c)
			c.writeAll("7:a=3 b=1")
		}, "equal"},
		{"a topic that was compacted once", compacting, func(c *trio) {
			unevenlyCleaned("a=1 a=2 b=1 b=")(c)
			c.set("cleanup.policy", "delete")
			c.writeAll("=1 =2")
		}, "equal"},
		{"a cleaner that runs during the comparison", compacting, func(c *trio) {
			c.writeAll("a=1 a=2 | a=3 b=1 | c=1")
			c.before = func(node int32, query verifyproto.Request) {
				if node == 2 && query.Digest != nil {
					c.clean(2)
				}
			}
		}, "equal"},
		{"a follower's higher start, by age", []string{"retention.ms", "60000"}, func(c *trio) {
			c.writeAll("7:a=1 | 7:b=2 7- c=3")
			c.deleteTo(2, 1)
		}, "equal"},
		{"a follower's higher start, by size", []string{"retention.ms", "-1", "retention.bytes", "100"}, func(c *trio) {
			c.writeAll("a=1 | b=2 c=3")
			c.deleteTo(2, 1)
		}, "equal"},
		{"records that one follower has deleted, and that the others have compacted unevenly", compactingBriefly, func(c *trio) {
			unevenlyCleaned("a=1,b=1 7:b=2 7- a=2 | c=1")(c)
			c.deleteTo(2, 6)
		}, "equal"},
		{"records that the leader has deleted", keptForEver, func(c *trio) {
			each("a=1 b=2", "a=X b=2", "a=1 b=2")(c)
			c.deleteTo(1, 1)
			time.AfterFunc(time.Second, func() {
				c.deleteTo(2, 1)
				c.deleteTo(3, 1)
			})
		}, "equal"},
		{"a follower's lower start for a while", keptForEver, func(c *trio) {
			c.writeAll("a=1 b=2,c=3")
			c.deleteTo(1, 2)
			c.deleteTo(2, 2)
			time.AfterFunc(compare.Timeout-5*time.Second, func() { c.deleteTo(3, 2) })
		}, "equal"},
		{"a start that moves during the comparison", []string{"retention.ms", "60000"}, func(c *trio) {
			c.writeAll("a=1 | b=2 | c=3")
			c.before = func(node int32, query verifyproto.Request) {
				if node == 3 && query.Digest != nil {
					c.at(3).advanceLogStart(2)
				}
			}
		}, "equal"},
	})
}

func TestVerifyRebuildsATransactionIndexAndCountsDamage(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		emptiedTxnIndex()(c)
		check(c.t, "verdict", summed(c.verify(verifyproto.CompareRequest{})), "equal")
		check(c.t, "damage", c.nodes[2].m.dirs[0].Stats().Damage, 1)
	})
}

func TestVerifyNames(t *testing.T) {
	runVerifyCases(t, []verifyCase{
		{"a follower with another batch", nil, each("a=1 b=2 c=3", "a=1 b=X c=X", "a=1 b=2 c=3"), "differs: 2 batch@1"},
		{"the leader, if it is the minority", nil, each("a=1 b=X", "a=1 b=2", "a=1 b=2"), "differs: 1 batch@1"},
		{"each replica that differs somewhere", nil, each("a=1 b=2 c=3", "a=X b=2 c=3", "a=1 b=2 c=X"), "differs: 2 batch@0, 3 batch@2"},
		{"both of two", nil, func(c *trio) {
			each("a=1", "a=X")(c)
			c.lead(1, 2)
		}, "differs: 1 batch@0?, 2 batch@0?, without 3"},
		{"a replica with a gap", nil, each("a=1 b=2 c=3", "a=1 b=2 c=3", "a=1 _ c=3"), "differs: 3 batch@1"},
		{"records that are committed and not flushed", []string{"durability", "cache"}, func(c *trio) {
			each("a=1 b=2", "a=1 b=X", "a=1 b=2")(c)
			check(c.t, "flushed", c.at(2).log.Flushed(), 0)
		}, "differs: 2 batch@1"},
		{"a replica that stays in sync without the end", nil, each("a=1 b=2", "a=1 b=2", "a=1"), "differs: 3 end@1"},
		{"a transaction index that cannot be rebuilt", nil,
			emptiedTxnIndex(&vfs.Rule{Ops: vfs.OpOpen, Path: "*.txnindex", Err: syscall.ENOSPC}), "differs: 2 aborted_transaction@1"},
		{"a damaged replica", nil, func(c *trio) {
			c.writeAll("a=1 | b=2 | c=3")
			const file = "d1/t-0/00000000000000000001.log"
			text, _ := vfs.ReadFile(c.nodes[3].fs, file)
			text[len(text)-2] ^= 1
			check(c.t, "damage", vfs.WriteFile(c.nodes[3].fs, file, text), nil)
		}, "differs: 3 damage@1, without 3"},
		{"a key whose tombstone was missed", compacting, each("_ b=1 _ c=1", "a=1 b=1 _ c=1", "_ b=1 _ c=1"), "differs: 2 key@0? a"},
		{"the same after compaction", compacting, func(c *trio) {
			each("a=1 b=1 a= | c=1", "a=1 b=1 _ _ c=1", "a=1 b=1 a= | c=1")(c)
			c.write(1, "c=1")
			c.write(3, "c=1")
			c.writeAll("| d=1")
			c.clean(1)
		}, "differs: 2 key@0? a"},
		{"an older value of a key", compacting, func(c *trio) {
			each("a=1 a=2 b=1 | c=1", "a=1 a=2 b=1 | c=1", "a=1 _ b=1 | c=1")(c)
			c.clean(1)
		}, "differs: 3 key@0 a"},
		{"an older value in the compacted part", compacting, func(c *trio) {
			c.writeAll("x=1 x=2")
			each("a=1 | b=1 | a=2", "a=X | b=1 | a=2", "a=1 | b=1 | a=2")(c)
			c.clean(1)
		}, "differs: 2 batch@2"},
		{"an older value that only two replicas still have", compacting, func(c *trio) {
			each("a=1 a=2 | b=1", "a=X a=2 | b=1", "a=1 a=2 | b=1")(c)
			c.clean(1)
		}, "differs: 2 batch@0?, 3 batch@0?"},
		{"an older value below a gap", compacting, each("a=1 a=2 a=3", "a=X _ a=3", "a=1 a=2 a=3"), "differs: 2 batch@0"},
		{"another aborted record", compacting, each("7:a=1 7- b=1", "7:a=X 7- b=1", "7:a=1 7- b=1"), "differs: 2 batch@0"},
		{"a missed marker", compacting, func(c *trio) {
			each("7:a=1 7- b=1 | c=1", "7:a=1 7- b=1 | c=1", "7:a=1 _ b=1 | c=1")(c)
			c.clean(1)
		}, "differs: 3 open_transaction@0"},
		{"a missed marker of a transaction that is deleted", keptForEver, func(c *trio) {
			each("7:a=1 7- b=1 | c=1", "7:a=1 7- b=1 | c=1", "7:a=1 _ b=1 | c=1")(c)
			for node := range int32(3) {
				c.deleteTo(node+1, 3)
			}
		}, "incomplete: without 3"},
		{"aborted records that a later marker has committed", compacting, func(c *trio) {
			each("7:a=1 7- 7:b=1 7+ | c=1", "7:a=1 _ 7:b=1 7+ | c=1", "7:a=1 7- 7:b=1 7+ | c=1")(c)
			c.clean(1)
		}, "differs: 2 key@0? a"},
		{"a record without a key, since the topic is not compacted any more", compacting, func(c *trio) {
			unevenlyCleaned("a=1 a=2")(c)
			c.set("cleanup.policy", "delete")
			each("=1", "=X", "=1")(c)
		}, "differs: 2 batch@6"},
		{"a follower that keeps deleted records", keptForEver, func(c *trio) {
			c.writeAll("a=1 b=2")
			c.deleteTo(1, 1)
			c.deleteTo(2, 1)
		}, "differs: 3 start@0?"},
		{"both followers, if they lack the same records", keptForEver, func(c *trio) {
			c.writeAll("a=1 b=2")
			c.deleteTo(2, 1)
			c.deleteTo(3, 1)
		}, "incomplete: without 2, without 3"},
		{"a follower that lacks young records", []string{"retention.ms", "86400000"}, func(c *trio) {
			c.writeAll("a=1 b=2")
			c.deleteTo(2, 1)
		}, "incomplete: without 2"},
		{"two replicas that differ where the third has no records any more", []string{"retention.ms", "60000"}, func(c *trio) {
			each("a=1 | b=2", "a=X | b=2", "a=1 | b=2")(c)
			c.deleteTo(3, 1)
		}, "differs: 1 batch@0?, 2 batch@0?"},
		{"the same if the third deletes them during the comparison", []string{"retention.ms", "60000"}, func(c *trio) {
			each("a=1 | b=2", "a=X | b=2", "a=1 | b=2")(c)
			c.before = func(node int32, query verifyproto.Request) {
				if node == 3 && query.Digest != nil {
					c.at(3).advanceLogStart(1)
				}
			}
		}, "differs: 1 batch@0?, 2 batch@0?"},
		{"the same in the compacted part", compactingBriefly, func(c *trio) {
			each("a=1 | b=2 | c=3", "a=X | b=2 | c=3", "a=1 | b=2 | c=3")(c)
			c.clean(1)
			c.deleteTo(3, 1)
		}, "differs: 1 batch@0?, 2 batch@0?"},
		{"a follower that lacks young records, and has less than retention.bytes", []string{"retention.bytes", "100"}, func(c *trio) {
			c.writeAll("a=1 b=2 | c=3")
			c.deleteTo(2, 2)
			time.Sleep(10 * time.Minute) // the segment goes when the start is saved
		}, "incomplete: without 2"},
		{"a follower that lacks young records of a compacted topic", []string{"cleanup.policy", "compact,delete"}, func(c *trio) {
			c.writeAll("a=1 b=2 |")
			c.deleteTo(2, 2)
		}, "incomplete: without 2"},
	})
}

func TestLocalRetentionExplainsNoRecordsThatObjectStorageLacks(t *testing.T) {
	for _, local := range []string{"local.retention.ms", "local.retention.bytes"} {
		t.Run(local, func(t *testing.T) {
			settings := []string{"remote.storage.enable", "true", "retention.ms", "-1", local, "1"}
			withTrio(t, withTier(t, tier.NewMemory(), nil), settings, func(c *trio) {
				c.writeAll("a=1 b=2") // the segment is open, so it is not copied
				c.deleteTo(2, 1)
				c.lead(1, 2, 3)
				synctest.Wait()
				check(t, "the result", summed(c.verify(verifyproto.CompareRequest{})), "incomplete: without 2")
			})
		})
	}
}

func TestADifferenceOfAnotherReplicaClearsNoMark(t *testing.T) {
	withTrio(t, nil, keptForEver, func(c *trio) {
		each("a=1 b=2", "a=X b=2", "a=1 b=2")(c)
		check(t, "at first", summed(c.verify(verifyproto.CompareRequest{})), "differs: 2 batch@0")
		c.deleteTo(3, 1)
		check(t, "then", summed(c.verify(verifyproto.CompareRequest{})), "differs: 1 batch@0?, 2 batch@0?")
		check(t, "on node 2", len(c.nodes[2].m.Differences()), 1)
	})
}

func TestAScrubberKeepsADifferenceThatOneReplicaHasDeleted(t *testing.T) {
	withTrio(t, scrubbing, []string{"retention.ms", "-1", "retention.bytes", "100"}, func(c *trio) {
		each("a=1 b=2 c=3", "a=X b=2 c=3", "a=1 b=2 c=3")(c)
		check(t, "at first", summed(c.verify(verifyproto.CompareRequest{})), "differs: 2 batch@0")
		c.deleteTo(3, 1)
		time.Sleep(3 * time.Hour)
		check(t, "compared in the last pass", c.at(2).state(nil).Due, false)
		check(t, "on node 2", len(c.nodes[2].m.Differences()), 1)
	})
}

// The dumb twin reads the scripts. One replica loses a word or gets another value, and all compact at random moments.
func TestVerifyAgreesWithADumbTwin(t *testing.T) {
	testrun.NeedsWhole(t)
	verdicts := map[bool]int{}
	for seed := range uint64(150) {
		dice := rand.New(rand.NewPCG(seed, 1))
		words := randomScript(dice)
		odd, changed, at := int32(1+dice.IntN(3)), append([]string{}, words...), dice.IntN(len(words))
		if word := changed[at]; strings.Contains(word, "=") && dice.IntN(2) == 0 {
			changed[at] += "X"
		} else if dice.IntN(4) > 0 {
			changed[at] = "_"
		}
		differs := !maps.Equal(dumbTable(words), dumbTable(changed))
		verdicts[differs]++
		withTrio(t, nil, compacting, func(c *trio) {
			for id := int32(1); id <= 3; id++ {
				own := words
				if id == odd {
					own = changed
				}
				// The last record is the same for all, and ends each transaction's gap.
				c.write(id, strings.Join(own, " ")+" y=1 | y=2")
				for pass := range 2 {
					if dice.IntN(2) == 0 || id != odd && pass == 0 {
						c.clean(id)
					}
					c.write(id, "| z=1")
					time.Sleep(time.Millisecond)
				}
			}
			result := c.verify(verifyproto.CompareRequest{})
			named := false
			for _, d := range result.Differences {
				named = named || d.Part == verifyproto.InKey
				ofRecord := d.Part == verifyproto.InBatch || d.Part == verifyproto.InAborted // which only two replicas may have
				if d.Node != odd && !(d.Tie && ofRecord) {
					t.Errorf("seed %d: node %d is odd, and the result is %s", seed, odd, summed(result))
				}
			}
			if named != differs || len(result.LeftOut) > 0 {
				t.Errorf("seed %d: the tables differ: %t; the result is %+v\n%v\n%v", seed, differs, result, words, changed)
			}
		})
	}
	if min(verdicts[true], verdicts[false]) < 20 {
		t.Errorf("the seeds are one-sided: %v", verdicts)
	}
}

// randomScript has one offset for each word, and ends all its transactions twice.
func randomScript(dice *rand.Rand) (words []string) {
	for i := range 12 {
		word := fmt.Sprintf("%c=%d", 'a'+dice.IntN(5), i)
		if dice.IntN(4) == 0 {
			word = word[:2]
		}
		switch producer := 7 + dice.IntN(2); dice.IntN(5) {
		case 0:
			word = fmt.Sprintf("%d%c", producer, "+-"[dice.IntN(2)])
		case 1, 2:
			word = fmt.Sprint(producer, ":", word)
		}
		words = append(words, word)
	}
	return append(words, "7+", "8-", "7-", "8+")
}

// dumbTable returns the offset and the value of each key.
func dumbTable(words []string) map[string]string {
	table := map[string]string{}
	for offset, word := range words {
		if producer, rest, transactional := strings.Cut(word, ":"); transactional {
			for _, later := range words[offset:] {
				if later == producer+"-" {
					rest = "_"
				}
				if later == producer+"-" || later == producer+"+" {
					break
				}
			}
			word = rest
		}
		if key, value, isRecord := strings.Cut(word, "="); isRecord && value == "" {
			delete(table, key)
		} else if isRecord {
			table[key] = fmt.Sprint(offset, " ", value)
		}
	}
	return table
}

func TestADifferenceIsRememberedUntilACompleteComparison(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		each("a=1 b=2", "a=X b=2", "a=1 b=2")(c)
		c.verify(verifyproto.CompareRequest{})
		listed := func(id int32) (texts []string) {
			for _, d := range c.nodes[id].m.Differences() {
				texts = append(texts, d.Topic+" "+d.Text)
			}
			return texts
		}
		check(t, "on the leader", listed(1), []string{})
		disk := killed(c.nodes[2].fs.(*vfs.Mem))
		c.nodes[2].close()
		c.start(2, disk)
		check(t, "after a kill", listed(2), []string{"t has another batch at offset 0"})

		c.at(2).highWatermark.Store(2)
		for id := range c.nodes {
			c.deleteTo(id, 1)
		}
		c.old = 3
		check(t, "with a replica left out", summed(c.verify(verifyproto.CompareRequest{})), "incomplete: without 3")
		check(t, "after that", len(listed(2)), 1)
		c.old = 0
		check(t, "with all", summed(c.verify(verifyproto.CompareRequest{})), "equal")
		c.nodes[2].close()
		c.start(2, disk)
		check(t, "at last", listed(2), []string{})
	})
}

func FuzzParseDifferences(f *testing.F) {
	f.Add([]byte(`{"version":0,"replicas":[{"topicId":"AAAAAAAAQAAAAAAAAAAAcQ","partition":1,"text":"x","tie":true}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		list, _ := parseDifferences(text)
		for key, d := range list {
			check(t, "the key", d.key(), key)
		}
	})
}

func TestTheCleanersRestWhileTablesAreCompared(t *testing.T) {
	withTrio(t, nil, compacting, func(c *trio) {
		c.writeAll("a=1 a=2 | b=1")
		c.clean(1)
		busy := c.nodes[2].m.verifier.keyTableSlot
		busy <- struct{}{} // with the table of another partition, for longer than a lease
		time.AfterFunc(2*verifyproto.Lease, func() {
			c.clean(2)
			check(t, "compacted meanwhile", c.at(2).compactionBasis().Offset, 0)
			<-busy
		})
		check(t, "the result", summed(c.verify(verifyproto.CompareRequest{})), "equal")
		check(t, "it has waited", len(busy), 0)
		c.clean(2)
		check(t, "compacted afterwards", c.at(2).compactionBasis().Offset, 2)
	})
}

func TestVerifyKeepsToItsRateAndEndsWhenItIsGivenUp(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		c.writeAll(strings.Repeat("a="+strings.Repeat("x", 1000)+" ", 100))
		size, begun := c.at(1).log.Size(), time.Now()
		check(t, "the result", summed(c.verify(verifyproto.CompareRequest{Rate: size / 20})), "equal")
		check(t, "the time", time.Since(begun).Round(2*time.Second), 20*time.Second)

		query := verifyproto.Request{Job: 1, Topic: idT, Compare: &verifyproto.CompareRequest{Rate: size / 200}}
		response := c.nodes[1].m.Verify(c.t.Context(), query)
		check(t, "runs, with progress", response.Running && response.Read > 0, true)
		time.Sleep(3 * verifyproto.Lease)
		for id, n := range c.nodes {
			n.m.verifier.mu.Lock()
			check(t, fmt.Sprint("what is left on node ", id), len(n.m.verifier.jobs)+len(n.m.verifier.throttles), 0)
			n.m.verifier.mu.Unlock()
		}
	})
}

func scrubbing(o *Options) { o.Broker.ScrubBytesPerSecond, o.Broker.ScrubInterval = 1<<20, time.Hour }

func TestScrubbersCompareWithoutReadingTwice(t *testing.T) {
	withTrio(t, scrubbing, nil, func(c *trio) {
		c.writeAll("a=1 b=2 | c=3")
		c.lead(1, 2, 3)
		time.Sleep(3*time.Hour + 30*time.Minute)
		for id, n := range c.nodes {
			check(t, fmt.Sprint("passes over node ", id), float64(n.m.Dirs()[0].Scrubbed)/float64(c.at(id).log.Size()), 4)
			check(t, "compared in the last pass", c.at(id).state(nil).Due, false)
			check(t, "left out", n.m.UncomparedTopics(), []Uncompared{})
		}
	})
}

func TestAScrubberFindsADifference(t *testing.T) {
	onlyOn3 := func(o *Options) {
		if scrubbing(o); o.NodeID == 3 {
			o.Broker.ScrubInterval = time.Minute
		}
	}
	withTrio(t, onlyOn3, nil, func(c *trio) {
		each("a=1 b=2", "a=1 b=X", "a=1 b=2")(c)
		c.lead(1, 2, 3)
		time.Sleep(5 * time.Minute)
		check(t, "on node 2", len(c.nodes[2].m.Differences()), 1)
		read := c.nodes[1].m.Dirs()[0].Scrubbed
		time.Sleep(4 * time.Minute)
		check(t, "what a busier scrubber has made node 1 read since", c.nodes[1].m.Dirs()[0].Scrubbed-read, 0)
	})
}

func TestAScrubberSaysWhatItLeftOut(t *testing.T) {
	for name, v := range map[string]struct {
		settings []string
		prepare  func(*trio)
		why      string
	}{
		"a leader of an earlier release": {nil, func(c *trio) { c.old = 1 }, "node 1: it runs an earlier release"},
		"a replica out of sync":          {nil, func(c *trio) { c.lead(1, 2) }, "node 3: its replica is not in sync"},
	} {
		t.Run(name, func(t *testing.T) {
			withTrio(t, scrubbing, v.settings, func(c *trio) {
				c.writeAll("a=1 a=2 | b=1")
				c.lead(1, 2, 3)
				v.prepare(c)
				c.at(2).dir.scrubber.Pass()
				left := c.nodes[2].m.UncomparedTopics()
				if len(left) != 1 || !strings.HasPrefix(left[0].Why, v.why) || !strings.Contains(c.nodes[2].logs.String(), "not_compared=1") {
					t.Errorf("left out: %+v", left)
				}
				check(t, "its own log is scrubbed once", c.nodes[2].m.Dirs()[0].Scrubbed, c.at(2).log.Size())
				c.old = 0
				c.lead(1, 2, 3)
				c.verify(verifyproto.CompareRequest{})
				check(t, "after a complete comparison", c.nodes[2].m.UncomparedTopics(), []Uncompared{})
			})
		})
	}
}

func TestAScrubberLeavesOutWhatItCannotAfford(t *testing.T) {
	withTrio(t, scrubbing, compacting, func(c *trio) {
		c.writeAll("a=1 a=2 | b=1")
		c.clean(1)
		c.lead(1, 2, 3)
		p := c.at(1)
		exchange := compare.AllowanceFor(0)
		exchange.Exchange()
		for _, v := range []struct {
			allowance compare.Allowance
			covers    bool
			why       string
		}{{0, false, "spent its allowance"}, {compare.AllowanceFor(0) - exchange, true, "compacted part costs more"}} {
			pass := &scrubPass{dir: p.dir, allowance: v.allowance}
			check(t, "the log is read", pass.Covers(p.disk), v.covers)
			check(t, v.why, strings.Contains(c.nodes[1].m.UncomparedTopics()[0].Why, v.why), true)
		}
	})
}

func TestARecopyThatTheControllerDoesNotAnswerKeepsTheLog(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		c.writeAll("=1")
		c.lead(1, 2, 3)
		n := c.nodes[2]
		assigned := func() kafka.DirectoryID {
			n.cluster.mu.Lock()
			defer n.cluster.mu.Unlock()
			return n.cluster.assigned[kafka.TopicIDPartition{TopicID: idT}]
		}
		failed := make(chan error)
		go func() {
			_, err := n.m.Recopy(c.t.Context(), idT, 0, verifyproto.RecopyRequest{})
			failed <- err
		}()
		synctest.Wait()
		check(t, "it asks to leave the ISR", assigned(), kafka.LostDirectory)
		_, err := c.nodes[3].m.Recopy(c.t.Context(), idT, 0, verifyproto.RecopyRequest{})
		check(t, "a second replica meanwhile", kafka.CodeOf(err), kafka.ReplicaNotAvailable)
		check(t, "the error", kafka.CodeOf(<-failed), kafka.RequestTimedOut)
		check(t, "it takes the request back", assigned(), dir1.ID)
		check(t, "its log", n.stored("t", 0), []string{"1"})
	})
}

func TestALeaderThatIsCopiedAnewFirstPassesOnWhatItHasAcknowledged(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		c.lead(1, 2, 3)
		n := c.nodes[1]
		check(t, "acks=1 before", n.append("t", 0, 1, "only here").Err, nil)
		failed := make(chan error, 1)
		go func() {
			_, err := n.m.Recopy(c.t.Context(), idT, 0, verifyproto.RecopyRequest{})
			failed <- err
		}()
		synctest.Wait()
		meanwhile := n.appendAsync("t", 0, 1, scripted("=2", 0))
		time.Sleep(time.Second)
		n.cluster.mu.Lock()
		check(t, "it asks to leave the ISR", n.cluster.assigned[kafka.TopicIDPartition{TopicID: idT}] == kafka.LostDirectory, false)
		n.cluster.mu.Unlock()
		check(t, "answers to acks=1 meanwhile", len(meanwhile), 0)
		check(t, "the error", kafka.CodeOf(<-failed), kafka.RequestTimedOut)
		check(t, "acks=1 afterwards", (<-meanwhile).Err, nil)
	})
}

func TestNoReplicaIsCopiedFromOneThatWasOutvoted(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		each("a=X b=2", "a=1 b=X", "a=1 b=2")(c)
		check(t, "the result", summed(c.verify(verifyproto.CompareRequest{})), "differs: 1 batch@0, 2 batch@1")
		for _, id := range []int32{1, 2} {
			_, err := c.nodes[id].m.Recopy(c.t.Context(), idT, 0, verifyproto.RecopyRequest{})
			check(t, fmt.Sprint("node ", id, ": ", err), strings.Contains(fmt.Sprint(err), "make node 3 the leader"), true)
		}
	})
}

func TestAPausedCleanerIsNoBacklog(t *testing.T) {
	withTrio(t, nil, compacting, func(c *trio) {
		c.writeAll("a=1 a=2 | b=1")
		p := c.at(2)
		p.handleStateQuery(&verifyproto.StateRequest{Pause: 1})
		c.clean(2)
		check(t, "the backlog", len(p.dir.manager.CompactionBacklog()), 0)
		p.handleStateQuery(&verifyproto.StateRequest{Resume: 1})
		check(t, "the backlog after the pause", len(p.dir.manager.CompactionBacklog()), 1)
	})
}

func TestAReplicaThatDiffersDoesNotLiftTheAllowance(t *testing.T) {
	withTrio(t, scrubbing, compacting, func(c *trio) {
		each("a=1 a=2 | b=1", "a=1 a=X | b=1", "a=1 a=2 | b=1")(c)
		c.clean(1)
		check(t, "the result", summed(c.verify(verifyproto.CompareRequest{})), "differs: 2 key@1 a")
		for id := range c.nodes {
			c.at(id).comparedAt.Store(0)
		}
		check(t, "without the table", summed(c.verify(verifyproto.CompareRequest{Background: true, SkipTable: true})), "incomplete: without -1")
		check(t, "it is remembered", len(c.nodes[2].m.Differences()), 1)
	})
}

func TestAScrubberDoesNotWaitForALeaderForEver(t *testing.T) {
	withTrio(t, scrubbing, nil, func(c *trio) {
		c.writeAll("a=1")
		c.lead(1, 2, 3)
		done, _ := c.nodes[1].m.verifier.beginBackgroundComparison(c.t.Context(), c.at(1)) // as a comparison that hangs
		defer done()
		time.Sleep(90 * time.Minute)
		check(t, "its own log is scrubbed", c.nodes[2].m.Dirs()[0].Scrubbed, c.at(2).log.Size())
		check(t, "left out", len(c.nodes[2].m.UncomparedTopics()), 1)
	})
}

func TestAScrubIsDueUnlessItWaitsForItsRate(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		c.writeAll("a=1 b=2")
		p, watch := c.at(1), c.nodes[1].m.WatchDirs()[0]
		var seen []string
		look := func() {
			position, due := watch.Scrub()
			seen = append(seen, fmt.Sprint(position, due))
		}
		look()
		check(t, "the scrub", p.dir.scrubber.Check(c.t.Context(), p.disk, limiterFunc(look), func(*record.Header) { look() }), nil)
		look()
		check(t, "positions", seen, []string{"0 false", "1 false", "1 true", "2 false", "2 true", "2 false"})
	})
}

type limiterFunc func()

func (f limiterFunc) Wait(context.Context, int) error {
	f()
	return nil
}

// The segment of node 2 is old once its young record has gone in favour of a later one.
func TestRetentionAfterCompactionIsNoDifference(t *testing.T) {
	settings := []string{"cleanup.policy", "compact,delete", "retention.ms", "86400000", "segment.bytes", "1048576", "segment.ms", "864000000"}
	withTrio(t, nil, settings, func(c *trio) {
		o := record.NewBuilderOptions()
		o.LeaderEpoch = 0
		old := record.NewBuilder(o)
		old.Append(record.Record{Key: []byte("b"), Value: []byte("1"), Timestamp: bubbleBegins - 2*86400000})
		batch, large := old.Build(nil), "a="+strings.Repeat("x", 600<<10)
		for id := range c.nodes {
			check(t, "append", follower{c.at(id)}.appendFetched(c.at(id).currentRole().epoch, batch), nil)
		}
		c.writeAll(large + " | " + large + " | c=1")
		c.lead(1, 2, 3)
		c.clean(2)
		for id := range c.nodes {
			c.at(id).dir.janitor.Pass()
		}
		check(t, "the starts", []int64{c.at(1).log.StartOffset(), c.at(2).log.StartOffset()}, []int64{0, 2})
		check(t, "the result", summed(c.verify(verifyproto.CompareRequest{})), "equal")
	})
}

// Apache Kafka does not note how far the log was compacted that a replica has copied.
func TestVerifyOfACopyOfACompactedLog(t *testing.T) {
	runVerifyCases(t, []verifyCase{
		{"with all keys", compacting, each("a=1 b=1 a=2 b= c=1", "_ _ a=2 _ c=1", "a=1 b=1 a=2 b= c=1"), "incomplete: without 2"},
		{"whose source reports its compaction", compacting, func(c *trio) {
			each("a=1 a=2 | c=1", "_ a=2 | c=1", "a=1 a=2 | c=1")(c)
			c.clean(1)
		}, "equal"},
		{"with a thinned batch", compacting, func(c *trio) {
			each("a=1,b=1 b=2", "", "a=1,b=1 b=2")(c)
			thinned, err := new(record.Builder).Thin(nil, scripted("a=1,b=1", 0), 0, []bool{true, false}, new(record.Decompressor))
			check(c.t, "thin", err, nil)
			check(c.t, "append", follower{c.at(2)}.appendFetched(c.at(2).currentRole().epoch, thinned), nil)
			c.write(2, "b=2")
		}, "incomplete: without 2"},
		{"without a key", compacting, each("a=1 b=1 a=2", "_ _ a=2", "a=1 b=1 a=2"), "differs: 2 key@1 b"},
		{"with another record behind its gaps", compacting, each("a=1 a=2 a=3 a=4", "_ a=2 a=X a=4", "a=1 a=2 a=3 a=4"), "differs: 2 batch@2"},
	})
}

func TestTheScrubberReadsTheKeysOfReplicasWithDifferentGaps(t *testing.T) {
	withTrio(t, scrubbing, compacting, func(c *trio) {
		each("a=1 b=1 a=2", "_ _ a=2", "a=1 b=1 a=2")(c)
		check(t, "the result", summed(c.verify(verifyproto.CompareRequest{Background: true, SkipTable: true})), "differs: 2 key@1")
	})
}

func TestAfterARecopyWithoutAnAnswerAcks1WaitsForTheFollowers(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		c.lead(1, 2, 3)
		n := c.nodes[1]
		_, err := n.m.Recopy(c.t.Context(), idT, 0, verifyproto.RecopyRequest{})
		check(t, "the error", strings.Contains(fmt.Sprint(err), "the controller did not"), true)
		held := n.appendAsync("t", 0, 1, scripted("=1", 0))
		time.Sleep(time.Second)
		check(t, "answers while the controller may still elect another leader", len(held), 0)
		r := wire.NewPartitionChangeRecord()
		r.TopicID, r.PartitionID, r.Isr = idT, 0, []int32{1, 2}
		c.apply(r)
		check(t, "acks=1 in the next partition epoch", n.append("t", 0, 1, "2").Err, nil)
		check(t, "the earlier one", (<-held).Err, nil)
	})
}

func TestTheKeysOfATableAreWithinTheBudget(t *testing.T) {
	const limit = 16 << 20
	memory := budget.New(limit)
	m := &Manager{cleanerConfig: func() *cleaner.Config { return &cleaner.Config{DedupeBytes: 128 << 20} }}
	m.verifier.init(nil, memory)
	for _, c := range []struct{ used, offsets, keys int64 }{
		{0, 1 << 30, limit / 4 / digest.KeyBytes}, {0, 5000, 5000},
		{limit - 1<<20, 1 << 30, 1 << 20 / digest.KeyBytes}, {limit, 1 << 30, minTableKeys},
	} {
		memory.Charge(c.used)
		keys, release := m.reserveKeys(c.offsets)
		check(t, "the keys", keys, c.keys)
		check(t, "their memory", memory.InUse()-c.used, keys*digest.KeyBytes)
		release()
		check(t, "the memory afterwards", memory.InUse(), c.used)
		memory.Release(c.used)
	}
}

func TestTheReadableEndIsFoundBehindAnyTail(t *testing.T) {
	withTrio(t, nil, nil, func(c *trio) {
		c.write(1, "a=1 "+strings.Repeat("7:a=2 ", readableEndReads+10)+"7-")
		c.lead(1)
		query := OffsetQuery{Topic: "t", CurrentLeaderEpoch: kafka.NoEpoch, Timestamp: QueryLastReadableEnd}
		for _, want := range []int64{ReadableEndPending, 1, 1} {
			found, err := c.nodes[1].m.ListOffsets(query)
			check(t, "the error", err, nil)
			check(t, "the end", found.Offset, want)
		}
	})
}

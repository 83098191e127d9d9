package replicas

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// In a drawn run (see RunDrawn), no step of a follower destroys the last copy of a record:
//
//   - A record below a replica's watermark that an answer removes from its log is on some disk afterwards. A log that was set aside
//     counts. Exempt are the records that the leader has deleted, and those that compaction has replaced.
//   - A replica that has emptied its log, and is elected before it is in sync again, begins with as much as its last whole log had.

// takeFetch has a broker store a response, and checks what that has removed.
func (n *node) takeFetch(leader int32, response *wire.FetchResponse, err error) {
	var checks []func()
	drawn := n.w.mix != nil && n.w.link == nil && len(n.w.worlds) == 1 && response != nil
	if drawn {
		for _, t := range response.Responses {
			for i := range t.Partitions {
				if a := &t.Partitions[i]; a.DivergingEpoch.Epoch >= 0 || a.ErrorCode == kafka.OffsetOutOfRange || a.Basis.Offset > 0 {
					checks = append(checks, n.watchLog(a.PartitionIndex, a.LogStartOffset), n.watchWitness(a.PartitionIndex, n.w.nodes[leader-1]))
				}
			}
		}
	}
	n.m.HandleFetchResponse(leader, response, err)
	for _, check := range checks {
		check()
	}
	if drawn {
		n.noteReliance(response)
	}
}

// noteReliance notes up to where a replica must copy before it has a value for each key that compaction has thinned out at its leader.
func (n *node) noteReliance(response *wire.FetchResponse) {
	for _, t := range response.Responses {
		for _, a := range t.Partitions {
			relies := &n.w.ledger.relies[a.PartitionIndex][n.id-1]
			*relies = max(*relies, a.Basis.Offset)
			if *relies > 0 && n.logEnd(a.PartitionIndex) >= *relies {
				*relies = 0
			}
			n.fetchedAfterElection(a.PartitionIndex)
		}
	}
}

// logEnd returns where the log of a replica ends, or -1.
func (n *node) logEnd(p int32) int64 {
	end, err := n.offsetAt(p, kafka.TimestampLatest, everything)
	if err != nil {
		return -1
	}
	return end
}

// watchLog notes the committed records of a replica, and returns the check for after the step.
func (n *node) watchLog(p int32, leaderStart int64) (check func()) {
	w, end, before := n.w, n.logEnd(p), map[int64]string{}
	if end <= 0 {
		return func() {}
	}
	committed, _ := n.whole(p, consumer)
	whole := n.wholeUpTo(p, end)
	high := w.each(committed, func(offset int64, value string) { before[offset] = value }, max(n.localStart(p), leaderStart))
	return func() {
		now := n.logEnd(p)
		if now < 0 || now >= end || n.after != nil {
			return
		}
		if part := n.image.Topic(topic).Partition(p); now == 0 && len(before) > 0 && !w.mix.tiered && !electable(part.ISR, part.ELR, n.id) {
			n.had[p] = max(n.had[p], min(high, whole))
			w.report.Emptied++
			w.note("broker %d empties partition %d, which was committed up to %d", n.id, p, high)
		}
		maps.DeleteFunc(before, func(offset int64, _ string) bool { return offset < now && offset >= n.localStart(p) })
		w.checkCopies(n, p, before)
	}
}

// wholeUpTo returns where the log of a replica ended when it last had every key, as its disk says.
func (n *node) wholeUpTo(p int32, end int64) int64 {
	text, _ := vfs.ReadFile(n.disk, path.Join(logDir, "millrace-compaction-basis"))
	for line := range strings.Lines(string(text)) {
		var id string
		var partition, epoch int32
		var offset, clean, purged, whole int64
		if _, err := fmt.Sscan(line, &id, &partition, &epoch, &offset, &clean, &purged, &whole); err == nil && partition == p && end < offset {
			return whole
		}
	}
	return end
}

func electable(isr, elr []int32, id int32) bool {
	return slices.Contains(isr, id) || slices.Contains(elr, id)
}

// checkCopies checks that the records which a broker has just removed are on some disk.
func (w *world) checkCopies(by *node, p int32, removed map[int64]string) {
	copies, newest := map[string]bool{}, map[string]int{}
	for _, n := range w.nodes {
		n.stored(p, func(r *record.Record) {
			copies[fmt.Sprint(r.Offset, " ", string(r.Value))] = true
			if number, ok := numberOf(string(r.Value)); ok {
				newest[string(r.Key)] = max(newest[string(r.Key)], number)
			}
		})
	}
	for _, offset := range slices.Sorted(maps.Keys(removed)) {
		number, isRecord := numberOf(removed[offset])
		replaced := w.mix.compacted && (newest[w.mix.keyOf(number)] > number || w.mix.mayBeDeleted(p, number) || w.mayBeAborted(p, number))
		if isRecord && !replaced && !copies[fmt.Sprint(offset, " ", removed[offset])] {
			w.fail("broker %d has destroyed the last copy of the committed record at offset %d of partition %d", by.id, offset, p)
		}
	}
}

// stored yields the records of a partition in the segments on a broker's disk, whether it is up or not.
func (n *node) stored(p int32, do func(*record.Record)) {
	dirs, _ := n.disk.ReadDir(logDir)
	for _, dir := range dirs {
		name, _, _ := strings.Cut(dir.Name(), ".")
		if name != fmt.Sprintf("%s-%d", topic, p) || strings.HasSuffix(dir.Name(), commitlog.DeleteDirSuffix) {
			continue
		}
		files, _ := n.disk.ReadDir(path.Join(logDir, dir.Name()))
		for _, file := range files {
			if !strings.HasSuffix(file.Name(), ".log") {
				continue
			}
			data, _ := vfs.ReadFile(n.disk, path.Join(logDir, dir.Name(), file.Name()))
			for b, rest, _ := record.Next(data); b != nil && b.CheckCRC() == nil; b, rest, _ = record.Next(rest) {
				for r := range b.Records(nil) {
					do(&r)
				}
			}
		}
	}
}

// forgetEmptied ends the promise for the replicas that are in sync again, or gone.
func (w *world) forgetEmptied() {
	for p := range int32(partitions) {
		part := w.head.partition(p)
		for _, n := range w.nodes {
			if part == nil || !part.HasReplica(n.id) || slices.Contains(part.ISR, n.id) && part.RecoveryState == 0 {
				n.had[p] = 0
			}
		}
	}
}

// checkElected checks a broker that has learned that it leads a partition, whose log ends at an offset.
func (n *node) checkElected(p int32, end int64) {
	if had := n.had[p]; had > 0 {
		n.w.report.Recalled++
		if end < had {
			n.w.fail("broker %d leads partition %d from offset %d on, although it had %d before it began to copy anew", n.id, p, end, had)
		}
	}
	n.had[p] = 0
}

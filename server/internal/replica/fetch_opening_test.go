package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Node 2 starts a session for several partitions whose logs are cold on the leader, and each opening is slow.
func TestAFollowersFetchOpensColdLogsForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 4
		disk := vfs.NewFail(vfs.NewMem())
		n := newNode(t, disk, func(o *Options) { o.Budget = nil }).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 0)...)
		for i := range int32(partitions) {
			r := partitionRecord(idT, i, 0, 1, 2)
			r.Isr = []int32{1}
			n.apply(r)
			check(t, "append", n.append("t", i, 1, "a").Err, nil)
		}
		time.Sleep(time.Second)
		for i := range int32(partitions - 1) { // the last log stays open
			p, _ := n.m.find("t", idT, i)
			until(t, "a cold log", p.log.Cool)
		}
		disk.Add(&vfs.Rule{Ops: vfs.OpReadDir, Path: "t-*", Hook: delay(maxOpeningTime)})
		var session int32
		for epoch, want := range [][]int32{{0, 3}, {0, 1, 3}, {0, 1, 2, 3}} {
			request := fetchOf("t")
			if epoch == 0 {
				request = fetchOf("t", 1, 1, 1, 1)
				for i := range request.Partitions {
					request.Partitions[i].LastFetchedEpoch = 0
				}
			}
			request.ReplicaID, request.SessionID, request.SessionEpoch = 2, session, int32(epoch)
			if epoch < 2 { // a fetch that has skipped a log must not wait
				request.MaxWait = time.Minute
			}
			start := time.Now()
			var reported []int32
			for _, r := range n.fetch(request).Responses {
				check(t, "the error", r.Err, nil)
				reported = append(reported, r.Partition)
			}
			check(t, "the partitions in the response", reported, want)
			check(t, "the time of the fetch", time.Since(start), maxOpeningTime)
			session = request.ResponseSessionID
		}
	})
}

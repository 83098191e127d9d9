package quorum

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A node whose vote was taken away fetches, and a last message of the leader may overtake the answer. It fetches again then, and does not
// wait for records that it has passed over.
func TestAMessageOvertakesWhatIsFetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		format(t, disk)
		var n *Node
		n, err := Open(Options{FS: disk, Dir: "/meta", NodeID: 9, Observer: true, StateMachine: &machine{}, Call: func(_ context.Context, _ int32, m wire.Message) (wire.Message, error) {
			o := record.NewBuilderOptions()
			o.BaseOffset, o.LeaderEpoch = m.(*wire.FetchRequest).Topics[0].Partitions[0].FetchOffset, 1
			b := record.NewBuilder(o)
			b.Append(record.Record{Value: []byte("one")})
			b.Append(record.Record{Value: []byte("two")})
			partition := wire.FetchResponsePartitions{Records: b.Build(nil)}
			partition.SnapshotID.EndOffset, partition.DivergingEpoch.EndOffset = -1, -1
			partition.CurrentLeader.LeaderID, partition.CurrentLeader.LeaderEpoch = 1, 1
			answer := wire.NewFetchResponse()
			answer.Responses = []wire.FetchResponseResponses{{Partitions: []wire.FetchResponsePartitions{partition}}}
			n.mu.Lock()
			n.step.committed++ // as after such a message
			n.mu.Unlock()
			return answer, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.fetch(1); err != nil {
			t.Error(err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
}

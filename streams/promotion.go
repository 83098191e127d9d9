package streams

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/streams/internal/state"
)

// A cluster link keeps the id and the offsets of a changelog, but a failover can replace its last records: 1. the application runs in
// a drill, or in a cluster that is then lost, 2. `link back` truncates the changelog, 3. the link copies other records to those offsets,
// 4. the topic is promoted, and the position of the old store looks valid.
//
// Each promotion moves the leader epoch into a higher range, so a store notes the range in which it was opened: range i32.
const epochRanges = "\x00epochs\x00"

// adoptEpoch stores the range of a changelog's current leader epoch, and reports whether the store was last opened in another range.
// A store of an earlier release has none, and is kept.
func adoptEpoch(db state.DB, topic string, partition, leaderEpoch int32) (promoted bool, err error) {
	if leaderEpoch < 0 {
		return false, nil
	}
	key := binary.BigEndian.AppendUint32(append([]byte(epochRanges), topic...), uint32(partition))
	now := binary.BigEndian.AppendUint32(nil, uint32(leaderEpoch/linkproto.PromotedEpoch))
	before, found, err := db.Get(key)
	if err != nil {
		return false, err
	}
	return found && !bytes.Equal(before, now), db.Set(key, now)
}

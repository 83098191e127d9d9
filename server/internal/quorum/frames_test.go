package quorum

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestParseFramesRefusesWhatAVoterCannotStore(t *testing.T) {
	for text, m := range map[string]Message{
		"wrong sender or recipient": message(pb.MsgHeartbeat, 3, 1),
		record.ErrCorrupt.Error():   appendAfter(0, 1, withBadChecksum(dataAt(0, 1))),
	} {
		frames, err := Frames("cluster", Sender{Node: 2}, 1, []Message{m})
		check(t, err)
		expectErrorText(t, errorOf(ParseFrames(frames)), text)
	}

	frames, err := Frames("cluster", Sender{Node: 2}, 1, []Message{appendAfter(0, 1, dataAt(0, 1))})
	check(t, err)
	check(t, errorOf(ParseFrames(frames)))
	frames.Messages[0].Message = append(frames.Messages[0].Message, 0xff)
	expectErrorText(t, errorOf(ParseFrames(frames)), "a message of node 2: proto")
}

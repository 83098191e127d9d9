package quorum

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// flush makes a step's writes durable, and returns what it sends.
func flush(s *Step) []Message {
	out := s.Output()
	for _, w := range out.Write {
		s.Persisted(w.Number)
	}
	return append(out.Send, s.Output().Send...)
}

// hear gives a step messages of node 2 in epoch 2.
func hear(s *Step, kinds ...pb.MessageType) {
	for _, kind := range kinds {
		s.Receive(Sender{Node: 2}, &pb.Message{Type: kind.Enum(), From: ptr(raftID(2)), To: ptr(raftID(1)), Term: ptr(uint64(2)),
			LogTerm: ptr(uint64(1)), Index: ptr(uint64(2))})
		flush(s)
	}
}

// untilCampaign lets time pass without a message, and returns how long it takes until the step campaigns.
func untilCampaign(s *Step) time.Duration {
	began := s.now
	for s.now-began < time.Hour {
		s.Tick(s.now+10*time.Millisecond, 0)
		if slices.ContainsFunc(flush(s), func(m Message) bool { return m.GetType() == pb.MsgPreVote }) {
			break
		}
	}
	return s.now - began
}

func TestEachStateWaitsForItsTimeout(t *testing.T) {
	const long = 10 * time.Second
	for name, c := range map[string]struct {
		hears    []pb.MessageType
		state    raft.StateType
		timeouts Timeouts
	}{
		"a follower":                        {[]pb.MessageType{pb.MsgHeartbeat}, raft.StateFollower, Timeouts{Fetch: long}},
		"a leader":                          {[]pb.MessageType{pb.MsgPreVoteResp, pb.MsgVoteResp}, raft.StateLeader, Timeouts{Fetch: long}},
		"a candidate":                       {[]pb.MessageType{pb.MsgPreVoteResp}, raft.StateCandidate, Timeouts{Election: long}},
		"a candidate, by the fetch timeout": {[]pb.MessageType{pb.MsgPreVoteResp}, raft.StateCandidate, Timeouts{Fetch: 8 * long}},
		"a voter that has voted":            {[]pb.MessageType{pb.MsgVote}, raft.StateFollower, Timeouts{Election: long}},
	} {
		c.timeouts.Backoff = defaultTimeouts.Backoff
		for timeouts, least := range map[Timeouts]time.Duration{{}: 0, c.timeouts: long} {
			s := votingWith(t, 1, StepOptions{Timeouts: timeouts})
			s.hadLeader = true
			untilCampaign(s)
			hear(s, c.hears...)
			state, _, _ := s.state()
			if waited := untilCampaign(s); state != c.state || waited < least || waited > least+time.Second {
				t.Errorf("%s with %+v is in %s, and campaigns after %v", name, timeouts, state, waited)
			}
		}
	}
}

func TestCampaignsBackOffToTheSetting(t *testing.T) {
	s := votingWith(t, 1, StepOptions{Timeouts: Timeouts{Backoff: 10 * time.Second}})
	for range 10 {
		untilCampaign(s)
	}
	if pause := untilCampaign(s); pause < 5*time.Second || pause > 15*time.Second {
		t.Errorf("the pause is %v", pause)
	}
}

func TestAnObserverWaitsLongerOnlyWithinItsSession(t *testing.T) {
	for _, c := range []struct{ fetch, session, want time.Duration }{
		{MinFetchTimeout, time.Minute, time.Second},
		{10 * time.Second, 2 * time.Second, time.Second},
		{10 * time.Second, 18 * time.Second, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := Options{Config: Config{Timeouts: Timeouts{Fetch: c.fetch}}, BrokerSession: c.session}
			o.Call = func(ctx context.Context, _ int32, _ wire.Message) (wire.Message, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			began := time.Now()
			if _, err := fetchMetadata(t.Context(), &o, 1, Fetch{}); err == nil || time.Since(began) != c.want {
				t.Errorf("%+v: %v after %v", c, err, time.Since(began))
			}
		})
	}
}

func TestAnObserverKeepsASilentLeaderForTheFetchTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{FS: vfs.NewMem(), Dir: "/meta", NodeID: 9, Observer: true, StateMachine: &machine{}, Config: DefaultConfig()}
		format(t, o.FS)
		o.Config.Timeouts.Fetch = 10 * time.Second
		o.Contacts = func() []int32 { return []int32{1} }
		var answered atomic.Bool
		o.Call = func(ctx context.Context, _ int32, _ wire.Message) (wire.Message, error) {
			if answered.Swap(true) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			var p wire.FetchResponsePartitions
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch, p.SnapshotID.EndOffset, p.DivergingEpoch.EndOffset = 1, 7, -1, -1
			return &wire.FetchResponse{Responses: []wire.FetchResponseResponses{{Partitions: []wire.FetchResponsePartitions{p}}}}, nil
		}
		n, err := Open(o)
		if err == nil {
			err = n.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		for _, want := range []int32{1, kafka.NoNode} {
			time.Sleep(6 * time.Second)
			if leader := n.Describe().Leader; leader != want {
				t.Errorf("the leader is %d, want %d", leader, want)
			}
		}
	})
}

func TestOnlyATimeoutThatIsSetTooLowIsLogged(t *testing.T) {
	var text strings.Builder
	set := defaultTimeouts
	set.Fetch, set.Request = 10*time.Second, time.Second
	set.logRaised(slog.New(slog.NewTextHandler(&text, nil)))
	if got := text.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "request.timeout.ms set=1s applies=10s") {
		t.Errorf("the log has:\n%s", got)
	}
}

func TestRaftsLinesNameNodesByTheirIDs(t *testing.T) {
	var text strings.Builder
	s := votingWith(t, 1, StepOptions{Log: slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	s.hadLeader = true
	untilCampaign(s)
	hear(s, pb.MsgPreVoteResp, pb.MsgVoteResp)
	untilCampaign(s)
	for _, want := range []string{"node 1 received MsgVoteResp from node 2 at term 2", "node 1 stepped down"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("want %q in:\n%s", want, &text)
		}
	}
}

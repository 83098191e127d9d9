package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Config has the settings and callbacks of a member.
type Config struct {
	Client    *kgo.Client
	Group     string
	URL       string // of the worker's REST API
	Protocol  string // connect.protocol
	Session   time.Duration
	Heartbeat time.Duration
	Rebalance time.Duration
	Log       *slog.Logger
	// Assign is called when this member is the group leader. It divides the work among the members, given what each runs. ok is false if
	// the config topic is not yet read up to offset. eager says that all members have stopped their work, so everything is assigned anew.
	Assign func(eager bool, last, generation int32, offset int64, members map[string][]herder.Unit, lacking herder.Lacking) (
		shares map[string]herder.Share, read int64, ok bool)
	// Lacks returns the connectors that this worker cannot run, by name.
	Lacks func() []MissingPlugin
	// Millrace reports whether a Millrace worker, of any release, answers at a URL.
	Millrace func(ctx context.Context, url string) bool
	// Post takes the events of the membership: herder.Joined, herder.Called and herder.Lost.
	Post func(herder.Event)
}

// Member is a worker in its group. One goroutine joins, syncs and sends the heartbeats between rebalances.
type Member struct {
	Config
	ctx    context.Context
	cancel context.CancelFunc
	done   chan struct{}
	beats  sync.WaitGroup // of keepLease

	mu              sync.Mutex
	next            *herder.Join
	rejoinRequested chan struct{}
	lease           *Lease

	lacks, partly  []string // what the member said when it joined last; only its goroutine uses it
	millraceLeader string   // the last leader that Config.Millrace has confirmed; only the member's goroutine uses it
}

// Start returns a member that joins when Join is called first.
func Start(c Config) *Member {
	m := &Member{Config: c, done: make(chan struct{}), rejoinRequested: make(chan struct{}, 1)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	go m.loop()
	return m
}

// Join joins the group, or joins it again.
func (m *Member) Join(j herder.Join) {
	m.mu.Lock()
	m.next = &j
	m.mu.Unlock()
	select {
	case m.rejoinRequested <- struct{}{}:
	default:
	}
}

// Close leaves the group.
func (m *Member) Close() {
	m.cancel()
	<-m.done
}

// membership is the identity of this member at the group coordinator.
type membership struct {
	id           string
	generation   int32
	last         int32 // generation of the last round that was completed here
	joined       bool
	lastResponse time.Time  // of the coordinator
	called       bool       // the herder was told to join again
	given        assignment // the last one
}

func (m *Member) loop() {
	defer close(m.done)
	defer m.beats.Wait()
	s := membership{generation: -1, last: -1}
	defer func() { m.leave(s) }()
	sendHeartbeat := time.NewTicker(m.Heartbeat)
	defer sendHeartbeat.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.rejoinRequested:
			m.mu.Lock()
			j := *m.next
			m.mu.Unlock()
			m.join(&s, j)
		case <-sendHeartbeat.C:
			if s.joined {
				m.handleError(&s, m.sendHeartbeat(m.Lease(), s.id, s.generation))
				m.watchLacks(&s)
			}
		}
	}
}

// lose forgets the membership: others may get what runs here.
func (m *Member) lose(s *membership, why error) {
	// Verdict: harmless.
	m.Log.Warn("the worker is no longer a member of its group; it joins again", "group", m.Group, "err", why)
	*s = membership{generation: -1, last: -1}
	m.endLease()
	m.Post(herder.Lost{})
}

// handleError handles an error of the coordinator. again means that the same request may be sent again.
func (m *Member) handleError(s *membership, err error) (again bool) {
	switch {
	case err == nil:
		s.lastResponse = time.Now()
		return false
	case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration), errors.Is(err, kerr.FencedInstanceID):
		m.lose(s, err)
		return false
	case errors.Is(err, kerr.RebalanceInProgress):
		s.lastResponse = time.Now()
		if !s.called {
			s.called = true
			m.Post(herder.Called{})
		}
		return false
	}
	if s.joined && time.Since(s.lastResponse) > m.Session { // the coordinator has given it up by now
		m.lose(s, err)
	}
	return true
}

// join goes through one round of rebalancing, and tries again until it has an assignment or a newer Join comes.
func (m *Member) join(s *membership, j herder.Join) {
	for backoff := retry.Between(100*time.Millisecond, 2*time.Second); m.ctx.Err() == nil; {
		if s.joined && m.yield(s) || !s.joined && !m.awaitTurn(s) {
			return
		}
		joined, err := m.round(s, j)
		if joined {
			return
		}
		had := s.joined
		if errors.Is(err, kerr.RebalanceInProgress) {
			continue // the next round has begun already
		}
		m.Log.Debug("joining the group failed", "group", m.Group, "err", err)
		if m.handleError(s, err); had && !s.joined {
			return // the herder has to stop what runs, and asks again
		}
		backoff.Wait(m.ctx)
	}
}

func (m *Member) round(s *membership, j herder.Join) (bool, error) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.MemberID, join.ProtocolType = m.Group, s.id, "connect"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(m.Session.Milliseconds()), int32(m.Rebalance.Milliseconds())
	joinMetadata := metadata{url: m.URL, offset: j.Offset, mine: j.Mine}
	joinMetadata.lacks, joinMetadata.partly = m.reportMissingPlugins()
	for _, name := range protocolsOf(m.Protocol) {
		p := kmsg.NewJoinGroupRequestProtocol()
		p.Name, p.Metadata = name, joinMetadata.encode(versionOf(name), s.id)
		join.Protocols = append(join.Protocols, p)
	}
	stop := m.keepLease(*s)
	resp, err := join.RequestWith(m.ctx, m.Client)
	stop()
	if err != nil {
		return false, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); errors.Is(err, kerr.MemberIDRequired) {
		s.id = resp.MemberID
		return m.round(s, j)
	} else if err != nil {
		return false, err
	}
	s.id, s.generation, s.lastResponse, s.called = resp.MemberID, resp.Generation, time.Now(), false
	defer m.keepLease(*s)()
	protocol := protocolsOf(m.Protocol)[0]
	if resp.Protocol != nil {
		protocol = *resp.Protocol
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation, sync.Protocol, sync.ProtocolType = m.Group, s.id, s.generation, resp.Protocol, kmsg.StringPtr("connect")
	var owners map[herder.Unit]string
	if resp.LeaderID == s.id {
		if sync.GroupAssignment, owners, err = m.lead(s, resp, versionOf(protocol)); err != nil {
			return false, err
		}
	}
	sent := time.Now()
	response, err := sync.RequestWith(m.ctx, m.Client)
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return false, err
	}
	a, err := decodeAssignment(response.MemberAssignment)
	if err != nil {
		return false, fmt.Errorf("the leader's assignment: %w", err)
	}
	m.renew(m.Lease(), sent)
	s.joined, s.last, s.lastResponse, s.given = true, s.generation, time.Now(), a
	if m.yield(s) {
		return true, nil
	}
	m.Post(herder.Joined{
		Eager: protocol == eager, Generation: s.generation, Member: s.id, Leader: a.leader, LeaderURL: a.leaderURL, Offset: a.offset, Mismatch: a.mismatch,
		Share: herder.Share{Assigned: a.assigned, Revoked: a.revoked, Delay: a.delay}, Owners: owners,
	})
	return true, nil
}

// lead makes the assignments of all members.
func (m *Member) lead(s *membership, resp *kmsg.JoinGroupResponse, version int16) (out []kmsg.SyncGroupRequestGroupAssignment, owners map[herder.Unit]string, err error) {
	members, urls, offset := map[string][]herder.Unit{}, map[string]string{}, int64(-1)
	all := map[string]metadata{}
	for _, r := range resp.Members {
		joinMetadata, err := decodeMetadata(r.ProtocolMetadata)
		if err != nil {
			return nil, nil, fmt.Errorf("what member %s says: %w", r.MemberID, err)
		}
		members[r.MemberID], urls[r.MemberID], offset = joinMetadata.mine, joinMetadata.url, max(offset, joinMetadata.offset)
		all[r.MemberID] = joinMetadata
	}
	shares, read, ok := m.Assign(version == 0, s.last, s.generation, offset, members, lackingOf(all))
	if ok {
		offset = read
	}
	owners = map[herder.Unit]string{}
	for id, mine := range members {
		a := assignment{mismatch: !ok, leader: s.id, leaderURL: m.URL, offset: offset, pluginAware: true}
		if ok {
			share := shares[id]
			a.assigned, a.revoked, a.delay = share.Assigned, share.Revoked, share.Delay
			for _, u := range slices.Concat(mine, share.Assigned) {
				if !slices.Contains(share.Revoked, u) {
					owners[u] = urls[id]
				}
			}
		}
		g := kmsg.NewSyncGroupRequestGroupAssignment()
		g.MemberID, g.MemberAssignment = id, a.encode(version)
		out = append(out, g)
	}
	return out, owners, nil
}

func (m *Member) leave(s membership) {
	if s.id == "" {
		return
	}
	m.endLease()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Group, r.MemberID = m.Group, s.id
	member := kmsg.NewLeaveGroupRequestMember()
	member.MemberID = s.id
	r.Members = append(r.Members, member)
	r.RequestWith(ctx, m.Client)
}

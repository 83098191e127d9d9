// Package election agrees with the other instances of a registry on a leader, by the group protocol "sr" that
// Confluent's registry speaks.
package election

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/system/retry"
)

// The group protocol and its one version.
const (
	protocolType = "sr"
	protocolName = "v0"
)

// Identity identifies an instance to the other members of the group.
type Identity struct {
	Version  int    `json:"version"`
	Host     string `json:"host"`
	Port     int    `json:"port"`
	Eligible bool   `json:"master_eligibility"`
	Scheme   string `json:"scheme"`
	Leader   bool   `json:"leader"`
}

// NewIdentity makes the identity of an instance that others reach at a URL.
func NewIdentity(address string, eligible bool) (Identity, error) {
	u, err := url.Parse(address)
	if err != nil {
		return Identity{}, err
	}
	port, err := strconv.Atoi(u.Port())
	return Identity{Version: 1, Host: u.Hostname(), Port: port, Eligible: eligible, Scheme: u.Scheme}, err
}

// URL is where the instance answers.
func (i Identity) URL() string {
	u := url.URL{Scheme: i.Scheme, Host: net.JoinHostPort(i.Host, strconv.Itoa(i.Port))}
	if u.Scheme == "" {
		u.Scheme = "http"
	}
	return u.String()
}

// assignment is the result of an election, which every member receives.
type assignment struct {
	Version  int       `json:"version"`
	Error    int       `json:"error"`
	Master   string    `json:"master,omitempty"`
	Identity *Identity `json:"master_identity,omitempty"`
}

const duplicateURLs = 1

// assign chooses the leader: the current leader if it is eligible, or else the eligible member whose URL sorts first.
func assign(members map[string]Identity) assignment {
	a := assignment{Version: 1}
	urls := make(map[string]bool)
	leads := func(i *Identity) bool { return i != nil && i.Leader }
	for id, member := range members {
		if urls[member.URL()] {
			a.Error = duplicateURLs
		}
		urls[member.URL()] = true
		before := a.Identity == nil || member.Leader && !a.Identity.Leader || member.Leader == leads(a.Identity) && member.URL() < a.Identity.URL()
		if member.Eligible && before {
			a.Master, a.Identity = id, &member
		}
	}
	return a
}

// Member takes part in the elections of a group.
type Member struct {
	Client            *kgo.Client
	Group             string
	Self              Identity
	Session, Interval time.Duration // the session timeout and the heartbeat interval
	Log               *slog.Logger
	// Changed is told of each outcome: where the leader is, "" for nobody, and whether it is this member. It is called by
	// the goroutine of Run.
	Changed func(leader string, self bool)

	id         string
	generation int32
}

// Run takes part until the context ends, and leaves the group then.
func (m *Member) Run(ctx context.Context) {
	defer m.leave(context.WithoutCancel(ctx))
	for backoff := retry.Between(100*time.Millisecond, 5*time.Second); ; {
		err := m.join(ctx)
		if err == nil {
			backoff.Reset()
			err = m.stay(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		switch {
		case errors.Is(err, kerr.RebalanceInProgress), errors.Is(err, kerr.MemberIDRequired):
			continue // the leader stays the leader until the next one is known
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.IllegalGeneration):
			m.id = ""
		default:
			// Verdict: harmless.
			m.Log.Warn("the registry's leader election was interrupted; will retry", "group", m.Group, "err", err)
		}
		m.Self.Leader = false
		m.Changed("", false)
		if backoff.Wait(ctx) != nil {
			return
		}
	}
}

func (m *Member) join(ctx context.Context) error {
	metadata, err := json.Marshal(m.Self)
	if err != nil {
		return err
	}
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group, request.MemberID, request.ProtocolType = m.Group, m.id, protocolType
	request.SessionTimeoutMillis, request.RebalanceTimeoutMillis = int32(m.Session.Milliseconds()), int32(2*m.Session.Milliseconds())
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name, protocol.Metadata = protocolName, metadata
	request.Protocols = append(request.Protocols, protocol)
	joined, err := request.RequestWith(ctx, m.Client)
	if err == nil {
		m.id = joined.MemberID
		err = kerr.ErrorForCode(joined.ErrorCode)
	}
	if err != nil {
		return err
	}
	m.generation = joined.Generation

	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = m.Group, m.id, m.generation
	sync.ProtocolType, sync.Protocol = kmsg.StringPtr(protocolType), kmsg.StringPtr(protocolName)
	if joined.LeaderID == m.id {
		if sync.GroupAssignment, err = m.assignments(joined.Members); err != nil {
			return err
		}
	}
	synced, err := sync.RequestWith(ctx, m.Client)
	if err == nil {
		err = kerr.ErrorForCode(synced.ErrorCode)
	}
	if err != nil {
		return err
	}
	var a assignment
	if err := json.Unmarshal(synced.MemberAssignment, &a); err != nil {
		return fmt.Errorf("the assignment of the group is no JSON: %w", err)
	}
	if a.Error != 0 {
		return fmt.Errorf("two instances say that they are reached at the same URL, such as %s: set host.name of each to its own", m.Self.URL())
	}
	leader := ""
	if a.Identity != nil {
		leader = a.Identity.URL()
	}
	m.Self.Leader = a.Master == m.id
	m.Changed(leader, m.Self.Leader)
	return nil
}

func (m *Member) assignments(joined []kmsg.JoinGroupResponseMember) ([]kmsg.SyncGroupRequestGroupAssignment, error) {
	members := make(map[string]Identity, len(joined))
	for _, member := range joined {
		var i Identity
		if err := json.Unmarshal(member.ProtocolMetadata, &i); err != nil {
			return nil, fmt.Errorf("the member %s of the group is no registry: %w", member.MemberID, err)
		}
		members[member.MemberID] = i
	}
	encoded, err := json.Marshal(assign(members))
	if err != nil {
		return nil, err
	}
	var all []kmsg.SyncGroupRequestGroupAssignment
	for id := range members {
		one := kmsg.NewSyncGroupRequestGroupAssignment()
		one.MemberID, one.MemberAssignment = id, encoded
		all = append(all, one)
	}
	return all, nil
}

// stay sends heartbeats until the group changes.
func (m *Member) stay(ctx context.Context) error {
	request := kmsg.NewPtrHeartbeatRequest()
	request.Group, request.MemberID, request.Generation = m.Group, m.id, m.generation
	tick := time.NewTicker(m.Interval)
	defer tick.Stop()
	heard := time.Now()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		one, cancel := context.WithTimeout(ctx, m.Session)
		response, err := request.RequestWith(one, m.Client)
		cancel()
		if err == nil {
			if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
				return err
			}
			heard = time.Now()
		} else if time.Since(heard) > m.Session {
			return err
		}
	}
}

// leave lets the others choose a new leader at once.
func (m *Member) leave(ctx context.Context) {
	if m.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.MemberID = m.Group, m.id
	member := kmsg.NewLeaveGroupRequestMember()
	member.MemberID = m.id
	request.Members = append(request.Members, member)
	if _, err := request.RequestWith(ctx, m.Client); err != nil {
		m.Log.Info("the registry could not leave its election group", "group", m.Group, "err", err)
	}
}

package sharepartition

import (
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Share session epochs with a special meaning (KIP-932).
const (
	InitialEpoch = 0  // the ShareFetch opens a session
	FinalEpoch   = -1 // the request closes the session
)

// Session is a share session: it remembers the partitions of a member, whose requests list only changes. It is closed with its connection.
type Session struct {
	m             *Manager
	group, member string
	connection    any

	// Guarded by the manager's mu.
	epoch int32 // of the next request
	// partitions are in the order in which they are read. A partition that returned records moves to the end, so that all get their turn
	// when a member acquires fewer records than there are.
	partitions []kafka.TopicIDPartition
	known      map[kafka.TopicIDPartition]struct{}
	// added are the partitions that no response has listed yet.
	added []kafka.TopicIDPartition
}

type sessionKey struct{ group, member string }

func nextEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}

// SessionRequest is the session part of a ShareFetch.
type SessionRequest struct {
	Group, Member string
	Epoch         int32
	// Connection identifies the client's connection.
	Connection  any
	Add, Forget []kafka.TopicIDPartition
	// Acknowledges says that the request contains acknowledgements.
	Acknowledges bool
}

// Open finds the session of a ShareFetch, or creates one, and returns the partitions to read, in order. The request that closes the session
// reads none.
func (m *Manager) Open(r *SessionRequest) (*Session, []kafka.TopicIDPartition, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := sessionKey{r.Group, r.Member}
	s := m.sessions[id]
	switch {
	case m.closed:
		return nil, nil, kafka.NotLeaderOrFollower
	case r.Epoch == InitialEpoch && r.Acknowledges:
		return nil, nil, kafka.InvalidRequest.Errorf("the first request of a share session must not contain acknowledgements")
	case r.Epoch == InitialEpoch:
		if s != nil { // the member keeps the records that it has acquired
			m.removeSession(s)
		}
		if len(m.sessions) >= m.o.Config.Sessions {
			return nil, nil, kafka.ShareSessionLimitReached
		}
		s = &Session{m: m, group: r.Group, member: r.Member, connection: r.Connection, epoch: InitialEpoch, known: map[kafka.TopicIDPartition]struct{}{}}
		m.sessions[id] = s
		m.group(r.Group).sessions++
	case s == nil:
		return nil, nil, kafka.ShareSessionNotFound
	case r.Epoch == FinalEpoch:
		return s, nil, nil
	case r.Epoch != s.epoch:
		return nil, nil, kafka.InvalidShareSessionEpoch
	}
	for _, p := range r.Add {
		if _, known := s.known[p]; !known {
			s.known[p] = struct{}{}
			s.partitions, s.added = append(s.partitions, p), append(s.added, p)
		}
	}
	if len(r.Forget) > 0 {
		for _, p := range r.Forget {
			delete(s.known, p)
		}
		forgotten := func(p kafka.TopicIDPartition) bool { return !s.has(p) }
		s.partitions, s.added = slices.DeleteFunc(s.partitions, forgotten), slices.DeleteFunc(s.added, forgotten)
	}
	s.epoch = nextEpoch(s.epoch)
	return s, slices.Clone(s.partitions), nil
}

func (s *Session) has(p kafka.TopicIDPartition) bool {
	_, known := s.known[p]
	return known
}

// Continue finds the session of a ShareAcknowledge.
func (m *Manager) Continue(group, member string, epoch int32) (*Session, error) {
	if epoch == InitialEpoch {
		return nil, kafka.InvalidShareSessionEpoch
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.sessions[sessionKey{group, member}]
	switch {
	case s == nil:
		return nil, kafka.ShareSessionNotFound
	case epoch == FinalEpoch:
		return s, nil
	case epoch != s.epoch:
		return nil, kafka.InvalidShareSessionEpoch
	}
	s.epoch = nextEpoch(s.epoch)
	return s, nil
}

// Respond is called before a ShareFetch is answered, with its epoch and the partitions that return records. It returns false when the client
// will not accept the response: it has sent another request, or the session is closed.
func (s *Session) Respond(epoch int32, partitions []kafka.TopicIDPartition) bool {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if s.m.sessions[sessionKey{s.group, s.member}] != s || s.epoch != nextEpoch(epoch) {
		return false
	}
	if len(partitions) > 0 && len(partitions) < len(s.partitions) {
		moved := slices.DeleteFunc(partitions, func(p kafka.TopicIDPartition) bool { return !s.has(p) })
		s.partitions = append(slices.DeleteFunc(s.partitions, func(p kafka.TopicIDPartition) bool { return slices.Contains(moved, p) }), moved...)
	}
	return true
}

// TakeAdded returns the partitions that were added since the last call. As in Kafka, the response lists them even if they have no records.
func (s *Session) TakeAdded() []kafka.TopicIDPartition {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	added := s.added
	s.added = nil
	return added
}

// Close closes the session and releases the records that the member has acquired, unless the member has opened another session.
func (s *Session) Close() {
	m := s.m
	m.mu.Lock()
	if m.sessions[sessionKey{s.group, s.member}] != s {
		m.mu.Unlock()
		return
	}
	partitions := m.groups[s.group].all()
	m.removeSession(s)
	m.mu.Unlock()
	for _, p := range partitions {
		p.release(s.member, func(error) {}) // if that fails, the locks expire
		m.removeIdle(p)
	}
}

// Disconnected closes the sessions of a connection.
func (m *Manager) Disconnected(connection any) {
	var sessions []*Session
	m.mu.Lock()
	for _, s := range m.sessions {
		if s.connection == connection {
			sessions = append(sessions, s)
		}
	}
	m.mu.Unlock()
	for _, s := range sessions {
		s.Close()
	}
}

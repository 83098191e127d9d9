package replication

import "time"

// A broker that receives no metadata keeps naming itself as the leader, so its clients never find the new leaders. The
// broker has to make them connect elsewhere. The expiry of its lease (the time for which the controller has confirmed its
// leaderships) is not reason enough: when the controller quorum is unavailable, all brokers lose their leases and can
// still serve. So the broker polls the other brokers.

// FencingState says whether a broker serves clients.
type FencingState int32

const (
	// Serving is the normal state.
	Serving FencingState = iota
	// Replaced means that other brokers report this one as fenced. It refuses clients, and omits itself from its Metadata responses.
	Replaced
	// Isolated means that no other broker responds. This broker may be partitioned from the others, or be the last one that runs. So
	// it makes its clients search for another broker only once: it disconnects them, and refuses Metadata requests for a short time.
	Isolated
)

const (
	// replacedAfter is how long the other brokers must keep reporting that a broker was replaced, before that broker refuses clients.
	// The delay gives a broker that was fenced for a moment the time to return.
	replacedAfter = time.Second
	// isolatedFor is how long a broker stays Isolated. isolatedEvery is the minimum interval between two such periods.
	isolatedFor   = 10 * time.Second
	isolatedEvery = time.Minute
)

// PeerPoll is what a broker that has lost contact with the controller has learned by querying the other brokers once.
type PeerPoll struct {
	Begun, Ended time.Duration
	// Fenced and Unfenced count the brokers whose metadata shows this broker as fenced, and as unfenced. Silent counts the brokers
	// that did not respond, except where the host refused the connection, which means that the process is not running.
	Fenced, Unfenced, Silent int
	// Superseded and Confirmed count partitions that this broker leads according to its own metadata. A partition is superseded if
	// another broker knows a later leader. Otherwise it is confirmed if another broker names this one as the leader.
	Superseded, Confirmed int
	// LeadsUnreplicatedPartition says that the broker leads a partition that has no other replica.
	LeadsUnreplicatedPartition bool
}

// replaced reports whether the poll shows that other brokers have taken over. Leader epochs have priority over the reports of
// fencing, because only they show whose metadata is newer.
func (p PeerPoll) replaced() bool {
	return p.Fenced > 0 && p.Confirmed == 0 && (p.Superseded > 0 || p.Unfenced == 0)
}

// pollStreak is a sequence of consecutive polls with the same result.
type pollStreak struct {
	polls int
	begun time.Duration
}

func (s *pollStreak) extend(p PeerPoll) (lasted time.Duration) {
	if s.polls == 0 {
		s.begun = p.Begun
	}
	s.polls++
	return p.Ended - s.begun
}

// FencingDetector derives the FencingState of a broker from its polls of the other brokers. It is a pure state machine.
type FencingDetector struct {
	// SessionTimeout is broker.session.timeout.ms.
	SessionTimeout time.Duration

	state            FencingState
	replaced, silent pollStreak
	isolatedAt       time.Duration // when the broker last became Isolated; 0 for never
}

// ResetToServing records that the broker has a lease from the controller, which returns it to Serving.
func (j *FencingDetector) ResetToServing() {
	*j = FencingDetector{SessionTimeout: j.SessionTimeout, isolatedAt: j.isolatedAt}
}

// Polled takes the result of a poll, and returns the new state.
func (j *FencingDetector) Polled(p PeerPoll) FencingState {
	switch {
	case p.replaced():
		j.silent = pollStreak{}
		if j.replaced.extend(p) >= replacedAfter {
			j.state = Replaced
		}
	case p.Fenced+p.Unfenced > 0 || p.Silent == 0:
		j.ResetToServing()
	default:
		// One poll without responses is not enough, because a pause of this process also makes a poll time out.
		if lasted := j.silent.extend(p); lasted >= j.SessionTimeout && j.silent.polls > 1 {
			j.replaced = pollStreak{}
			j.state = j.stateWithoutResponses(p)
		}
	}
	return j.state
}

func (j *FencingDetector) stateWithoutResponses(p PeerPoll) FencingState {
	switch since := p.Ended - j.isolatedAt; {
	case p.LeadsUnreplicatedPartition:
		return Serving
	case j.isolatedAt == 0, j.isolatedAt <= j.silent.begun && since >= isolatedEvery:
		j.isolatedAt = p.Ended
		return Isolated
	case j.state == Isolated && since < isolatedFor:
		return Isolated
	}
	return Serving
}

package replication

import "time"

// A broker that gets no metadata keeps naming itself as the leader, so its clients never find its successors. It has to send them away.
// The loss of its lease is no reason for that, because all brokers lose theirs with the quorum and can still serve. So it asks the others.

// FencingState says whether a broker serves applications.
type FencingState int32

const (
	// Serving is the normal standing.
	Serving FencingState = iota
	// Replaced is a broker that others report as fenced. It refuses applications, and leaves itself out of its metadata.
	Replaced
	// Isolated is a broker that no other answers. It may be cut off or the last survivor, so it only has its clients look for another
	// broker once: it disconnects them, and refuses requests for metadata for a short time.
	Isolated
)

const (
	// replacedAfter gives a broker that was fenced for a moment the time to return.
	replacedAfter = time.Second
	// isolatedFor is how long a broker is Isolated, and isolatedEvery how often at most.
	isolatedFor   = 10 * time.Second
	isolatedEvery = time.Minute
)

// PeerPoll is what a broker without a lease has found out in one round of questions.
type PeerPoll struct {
	Begun, Ended time.Duration
	// Fenced and Unfenced count the brokers by what their metadata says of this one. Silent counts those that did not answer, except
	// where the host refused the connection, which means that the process has ended.
	Fenced, Unfenced, Silent int
	// Superseded counts the leaderships for which a replica names a later leader, and Confirmed the others that a replica confirms.
	Superseded, Confirmed int
	// LeadsAlone says that the broker leads a partition that has no other replica.
	LeadsAlone bool
}

// replaced weighs leader epochs above the reports of fencing, since only they show whose metadata is newer.
func (p PeerPoll) replaced() bool {
	return p.Fenced > 0 && p.Confirmed == 0 && (p.Superseded > 0 || p.Unfenced == 0)
}

// pollStreak is an unbroken run of polls with one result.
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

// FencingDetector decides the FencingState of a broker. It is a pure state machine.
type FencingDetector struct {
	// SessionTimeout is broker.session.timeout.ms.
	SessionTimeout time.Duration

	state            FencingState
	replaced, silent pollStreak
	isolatedAt       time.Duration // 0 for never
}

// Leased says that the broker has a lease.
func (j *FencingDetector) Leased() {
	*j = FencingDetector{SessionTimeout: j.SessionTimeout, isolatedAt: j.isolatedAt}
}

// Polled returns the standing after a poll.
func (j *FencingDetector) Polled(p PeerPoll) FencingState {
	switch {
	case p.replaced():
		j.silent = pollStreak{}
		if j.replaced.extend(p) >= replacedAfter {
			j.state = Replaced
		}
	case p.Fenced+p.Unfenced > 0 || p.Silent == 0:
		j.Leased()
	default:
		// One poll is not enough, because a pause of this process times it out too.
		if lasted := j.silent.extend(p); lasted >= j.SessionTimeout && j.silent.polls > 1 {
			j.replaced = pollStreak{}
			j.state = j.stateWithoutResponses(p)
		}
	}
	return j.state
}

func (j *FencingDetector) stateWithoutResponses(p PeerPoll) FencingState {
	switch since := p.Ended - j.isolatedAt; {
	case p.LeadsAlone:
		return Serving
	case j.isolatedAt == 0, j.isolatedAt <= j.silent.begun && since >= isolatedEvery:
		j.isolatedAt = p.Ended
		return Isolated
	case j.state == Isolated && since < isolatedFor:
		return Isolated
	}
	return Serving
}

package replication

import "slices"

// A replica on a full disk would block every acks=all write until it has lagged for replica.lag.time.max.ms. So it leaves the ISR at
// once, and a leader first hands the partition over to a follower. Both happen only if at least min.insync.replicas other members of
// the ISR can write. Otherwise writes would fail anyway, and the partition would lose a replica that can be elected to serve reads.

// SetDiskFull says whether the leader's own disk is full.
func (l *LeaderState) SetDiskFull(full bool) { l.diskFull = full }

// writableMembers counts the members of the ISR, including the leader, that are known to be able to write. The second result counts
// the members whose state is unknown, because they have not fetched in this leader epoch yet.
func (l *LeaderState) writableMembers() (known, unknown int) {
	if !l.diskFull {
		known++
	}
	for i := range l.followers {
		switch p := &l.followers[i]; {
		case !slices.Contains(l.isr, p.node), p.position.DiskFull:
		case p.position.Appended < 0:
			unknown++
		default:
			known++
		}
	}
	return known, unknown
}

// leavesISRForFullDisk reports whether a member leaves the ISR because its disk is full.
func (l *LeaderState) leavesISRForFullDisk(p *followerState) bool {
	if !p.position.DiskFull {
		return false
	}
	known, _ := l.writableMembers()
	return known >= l.minISR
}

// staysOutOfISRForFullDisk reports whether a replica must not join the ISR because its disk is full, so that it might have to leave
// again at once.
func (l *LeaderState) staysOutOfISRForFullDisk(p *followerState) bool {
	if !p.position.DiskFull {
		return false
	}
	known, unknown := l.writableMembers()
	return known+unknown >= l.minISR
}

// SuccessorIfDiskFull returns the follower that takes over because the leader's disk is full, and false if the leader stays. As in an
// election after a failure, it picks the first suitable replica in the assignment, which distributes the partitions over the brokers.
func (l *LeaderState) SuccessorIfDiskFull() (node int32, ok bool) {
	if !l.diskFull {
		return 0, false
	}
	known, _ := l.writableMembers()
	i := slices.IndexFunc(l.followers, func(p followerState) bool {
		return slices.Contains(l.isr, p.node) && !p.position.DiskFull && p.position.Appended >= 0
	})
	if i < 0 || known < l.minISR {
		return 0, false
	}
	return l.followers[i].node, true
}

package reconcile

// Two clusters can each have a group of one name. That is one application if it fails over between them, and two if each needs all records, as
// when each region has its own search index. The name does not say which, so this file decides by the descent of the offsets.

// Lineage names the first commit from which an offset descends. A client's first commit without a mirrored offset begins a lineage. A mirrored
// offset has the lineage of its original, and clients that continue from it keep that. Members that advance in two clusters at once split it.
type Lineage struct {
	Cluster string `json:"cluster,omitempty"` // where it began
	N       int64  `json:"n,omitempty"`       // how many lineages had begun there before
	Split   bool   `json:"split,omitempty"`   // it began while the group ran in another cluster too
	// Unrecorded says that the offset dates from release 0.10.0 or earlier, which did not record descent. Cluster is then its home at that time.
	Unrecorded bool `json:"unrecorded,omitempty"`
}

// descent returns the lineage of a stamp, which an earlier release may have stored without one.
func (s Stamp) descent() Lineage {
	if s.Lineage == (Lineage{}) {
		return Lineage{Cluster: s.Home, Unrecorded: true}
	}
	return s.Lineage
}

// begin returns the entry with a new lineage.
func (o Offset) begin(cluster string, split bool) Offset {
	o.Lineage, o.Overlap = Lineage{Cluster: cluster, N: o.Begun, Split: split}, Overlap{}
	o.Begun++
	return o
}

// Join returns the entry with the lineage of another cluster's offset.
func (o Offset) Join(other Stamp) Offset {
	o.Lineage = other.descent()
	return o
}

// WithoutDescent returns the entry of an offset that is older than the mirror's records.
func (o Offset) WithoutDescent() Offset {
	o.Lineage = Lineage{Cluster: o.Home, Unrecorded: true}
	return o
}

// Kinship is what the offsets of a group in two clusters show about whether it is one application. Each partition gives evidence, and the
// greatest value of a topic's partitions holds for all of them. So a partition that got no offset in a forced failover does not separate an
// application from itself, and a separate application gets no offset in a partition that it has yet to read.
type Kinship int

const (
	NoEvidence  Kinship = iota // the target has no offset, or only a copy of the offered one's predecessor
	Unrecorded                 // both offsets date from a release that did not record descent
	Unrelated                  // the offsets descend from different first commits
	Descended                  // one offset descends from the other
	SplitByRuns                // the group has advanced in both clusters at once
)

// Kinship compares the entry with the stamp of another cluster's offset.
func (o Offset) Kinship(other Stamp) Kinship {
	ours, theirs := o.descent(), other.descent()
	switch {
	case o.Cluster == "" || o.At == NoOffset || o.Home == "" || o.Home == other.Home:
		return NoEvidence
	case ours == theirs:
		return Descended
	case ours.Split || theirs.Split:
		return SplitByRuns
	case ours.Unrecorded && theirs.Unrecorded:
		return Unrecorded
	}
	return Unrelated
}

// Overlap records that a group of one lineage has had members in two clusters at once. Only a later advance in both splits the lineage.
// Without that rule: 1. a cluster crashes after a commit, and its clients fail over, 2. it returns, and lists their members until the sessions
// expire, 3. the group seems to have advanced in both, so the failback does not move it.
type Overlap struct {
	With     string `json:"with"`               // the other cluster
	Advanced bool   `json:"advanced,omitempty"` // the members here have advanced since
}

// Meet compares the entries of two clusters that were just observed. It records an overlap, and splits the lineage once the members of both
// have advanced during it. members says that the group has members in both.
func Meet(a, b Offset, members bool) (Offset, Offset) {
	kinship := a.Kinship(b.Stamp)
	overlaps := members && a.Local() && b.Local() && b.At != NoOffset && (kinship == Descended || kinship == Unrecorded)
	if overlaps && a.Overlap.Advanced && b.Overlap.Advanced {
		return a.begin(a.Cluster, true), b.begin(b.Cluster, true)
	}
	return a.beside(b.Cluster, overlaps), b.beside(a.Cluster, overlaps)
}

func (o Offset) beside(other string, overlaps bool) Offset {
	if overlaps && o.Overlap.With == "" {
		o.Overlap.With = other
	} else if !overlaps && o.Overlap.With == other {
		o.Overlap = Overlap{}
	}
	return o
}

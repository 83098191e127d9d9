package watch

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
	"github.com/millrace-io/millrace/server/internal/observe"
)

const (
	// groupsEvery is the time between two checks of the groups. Each sends up to eight requests to the leaders of their partitions.
	groupsEvery = 10 * time.Second
	// A group without members counts as running for runningFor after a commit, and is watched for watchedFor.
	runningFor = 5 * time.Minute
	watchedFor = 24 * time.Hour
	// maxWatched bounds the partitions of all watched groups, each of which takes about 500 bytes.
	maxWatched = 100_000
	// minObservationGap keeps the checks that clients ask for from distorting the speed of a group.
	minObservationGap = time.Second
	// expiringFor is how long after an expired lock the locks of a share group count as expiring.
	expiringFor = 5 * time.Minute
)

// groupWatch watches the groups that this node coordinates, and the locks of the share partitions that it leads. Only its check method uses it.
type groupWatch struct {
	n           *observe.Parts
	assessments *assessmentCache
	paces       map[string]*grouplag.Pace
	timeouts    map[string]lockTimeouts
	lags        LagMeter
	hadMembers  map[string]time.Time // when each share group last had one
}

// lockTimeouts is how many locks of a share group have expired, and when that number last rose.
type lockTimeouts struct {
	count int64
	at    time.Time
}

func (w *groupWatch) check(ctx context.Context, r *finding.Round) error {
	n, now := w.n, time.Now()
	w.checkLocks(r, now)
	readers := n.Groups.Readers(ctx, now.Add(-watchedFor), w.hadMembers, maxWatched)
	w.noteMembers(readers.Groups, now)
	unknown := finding.Subject("check", "the groups") + "/" + finding.NodeSubject(n.NodeID)
	switch {
	case readers.Silent > 0:
		r.See(finding.CheckUnknown, unknown, fmt.Sprintf("node %d cannot check some of its groups: their coordinators do not answer", n.NodeID))
	case readers.Omitted > 0:
		r.See(finding.CheckUnknown, unknown, fmt.Sprintf("node %d checks its groups in up to %s, and leaves out %s",
			n.NodeID, amount.Of(maxWatched, "partition"), amount.Of(int64(readers.Omitted), "group")))
	}
	lags := w.lags.Measure(ctx, n, readers.Groups, now)
	before := w.paces
	w.paces = make(map[string]*grouplag.Pace, len(readers.Groups))
	for i, g := range readers.Groups {
		p := before[g.Name]
		if p == nil {
			p = new(grouplag.Pace)
		}
		w.paces[g.Name] = p
		if now.Sub(p.Observed()) >= minObservationGap {
			p.Observe(&g.Group, lags[i], now)
		}
	}
	w.lags.addTimestamps(ctx, n, w.paces)
	totals := w.lags.totals(ctx, n, readers.Groups, now)
	progress := make(map[string]observe.Progress, len(readers.Groups))
	for i, g := range readers.Groups {
		p := w.paces[g.Name]
		assessment := assessGroup(r, g, p, lags[i], totals[i])
		progress[g.Name] = observe.Progress{
			Assessment: assessment, Overdue: p.Overdue(), Members: len(g.Members), Topics: topicsOf(lags[i]), Drained: w.lags.drained(lags[i]),
			WithoutCommit: totals[i].WithoutCommit,
		}
	}
	w.assessments.publish(progress, now)
	return nil
}

// noteMembers keeps a share group watched for a while after its last worker has gone.
func (w *groupWatch) noteMembers(groups []*group.Reader, now time.Time) {
	if w.hadMembers == nil {
		w.hadMembers = map[string]time.Time{}
	}
	maps.DeleteFunc(w.hadMembers, func(_ string, at time.Time) bool { return now.Sub(at) > watchedFor })
	for _, g := range groups {
		if g.Share && len(g.Members) > 0 {
			w.hadMembers[g.Name] = now
		}
	}
}

// topicsOf returns the topics of sorted lags.
func topicsOf(lags []grouplag.Lag) (topics []string) {
	for i, l := range lags {
		if i == 0 || lags[i-1].Topic != l.Topic {
			topics = append(topics, l.Topic)
		}
	}
	return topics
}

// assessGroup returns the assessment of a group, and reports the findings that follow from it.
func assessGroup(r *finding.Round, g *group.Reader, p *grouplag.Pace, lags []grouplag.Lag, total grouplag.Total) *grouplag.Finding {
	f := p.Evaluate(&g.Group, lags).WithLag(total)
	if f == nil {
		return nil
	}
	subject := finding.Subject("group", g.Name)
	if f.Condition == grouplag.Stuck && !g.OfSink() { // a paused sink keeps its partitions, and only its worker knows of the pause
		r.See(finding.GroupStuck, subject, fmt.Sprintf("the group %s is stuck. %s", g.Name, f.Reason))
	}
	if loss := p.Loss(&g.Group, lags); loss != nil {
		r.See(finding.GroupLosingRecords, subject, fmt.Sprintf("the group %s loses records. %s", g.Name, loss.Reason))
	}
	if p.Overdue() {
		r.See(finding.GroupBehind, subject, fmt.Sprintf("records have waited %s for the group %s. %s", minutes(p.OverdueWait()), g.Name, f.Reason))
	}
	return f
}

func (w *groupWatch) checkLocks(r *finding.Round, now time.Time) {
	counts := map[string]int64{}
	for _, p := range w.n.Shares.Stats().Partitions {
		counts[p.Group] += p.TimedOut
	}
	before := w.timeouts
	w.timeouts = make(map[string]lockTimeouts, len(counts))
	for name, count := range counts {
		t := lockTimeouts{count, before[name].at}
		if count > before[name].count {
			t.at = now
		}
		w.timeouts[name] = t
		if now.Sub(t.at) < expiringFor {
			r.See(finding.GroupLocksExpire, finding.Subject("group", name),
				fmt.Sprintf("locks of the share group %s keep expiring on node %d, of %s so far", name, w.n.NodeID, amount.Of(count, "record")))
		}
	}
}

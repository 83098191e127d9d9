package grouplag

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// The conditions of a group, the worst first.
const (
	Stuck         = "stuck"
	Rebalancing   = "rebalancing"
	LosingRecords = "losing records"
	OutOfRange    = "out of range" // a committed offset is beyond the end of the log
	FallingBehind = "falling behind"
	NotRead       = "not read" // records wait in partitions that no member has, or were deleted there
	Reading       = "reading"
	UpToDate      = "up to date"
)

// Finding is the condition of a group, with its reason in sentences.
type Finding struct {
	Condition string `json:"condition"`
	Reason    string `json:"reason"`
}

const readAll = "It has read all records."

// Healthy reports whether the group needs no attention.
func (f *Finding) Healthy() bool { return f.Condition == Reading || f.Condition == UpToDate }

// tally sums up the lags of a group.
type tally struct {
	known, lag, deleted, unowned int64
	retries                      int64 // records that wait for a retry
	// These count the stuck partitions, their records, and the stuck partitions without any commit.
	stuck, stuckRecords, never int64
	stuckFor                   time.Duration
	stuckAt                    Lag    // the partition that has waited longest
	blocked                    *Lag   // the first partition in which only an open transaction is left to read
	delayed                    string // a retry topic in which records wait, and are not overdue
	stuckClients               []string
	overtaken                  bool // retention has deleted unread offsets, and more than a single transaction marker
}

func (p *Pace) tally(g *Group, lags []Lag) (t tally) {
	for i, l := range lags {
		if l.Behind == nil {
			continue
		}
		t.known, t.lag, t.retries = t.known+1, t.lag+*l.Behind, t.retries+l.Waiting
		if l.Retained != nil {
			t.deleted += *l.Behind - *l.Retained
			t.overtaken = t.overtaken || *l.Behind > max(1, *l.Retained)
		}
		if !waits(l) {
			if l.Open != nil && t.blocked == nil {
				t.blocked = &lags[i]
			}
			continue
		}
		if len(l.Members) == 0 {
			t.unowned += *l.Retained
			continue
		}
		seen := p.partitions[l.TopicPartition]
		delay := retryDelay(l.Topic)
		if delay > 0 && seen != nil && len(seen.marks) > 0 && p.at.Sub(seen.marks[0].at) < delay+maxWait {
			t.delayed = l.Topic
		}
		if seen == nil || seen.waiting.IsZero() || seen.position != positionOf(l) || p.at.Sub(seen.waiting) < p.stallTimeout(g)+delay {
			continue
		}
		if p.at.Sub(p.members[l.Members[0].ID].busy) < p.stallTimeout(g)+minStallTimeout { // slow, not stuck
			continue
		}
		t.stuck, t.stuckRecords = t.stuck+1, t.stuckRecords+*l.Retained
		if l.At == nil {
			t.never++
		}
		if waited := p.at.Sub(seen.waiting); waited > t.stuckFor {
			t.stuckFor, t.stuckAt = waited, l
		}
		for _, m := range l.Members {
			t.stuckClients = append(t.stuckClients, m.Client+" at "+strings.TrimPrefix(m.Host, "/"))
		}
	}
	slices.Sort(t.stuckClients)
	t.stuckClients = slices.Compact(t.stuckClients)
	return t
}

// Evaluate returns the condition of a group, or nil where its lag is unknown. The lags may be newer than the last observation.
// The reason does not state the lag, which Finding.WithLag adds.
func (p *Pace) Evaluate(g *Group, lags []Lag) *Finding {
	t := p.tally(g, lags)
	speed, _ := p.Speed()
	growth := p.growth()
	running := len(g.Members) > 0 || p.checkpoints.running(p.at)
	found := func(condition, format string, args ...any) *Finding {
		return &Finding{condition, fmt.Sprintf(format, args...)}
	}
	beyond := slices.IndexFunc(lags, func(l Lag) bool { return l.OutOfRange })
	switch {
	case rebalances(g) && !p.unstable.IsZero() && p.at.Sub(p.unstable) >= minStallTimeout:
		return found(Rebalancing, "The rebalance has lasted %s. It waits for a member that is busy or has died, until that member polls or times out.",
			lasted(p.at.Sub(p.unstable)))
	case t.known == 0:
		return nil
	case t.stuck > 0:
		return &Finding{Stuck, t.whyStuck()}
	case t.loses(g, speed):
		return t.loss()
	case beyond >= 0:
		l := lags[beyond]
		return found(OutOfRange, "Its offset %d in partition %d of %s is beyond the end of the log, so its consumers can skip records. "+
			"Reset its offsets.", *l.At, l.Partition, l.Topic)
	case t.overtaken:
		return found(NotRead, "It has no members. The log has deleted %s before the group read them.", amount.Of(t.deleted, "record"))
	case t.unowned > 0 && !running:
		return found(NotRead, "It has no members.")
	case t.unowned > 0 && len(g.Members) > 0 && !rebalances(g):
		return found(NotRead, "Records wait in partitions that no member has.")
	case growth >= 1 && speed > 0 && t.delayed == "":
		return found(FallingBehind, "It reads %s a second, and %s arrive.", perSecond(speed), perSecond(speed+growth))
	case growth <= -1 && t.lag > 0:
		return found(Reading, "It catches up, and reaches the end in about %s.", lasted(time.Duration(float64(t.lag)/-growth)*time.Second))
	case speed > 0 && p.Delay() >= p.stallTimeout(g)+minTrendWindow && float64(t.lag)/speed > time.Hour.Seconds() && t.delayed == "":
		return found(FallingBehind, "It commits about %s an hour.", amount.Of(int64(speed*time.Hour.Seconds()), "record"))
	case t.retries > 0:
		return found(Reading, "It will retry %s.", amount.Of(t.retries, "failed record"))
	case p.Overdue() && slices.ContainsFunc(lags, waits):
		return found(FallingBehind, "The oldest unread record has waited for %s.", lasted(p.OverdueWait()))
	case t.delayed != "":
		return found(Reading, "Judging by its name, %s is a retry topic, whose records wait on purpose.", t.delayed)
	case t.unowned > 0 && len(g.Members) == 0:
		return found(Reading, "It has no members, but committed %s ago, as a job with checkpoints does.",
			lasted(max(0, p.at.Sub(p.checkpoints.last))))
	case slices.ContainsFunc(lags, waits):
		return found(Reading, "Records wait for its next commit.")
	case slices.ContainsFunc(lags, func(l Lag) bool { return l.Behind == nil && l.End == nil }): // its leader does not answer
		return nil
	case t.blocked != nil:
		return found(UpToDate, "It has read all committed records. A transaction is open at offset %d in partition %d of %s.",
			*t.blocked.Open, t.blocked.Partition, t.blocked.Topic)
	case t.lag > 0:
		return found(UpToDate, "It is at most one offset behind in each partition: a last record, or the marker of a transaction.")
	case !slices.ContainsFunc(lags, func(l Lag) bool { return l.At != nil }):
		return found(UpToDate, "It has never committed, and no new record has arrived.")
	}
	return found(UpToDate, readAll)
}

// Loss returns the finding LosingRecords if that holds, also for a group that is stuck; else nil.
func (p *Pace) Loss(g *Group, lags []Lag) *Finding {
	t := p.tally(g, lags)
	if speed, _ := p.Speed(); t.loses(g, speed) {
		return t.loss()
	}
	return nil
}

func (t tally) loses(g *Group, speed float64) bool {
	return t.deleted > 0 && len(g.Members) > 0 || t.overtaken && speed > 0
}

func (t tally) loss() *Finding {
	return &Finding{LosingRecords, fmt.Sprintf("The log has deleted %s before the group read them.", amount.Of(t.deleted, "record"))}
}

func (t tally) whyStuck() string {
	who, has := "The client "+t.stuckClients[0], "has"
	if n := len(t.stuckClients); n > 1 {
		who, has = fmt.Sprintf("%s and %d more", who, n-1), "have"
	}
	where := fmt.Sprintf("%d of %d partitions", t.stuck, t.known)
	if t.stuck == 1 {
		where = fmt.Sprintf("partition %d of %s", t.stuckAt.Partition, t.stuckAt.Topic)
	}
	backlog := amount.Of(t.stuckRecords, "record") + " wait"
	switch {
	case t.never > 0: // without a commit, it is unknown where the consumer began
		backlog = "records wait"
	case t.stuckRecords == 1:
		backlog += "s"
	}
	text := fmt.Sprintf("%s %s committed nothing for %s in %s, where %s.", who, has, lasted(t.stuckFor), where, backlog)
	switch {
	case t.stuckAt.Waiting > 0:
		text += fmt.Sprintf(" It will retry %s; these count against share.partition.max.record.locks.", amount.Of(t.stuckAt.Waiting, "failed record"))
	case t.never == t.stuck:
		text += " The group has never committed there."
	case t.stuck == 1:
		text += fmt.Sprintf(" The next record has offset %d.", *t.stuckAt.At)
	}
	return text
}

func perSecond(speed float64) string {
	if speed < 10 {
		return strconv.FormatFloat(speed, 'f', 1, 64)
	}
	return amount.Grouped(int64(math.Round(speed)))
}

// lasted writes a duration in one unit.
func lasted(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return amount.Of(int64(d/time.Second), "second")
	case d < 2*time.Hour:
		return amount.Of(int64(d/time.Minute), "minute")
	}
	return amount.Of(int64(d/time.Hour), "hour")
}

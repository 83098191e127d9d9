package groups

import (
	"time"

	"github.com/millrace-io/millrace/internal/rules/grouplag"
)

// The conditions of a group, the worst first.
const (
	Stuck         = grouplag.Stuck
	Rebalancing   = grouplag.Rebalancing
	LosingRecords = grouplag.LosingRecords
	OutOfRange    = grouplag.OutOfRange
	FallingBehind = grouplag.FallingBehind
	NotRead       = grouplag.NotRead
	Reading       = grouplag.Reading
	UpToDate      = grouplag.UpToDate
)

// Finding is the condition of a group, with its reason in sentences.
type Finding = grouplag.Finding

// Pace is grouplag.Pace for the groups that a client has described. The zero value has observed nothing.
type Pace struct{ grouplag.Pace }

// Observe takes the Backlog of a group. It returns how many records the group has committed since the last observation.
func (p *Pace) Observe(g *Group, lags []Lag, now time.Time) (read int64) {
	return p.Pace.Observe(g.paced(), pacedLags(lags), now)
}

// Assess returns the condition of a group, or nil where its lag is unknown. That is the coordinator's assessment if the group is Assessed.
// The Backlog may be newer than the last observation.
func (p *Pace) Assess(g *Group, lags []Lag) *Finding {
	if g.Assessed(lags) {
		return g.Assessment.WithLag(g.Total(lags))
	}
	if g.Err != nil {
		lags = nil
	}
	return p.Pace.Evaluate(g.paced(), pacedLags(lags)).WithLag(g.Total(lags))
}

func (g *Group) paced() *grouplag.Group {
	p := &grouplag.Group{Name: g.Name, State: g.State, Streams: g.Type == Streams || g.Assignor == grouplag.StreamsAssignor}
	p.Standalone = g.Protocol == ""
	for i := range g.Members {
		p.Members = append(p.Members, g.Members[i].paced())
	}
	return p
}

func (m *Member) paced() grouplag.Member {
	return grouplag.Member{ID: m.ID, Client: m.Client, Host: m.Host}
}

// paced converts a Lag to the type of package grouplag, without the members.
func (l *Lag) paced() grouplag.Lag {
	return grouplag.Lag{
		TopicPartition: l.TopicPartition, At: l.At, Unfinished: l.Unfinished, Waiting: l.Waiting,
		Start: l.Start, End: l.End, Behind: l.Behind, Retained: l.Retained, Exact: l.Exact, OutOfRange: l.OutOfRange,
	}
}

func pacedLags(lags []Lag) []grouplag.Lag {
	all := make([]grouplag.Lag, len(lags))
	for i := range lags {
		all[i] = lags[i].paced()
		if l, open := &all[i], lags[i].Open; open != nil {
			unstable := *l.End - *open
			l.Open, l.End, l.Behind, l.Retained = open, open, new(max(0, *l.Behind-unstable)), new(max(0, *l.Retained-unstable))
		}
		if l := &all[i]; lags[i].Drained {
			l.End, l.Behind, l.Retained = l.At, new(int64), new(int64)
		}
		for _, m := range lags[i].Members {
			all[i].Members = append(all[i].Members, m.paced())
		}
	}
	return all
}

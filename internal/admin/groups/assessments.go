package groups

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
)

// assessmentTimeout is twice as long as a coordinator may take to check its groups again.
const assessmentTimeout = 2 * time.Second

// FetchAssessments asks the coordinators for their assessments of groups. Assessment stays nil if the coordinator is Apache Kafka or an earlier release,
// does not answer soon, does not watch the group, or hides one of its topics from the caller.
func FetchAssessments(ctx context.Context, client *kgo.Client, groups ...*Group) {
	ctx, cancel := context.WithTimeout(ctx, assessmentTimeout)
	defer cancel()
	byCoordinator := make(map[int32][]*Group)
	for _, g := range groups {
		byCoordinator[g.Coordinator.NodeID] = append(byCoordinator[g.Coordinator.NodeID], g)
	}
	var wg sync.WaitGroup
	for id, coordinated := range byCoordinator {
		wg.Go(func() {
			assessments := requestAssessments(ctx, client.Broker(int(id)))
			for _, g := range coordinated {
				g.Assessment = assessments[g.Name]
			}
		})
	}
	wg.Wait()
}

func requestAssessments(ctx context.Context, coordinator kmsg.Requestor) (assessments map[string]*Finding) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(finding.QuestionTag, finding.Question(grouplag.Question).Field())
	response, err := request.RequestWith(ctx, coordinator)
	if err != nil {
		return nil
	}
	response.UnknownTags.Each(func(tag uint32, field []byte) {
		var decoded grouplag.Assessments
		if r := (kbin.Reader{Src: field}); tag == finding.QuestionTag && json.Unmarshal(r.CompactBytes(), &decoded) == nil {
			assessments = decoded.Groups
		}
	})
	return assessments
}

// Assessed reports whether the coordinator's assessment covers the Backlog of the group. Where a group has no offset, the coordinator counts
// only records that arrive while a member has the partition. So its "up to date" says nothing about the older records of a group
// that has no members, or that has never committed.
func (g *Group) Assessed(lags []Lag) bool {
	if g.Assessment == nil {
		return false
	}
	if g.Assessment.Condition != UpToDate || len(g.Members) > 0 && slices.ContainsFunc(lags, func(l Lag) bool { return l.At != nil }) {
		return true
	}
	return !slices.ContainsFunc(lags, func(l Lag) bool { return l.At == nil && l.Behind != nil && *l.Behind > 0 })
}

package watch

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// checkSchemas reports the users who have recently sent invalid records, and the contracts whose schemas this broker lacks.
func (f *Watcher) checkSchemas(_ context.Context, r *finding.Round) error {
	node := finding.NodeSubject(f.NodeID)
	for _, s := range f.node.Parts().Schemas.Statuses() {
		if s.Problem != nil {
			r.See(finding.TopicContractUnavailable, finding.Subject("topic", s.Topic)+"/"+node,
				fmt.Sprintf("node %d cannot load the subject %s for the contract of the topic %s: %s", f.NodeID, s.Subject, s.Topic, cause(s.Problem)))
		}
		for _, u := range s.Users {
			if time.Since(u.Last) > refusalRetention {
				continue
			}
			var actions []string
			if u.Rejected > 0 {
				actions = append(actions, "rejected "+amount.Of(u.Rejected, "invalid record"))
			}
			if u.Reported > 0 {
				actions = append(actions, "stored "+amount.Of(u.Reported, "invalid record"))
			}
			r.See(finding.TopicInvalidRecords, finding.Subject("topic", s.Topic, "user", u.User)+"/"+node,
				fmt.Sprintf("node %d has %s that the user %s sent to the topic %s; most recently, %s",
					f.NodeID, strings.Join(actions, " and "), u.User, s.Topic, u.Example))
		}
	}
	return nil
}

package console

import (
	"github.com/millrace-io/millrace/internal/admin/checklist"
	"github.com/millrace-io/millrace/internal/services/console/rights"
)

// checklistView is the answer of GET /api/checklist.
type checklistView struct {
	Summary string             `json:"summary"`
	Items   []checklist.Result `json:"items"`
	// Detailed is false for a user who may not see all topics and connectors, since the details name them.
	Detailed bool `json:"detailed"`
}

func (c *Console) showChecklist(r *call) (any, error) {
	report, err := c.report.getWithin(r.ctx, c.refreshes, minFresh, healthFresh, c.examiner.Check)
	if err != nil {
		return nil, err
	}
	view := checklistView{Items: checklist.Evaluate(r.ctx, c.client, report, nil)}
	view.Summary = checklist.Summary(view.Items)
	view.Detailed = r.overseesTopics() && permitOf(r.Request).access.OnAll(rights.Connectors) >= rights.View
	if !view.Detailed {
		for i := range view.Items {
			view.Items[i].Details = nil
		}
	}
	return view, nil
}

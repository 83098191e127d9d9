package herder

// maxReplans prevents endless restarts if a plan never reads back as it was written, for example because it has invalid UTF-8.
const maxReplans = 3

// notePlan remembers the tasks that a connector's instance on this worker has asked for.
func (h *Herder) notePlan(request Request) {
	if r := h.running[Unit{request.Connector, -1}]; request.Op == Plan && r != nil && r.id == request.Run {
		r.plan = &request
	}
}

// checkPlan restarts a connector's instance if other tasks than its own were committed. A plan that a worker sends to the leader does
// not name its configuration, so the plan of an earlier one can arrive last, as when an edit is undone at once.
func (h *Herder) checkPlan(connector string) {
	instance := Unit{connector, -1}
	r, c := h.running[instance], h.Configs.Get(connector)
	if r == nil || c == nil || r.plan == nil || r.stopping || c.has(r.plan.Tasks) || c.replans == maxReplans {
		return
	}
	c.replans++
	h.redo[instance]++
}

package console

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// ownFindings returns what the console sees by watching groups, connectors and flows. Apache Kafka and its workers report none of it.
func (c *Console) ownFindings(r *call, report *health.Report) []finding.Finding {
	ctx, cancel := context.WithTimeout(r.ctx, partTimeout)
	defer cancel()
	var (
		wg              sync.WaitGroup
		flows, registry []finding.Finding
		workers         []workerReport
	)
	wg.Go(func() { flows = c.flowFindings(ctx) })
	if c.registry != nil && !report.ControllerReported {
		wg.Go(func() { registry, _ = reportedBy(ctx, c.registry.service) })
	}
	all, err := c.allGroups(ctx)
	list := groupFindings(all, err, report)
	if slices.ContainsFunc(all, runsConnectors) { // `millrace up` starts its worker with the first request, and this should not start it
		if workers, err = c.workerReports(r.ctx); err != nil {
			list = append(list, unchecked("connect", "the console cannot read the connectors: %v", err))
		}
	}
	for _, w := range workers {
		list = append(list, r.connectorFindings(w, report)...)
	}
	wg.Wait()
	return slices.Concat(list, flows, registry)
}

func runsConnectors(g *group) bool { return g.Protocol == "connect" && len(g.MemberList) > 0 }

// groupCodes has the code of each condition of a group that is a finding.
var groupCodes = map[string]finding.Code{
	groups.Stuck:         finding.GroupStuck,
	groups.LosingRecords: finding.GroupLosingRecords,
	groups.Rebalancing:   finding.GroupRebalancing,
	groups.FallingBehind: finding.GroupFallingBehind,
	groups.NotRead:       finding.GroupNotRead,
}

// groupFindings returns a finding for each unhealthy group. If the brokers also monitor the groups, their assessment counts, and these findings
// are only notes.
func groupFindings(all []*group, err error, report *health.Report) (list []finding.Finding) {
	if err != nil {
		list = append(list, unchecked("groups", "the console cannot read the groups: %v", err))
	}
	for _, g := range all {
		if g.Finding == nil || groupCodes[g.Finding.Condition] == "" {
			continue
		}
		state := "is " + g.Finding.Condition
		if g.Finding.Condition == groups.NotRead {
			state = "leaves records unread"
		}
		text := fmt.Sprintf("group %s %s. %s", g.Name, state, strings.TrimSuffix(g.Finding.Reason, "."))
		f := finding.New(groupCodes[g.Finding.Condition], finding.Subject("group", g.Name), text)
		if strings.HasPrefix(g.Name, "connect-") && f.Code == finding.GroupNotRead {
			f.Remedy = "The group is named like that of a sink connector. If `millrace connect list` shows the connector, resume or restart it. " +
				"If the connector was deleted, delete this group too."
		}
		list = append(list, f)
	}
	if report.Reporting {
		for i := range list {
			list[i].Severity = finding.Note
		}
	}
	return list
}

func unchecked(what, format string, args ...any) finding.Finding {
	return finding.New(finding.CheckUnknown, finding.Subject("check", what), fmt.Sprintf(format, args...))
}

func (c *Console) flowFindings(ctx context.Context) (list []finding.Finding) {
	flows, err := c.allFlows(ctx)
	if err != nil {
		return []finding.Finding{unchecked("flows", "the console cannot measure the flows of the mirror: %v", err)}
	}
	for _, f := range flows {
		problem := f.problem()
		if problem == nil {
			continue
		}
		code := finding.MirrorStalled
		if f.Err != nil {
			code = finding.CheckUnknown
		}
		list = append(list, finding.New(code, finding.Subject("mirror", f.name()), "mirror "+f.name()+": "+strings.TrimSuffix(*problem, ".")))
	}
	return list
}

// workerReports returns recent answers of the workers. A slow one is kept no longer than another: it says that a worker does not answer.
func (c *Console) workerReports(ctx context.Context) ([]workerReport, error) {
	return c.connect.getWithin(ctx, c.refreshes, healthFresh, healthFresh, c.fetchWorkerReports)
}

// workerReport is what a worker says about its Connect cluster.
type workerReport struct {
	connectors  expandedConnectors
	findings    []finding.Finding
	hasFindings bool // it has findings of its own, which Apache Kafka's workers do not
}

// fetchWorkerReports asks a worker of each Connect cluster. One that does not answer gives a finding.
func (c *Console) fetchWorkerReports(ctx context.Context) ([]workerReport, error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	reports := make([]workerReport, len(c.cfg.Connect))
	var wg sync.WaitGroup
	for i, named := range c.cfg.Connect {
		wg.Go(func() {
			w, report := c.workers[named.Name], &reports[i]
			connectors, err := fetchConnectors(ctx, w)
			if err != nil {
				report.findings = []finding.Finding{unchecked("connect "+named.Name, "the console cannot read the connectors of %s: %v", named.Name, err)}
				return
			}
			report.connectors = connectors
			report.findings, report.hasFindings = reportedBy(ctx, w)
		})
	}
	wg.Wait()
	return reports, nil
}

// connectorFindings returns a worker's findings, and the connectors that have failed or retry. Where all workers report to the cluster,
// they say when retries have lasted too long, and these are notes. Only a worker knows whether skipped records still need attention:
// a task's trace keeps counting them after they were replayed or dismissed.
func (r *call) connectorFindings(w workerReport, report *health.Report) []finding.Finding {
	list := slices.Clone(w.findings)
	for _, c := range r.connectors(w.connectors) {
		code, state := finding.ConnectorFailed, "has failed"
		if c.Worst == connectors.Retrying {
			code, state = finding.ConnectorStalled, "retries"
		} else if c.Worst != connectors.Failed {
			continue
		}
		text := fmt.Sprintf("connector %s %s: %s", c.Name, state, shortened(c.Cause, 300))
		f := finding.New(code, finding.Subject("connector", c.Name), strings.TrimSuffix(text, ": "))
		if w.hasFindings && report.ControllerReported && code != finding.ConnectorFailed {
			f.Severity = finding.Note
		}
		if !slices.ContainsFunc(list, func(own finding.Finding) bool { return own.Code == f.Code && own.Subject == f.Subject }) {
			list = append(list, f)
		}
	}
	return list
}

// reportedBy returns the findings of a service, and whether it has given any list. Apache Kafka's and Confluent's services have none.
func reportedBy(ctx context.Context, s *service) (list []finding.Finding, hasFindings bool) {
	var response struct {
		Findings []finding.Finding `json:"findings"`
	}
	switch err := s.call(ctx, "GET", "/findings", nil, &response); {
	case missing(err), forbidden(err):
		return nil, false
	case err != nil:
		return []finding.Finding{unchecked("services", "the console cannot read the findings of a service: %v", err)}, false
	}
	for i, f := range response.Findings {
		response.Findings[i].Remedy = f.Code.Kind().RemedyFor(f.Subject) // operators paste remedies, so they come from the catalogue
	}
	return response.Findings, true
}

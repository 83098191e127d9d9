package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

func (c *Console) findingRoutes() []route {
	return []route{
		jsonRoute("GET /api/findings", anyRight, c.listFindings),
		jsonRoute("GET /api/checklist", viewCluster, c.showChecklist),
		jsonRoute("POST /api/findings/mute", manageCluster, c.muteFinding),
		jsonRoute("POST /api/findings/unmute", manageCluster, c.unmuteFinding),
	}
}

// findingsView is the answer of GET /api/findings.
type findingsView struct {
	Findings []finding.Finding `json:"findings"`
	Mutes    []muteLine        `json:"mutes"`   // those that cover a finding of the list
	Hidden   int               `json:"hidden"`  // how many findings, more severe than a note, the user may not see
	Mutable  bool              `json:"mutable"` // the cluster supports muting findings
}

type muteLine struct {
	Code    finding.Code `json:"code"`
	Subject string       `json:"subject"`
}

// health returns a recent report of the check that `millrace doctor` runs.
func (c *Console) health(ctx context.Context) (*health.Report, error) {
	return c.report.getWithin(ctx, c.refreshes, minFresh, healthFresh, c.examiner.Check)
}

// listFindings returns the cluster's list, with what the console has seen of groups, connectors and flows.
func (c *Console) listFindings(r *call) (any, error) {
	c.requestSamples()
	report, err := c.health(r.ctx)
	if err != nil {
		return nil, err
	}
	v := findingsView{Mutes: []muteLine{}, Mutable: report.ControllerReported}
	var shown []finding.Finding
	for _, f := range report.With(c.ownFindings(r, report)...) {
		if r.maySee(f) {
			shown = append(shown, f)
		} else if f.Severity > finding.Note && f.Muted.IsZero() {
			v.Hidden += f.Count
		}
	}
	for _, m := range report.Mutes {
		if slices.ContainsFunc(shown, m.Covers) {
			v.Mutes = append(v.Mutes, muteLine{m.Code, m.Subject})
		}
	}
	v.Findings = finding.ShortenMuted(shown)
	return v, nil
}

// shownToAll are the findings that tell no more than GET /api/cluster does.
var shownToAll = []finding.Code{
	finding.NodeDown, finding.NodeUnreachable, finding.QuorumNoLeader, finding.DiskFailed, finding.DiskFull, finding.DiskNearlyFull,
}

// maySee reports whether the user has the right to see the subject of a finding. The sentences about nodes and services may name topics.
func (r *call) maySee(f finding.Finding) bool {
	for _, n := range []need{viewGroup, viewConnector, viewTopic} {
		if name, has := finding.Name(f.Subject, wildcard(n.kind)); has {
			return r.may(n, name)
		}
	}
	return slices.Contains(shownToAll, f.Code) || r.overseesTopics()
}

func (c *Console) muteFinding(r *call) (any, error) {
	var request struct {
		muteLine
		Seconds int64 `json:"seconds"`
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if request.Seconds <= 0 || request.Seconds > int64(finding.MuteLongest/time.Second) {
		return nil, errInvalid.with("A mute lasts from 1 second to 30 days.")
	}
	defer c.report.forget()
	_, err := c.examiner.Mute(r.ctx, request.Code, request.Subject, time.Duration(request.Seconds)*time.Second)
	return emptyResponse{}, muteProblem(err)
}

func (c *Console) unmuteFinding(r *call) (any, error) {
	var request muteLine
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	defer c.report.forget()
	return emptyResponse{}, muteProblem(c.examiner.Unmute(r.ctx, request.Code, request.Subject))
}

func muteProblem(err error) error {
	if errors.Is(err, health.ErrNoMutes) {
		return &problem{http.StatusNotImplemented, kerr.UnsupportedVersion.Message, "The brokers do not support muting."}
	}
	return err
}

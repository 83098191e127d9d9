package checklist

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// onNodes returns the check that every node evaluates itself.
func onNodes(check finding.Check) func(*evidence, *evaluation) {
	return func(e *evidence, v *evaluation) {
		if !e.listsNodes(v) {
			return
		}
		nodesOf := make(map[string][]int32) // by violation, since the nodes usually share their settings
		var silent []int32
		for _, n := range e.Status.Nodes {
			violations, evaluated := e.Nodes[n.ID].Checks[check]
			if !evaluated {
				silent = append(silent, n.ID)
			}
			for _, text := range violations {
				nodesOf[text] = append(nodesOf[text], n.ID)
			}
		}
		for text, ids := range nodesOf {
			v.fail("%s: %s", nodesNamed(ids), text)
		}
		if len(silent) > 0 {
			v.miss("%s: no result; this needs a running node of this Millrace release, and %s", nodesNamed(silent), permissions)
		}
	}
}

const permissions = "Describe and DescribeConfigs on the cluster"

func (e *evidence) listsNodes(v *evaluation) bool {
	if e.Status == nil || e.StatusErr != nil {
		v.miss("the nodes cannot be listed: %v", e.StatusErr)
	}
	return e.Status != nil
}

func nodesNamed(ids []int32) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
	if len(ids) == 1 {
		return "node " + list
	}
	return "nodes " + list
}

// The kinds of services that an item can concern.
var (
	workers      = []string{"connect"}
	httpServices = []string{"connect", "console", "registry", "rest-proxy"}
	allServices  []string
)

// onServices returns the check that every process of some kinds of services evaluates itself.
func onServices(kinds []string, check finding.Check) func(*evidence, *evaluation) {
	return func(e *evidence, v *evaluation) {
		names := e.readServices(v, kinds, check, func(service, text string) { v.fail("%s: %s", service, text) })
		v.scope = "checked the services that report to the cluster: " + strings.Join(names, ", ")
		if len(names) == 0 && len(v.missing) == 0 {
			v.needsReview("no such service reports to the cluster")
		}
	}
}

// readServices passes each violation of a check to a function, and returns the names of the services that report.
func (e *evidence) readServices(v *evaluation, kinds []string, check finding.Check, violated func(service, text string)) (names []string) {
	var controller finding.NodeReport
	for _, n := range e.Nodes {
		if n.Active {
			controller = n
		}
	}
	if controller.Checks == nil {
		v.miss("no result for the services; this needs an active controller newer than 0.6.0, and %s", permissions)
		return nil
	}
	concerns := func(service string) bool { return kinds == nil || slices.Contains(kinds, finding.ServiceKind(service)) }
	for _, process := range controller.ServiceChecks {
		if !concerns(process.Service) {
			continue
		}
		names = append(names, process.Service)
		violations, evaluated := process.Checks[check]
		if !evaluated {
			v.miss("%s: no result from a process that is starting, is embedded in another, or runs an earlier release", process.Service)
		}
		for _, text := range violations {
			violated(process.Service, text)
		}
	}
	for _, s := range controller.Services {
		if concerns(s.Name) && s.State != finding.Stopped && !slices.Contains(names, s.Name) {
			v.miss("%s: no result, because it is not reporting; if it was decommissioned, run `millrace cluster forget %[1]s`", s.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// failOn makes a violation of each finding whose code has a prefix, from a severity on. A mute silences an alert, and fixes nothing.
func (e *evidence) failOn(v *evaluation, prefix finding.Code, minSeverity finding.Severity) {
	for _, f := range e.Findings {
		if strings.HasPrefix(string(f.Code), string(prefix)) && f.Severity >= minSeverity {
			v.fail("%s [%s]", f.Text, f.Code)
		}
	}
}

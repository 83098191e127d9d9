package watch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/broker"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/peer"
)

const (
	// controllerTimeout is how long a node waits for a controller, whose round of checks may take a second.
	controllerTimeout = 1500 * time.Millisecond
	// findingsLane is a separate connection, so that this wait does not delay the requests that replication needs.
	findingsLane peer.Lane = 61
)

// Respond implements api.Findings.
func (f *Watcher) Respond(ctx context.Context, caller controller.Caller, question int8) []byte {
	if question == grouplag.Question {
		return f.respondWithAssessments(ctx, caller)
	}
	if !f.shows(caller, api.OpDescribe, api.ResCluster, auth.ClusterName) {
		return finding.Response{Denied: true}.Bytes()
	}
	var own finding.NodeReport
	var others []finding.NodeReport
	var wg sync.WaitGroup
	if finding.Question(question) == finding.QueryControllersToo {
		wg.Go(func() { others = f.queryControllers(ctx) })
	}
	own = f.reportWithChecks(ctx)
	wg.Wait()
	reports := append([]finding.NodeReport{own}, others...)
	if !f.shows(caller, api.OpDescribeConfigs, api.ResCluster, auth.ClusterName) { // the checks reveal settings
		for i := range reports {
			reports[i].Checks, reports[i].ServiceChecks = nil, nil
		}
	}
	return finding.Response{Nodes: reports, Mutes: f.Mutes()}.Bytes()
}

// reportWithChecks is ReportNow with the results for the production checklist, and the users that a client compares.
func (f *Watcher) reportWithChecks(ctx context.Context) finding.NodeReport {
	report := f.ReportNow(ctx)
	report.Checks = f.node.Checks()
	report.Users = usersToCompare(f.node.Parts().Loader.Image())
	if report.Active {
		report.ServiceChecks = f.roster.Checks(time.Now())
	}
	return report
}

// shows reports whether a caller has a permission, without an entry in the audit log.
func (f *Watcher) shows(caller controller.Caller, op api.ACLOperation, resource api.ACLResource, name string) bool {
	return f.node.Parts().Authorizer == nil || f.node.Parts().Authorizer.Shows(caller, op, resource, name)
}

// queryControllers returns the reports of the voters that a client cannot ask: those without a broker, and those whose broker is fenced.
// The leader is asked in any case, since it knows which of them have stopped cleanly, and its broker may accept no client.
func (f *Watcher) queryControllers(ctx context.Context) (reports []finding.NodeReport) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	image := f.node.Parts().Loader.Image()
	hidden := slices.DeleteFunc(f.voters(), func(id int32) bool {
		b := image.Broker(id)
		return id == f.NodeID || b != nil && !b.Fenced
	})
	queried := slices.Clone(hidden)
	if leader, _ := f.node.Parts().Quorum.Leader(); leader >= 0 && leader != f.NodeID && !slices.Contains(hidden, leader) {
		queried = append(queried, leader)
	}
	responses, errs := make([]finding.NodeReport, len(queried)), make([]error, len(queried))
	var wg sync.WaitGroup
	for i, id := range queried {
		wg.Go(func() { responses[i], errs[i] = f.queryController(ctx, id) })
	}
	wg.Wait()
	resting := f.watch.Resting(time.Now())
	for _, a := range responses {
		resting = append(resting, a.Resting...)
	}
	for i, id := range hidden {
		switch {
		case errs[i] == nil:
			reports = append(reports, responses[i])
		case image.Broker(id) == nil: // node.down stands for a fenced broker
			reports = append(reports, f.unreachableReport(id, errs[i], slices.Contains(resting, id)))
		}
	}
	if leader := len(hidden); leader < len(queried) && errs[leader] == nil {
		reports = append(reports, responses[leader])
	}
	return reports
}

// unreachableReport is the report of a controller that could not be asked.
func (f *Watcher) unreachableReport(id int32, err error, resting bool) finding.NodeReport {
	text := fmt.Sprintf("node %d could not ask controller %d for its findings: %v", f.NodeID, id, err)
	list := []finding.Finding{finding.New(finding.CheckUnknown, finding.NodeSubject(id), text)}
	if resting {
		list[0].Severity = finding.Note
	}
	finding.ApplyMutes(list, f.notes.Load().Mutes, time.Now())
	return finding.NodeReport{Node: id, Findings: list}
}

func (f *Watcher) queryController(ctx context.Context, id int32) (finding.NodeReport, error) {
	response, err := f.call(ctx, id, &wire.DescribeClusterRequest{Findings: int8(finding.QueryNode)})
	if err != nil {
		return finding.NodeReport{}, err
	}
	parsed, err := finding.ParseResponse(response.Findings)
	if err != nil {
		return finding.NodeReport{}, err
	}
	if len(parsed.Nodes) != 1 {
		return finding.NodeReport{}, errors.New("its answer has no report")
	}
	return parsed.Nodes[0], nil
}

func (f *Watcher) voters() (ids []int32) {
	if all := f.node.Parts().Quorum.Voters(); all != nil {
		for _, v := range all.Voters {
			ids = append(ids, v.VoterID)
		}
	}
	return ids
}

// call sends a request of this node to a controller, active or not. It travels in an Envelope, which needs only the right of a node.
func (f *Watcher) call(ctx context.Context, id int32, request *wire.DescribeClusterRequest) (*wire.DescribeClusterResponse, error) {
	const version = 0
	reply, err := f.node.Parts().Controllers.Call(ctx, id, findingsLane, broker.Envelope(controller.Caller{}, request, version))
	if err != nil {
		return nil, err
	}
	if code := reply.(*wire.EnvelopeResponse).ErrorCode; code != kafka.None {
		return nil, code
	}
	_, body, err := wire.ParseResponseHeader(reply.(*wire.EnvelopeResponse).ResponseData, wire.KeyDescribeCluster, version)
	if err != nil {
		return nil, err
	}
	response := wire.NewDescribeClusterResponse()
	return response, wire.Decode(response, version, body)
}

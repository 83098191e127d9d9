package api

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/controller"
)

// Findings answers the private tags of DescribeCluster that internal/rules/finding describes. It checks the caller's rights, which depend on
// what a submission says.
type Findings interface {
	// Respond returns the findings of the node, within seconds.
	Respond(ctx context.Context, caller controller.Caller, question int8) []byte
	// Submit has the active controller take a submission, within seconds. An error carries the code to answer with.
	Submit(ctx context.Context, caller controller.Caller, via Forwarder, submission []byte) error
}

// exchangeFindings takes the submission of a request, and then answers its question.
func (c *call) exchangeFindings(request *wire.DescribeClusterRequest, response *wire.DescribeClusterResponse) error {
	findings := c.t.o.Findings
	if findings == nil {
		return nil
	}
	if len(request.Submission) > 0 {
		if err := findings.Submit(c, c.caller(), c.t.o.Forwarder, request.Submission); err != nil {
			return err
		}
		response.Submitted = true
	}
	if request.Findings != 0 {
		response.Findings = findings.Respond(c, c.caller(), request.Findings)
	}
	return nil
}

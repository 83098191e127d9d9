package peer

import (
	"context"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// FeatureProbe is the software name with which a node asks another for the features that clients do not see.
const FeatureProbe = "millrace-feature-probe"

// probeFeatures asks the node behind a new connection for its features, and returns a function that waits for the decision of
// Options.Admit. The probe precedes the agreement on versions, because the other node keeps the last software name that it got. Both
// requests are in flight together, so the probe adds no round trip.
func (p *Pool) probeFeatures(ctx context.Context, c *conn) (admit func() (failureKind, error)) {
	if p.o.Admit == nil {
		return func() (failureKind, error) { return noResponse, nil }
	}
	request := wire.NewApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = FeatureProbe, "1"
	results := make(chan result, 1)
	if err := c.sendIn(ctx.Done(), request.Info().MaxVersion, request, nil, func(r result) { results <- r }); err != nil {
		results <- result{err: err}
	}
	return func() (failureKind, error) {
		r := <-results // responses arrive in order, and that of the agreement has arrived
		if r.err != nil {
			return noResponse, r.err
		}
		return notAdmitted, p.o.Admit(r.response.(*wire.ApiVersionsResponse).SupportedFeatures)
	}
}

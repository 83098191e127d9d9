package api

import (
	"context"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// ProbeLevel asks a controller for the highest level of metadata.MillraceFeature that it supports, which tells its release. Releases before
// metadata.TieredCopiesLevel do not say, and have 0.
func ProbeLevel(ctx context.Context, ask quorum.CallFunc, node int32) (int16, error) {
	request := wire.NewApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = featureProbe, "1"
	response, err := ask(ctx, node, request)
	if err != nil {
		return 0, err
	}
	for _, f := range response.(*wire.ApiVersionsResponse).SupportedFeatures {
		if f.Name == metadata.MillraceFeature {
			return f.MaxVersion, nil
		}
	}
	return 0, nil
}

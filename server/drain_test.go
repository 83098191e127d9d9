package server

import (
	"context"
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestARetiringVoterKeepsItsVoteUnderALeaderThatDoesNotCount(t *testing.T) {
	for _, c := range []struct {
		features []wire.ApiVersionsResponseSupportedFeatures
		want     kafka.ErrorCode
	}{
		{nil, kafka.PolicyViolation},
		{[]wire.ApiVersionsResponseSupportedFeatures{{Name: metadata.LinkFeature, MaxVersion: metadata.TieredLevel}}, kafka.None},
	} {
		removed := false
		leader := func(_ context.Context, _ int32, request wire.Message) (wire.Message, error) {
			if r, removes := request.(*wire.RemoveRaftVoterRequest); removes {
				removed = r.LeastVoters == leastVoters || c.features == nil
				return wire.NewRemoveRaftVoterResponse(), nil
			}
			return &wire.ApiVersionsResponse{SupportedFeatures: c.features}, nil
		}
		err := retireAt(t.Context(), leader, 1, wire.NewRemoveRaftVoterRequest())
		if kafka.CodeOf(err) != c.want || removed != (c.want == kafka.None) {
			t.Errorf("a leader with %v: %v, removed: %v", c.features, err, removed)
		}
	}
}

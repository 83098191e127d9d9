package server

import (
	"context"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestThreeVotersStayUnderALeaderThatDoesNotCount(t *testing.T) {
	for _, c := range []struct {
		features []wire.ApiVersionsResponseSupportedFeatures
		voter    int32
		want     kafka.ErrorCode
	}{
		{nil, 3, kafka.PolicyViolation},
		{nil, 4, kafka.None},
		{[]wire.ApiVersionsResponseSupportedFeatures{{Name: metadata.MillraceFeature, MaxVersion: metadata.TieredCopiesLevel}}, 3, kafka.None},
	} {
		removed := false
		leader := func(_ context.Context, _ int32, request wire.Message) (wire.Message, error) {
			if r, removes := request.(*wire.RemoveRaftVoterRequest); removes {
				removed = r.LeastVoters == leastVoters || c.features == nil
				return wire.NewRemoveRaftVoterResponse(), nil
			}
			return &wire.ApiVersionsResponse{SupportedFeatures: c.features}, nil
		}
		err := retireAt(t.Context(), leader, 1, []int32{1, 2, 3, 4}, &wire.RemoveRaftVoterRequest{VoterID: c.voter})
		if kafka.CodeOf(err) != c.want || removed != (c.want == kafka.None) {
			t.Errorf("voter %d, a leader with %v: %v, removed: %v", c.voter, c.features, err, removed)
		}
	}
}

package access

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// release answers ApiVersions. Apache Kafka has no millraceLevel.
type release struct{ metadataVersion, millraceLevel int16 }

func (r release) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	response := kmsg.NewPtrApiVersionsResponse()
	response.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: "metadata.version", MaxVersionLevel: r.metadataVersion}}
	if r.millraceLevel > 0 {
		response.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{{Name: "millrace.version", MaxVersion: r.millraceLevel}}
	}
	return response, nil
}

func TestADenyForANetworkIsIgnoredOnlyByAnOlderTarget(t *testing.T) {
	deny := Rule{Host: "10.0.0.0/8", Permission: kmsg.ACLPermissionTypeDeny}
	rules := []Rule{deny, {Host: "10.0.0.1", Permission: kmsg.ACLPermissionTypeDeny}, {Host: "10.0.0.0/8", Permission: kmsg.ACLPermissionTypeAllow}}
	matches := map[release]bool{{30, 0}: false, {32, 0}: true, {32, 8}: false, {32, 9}: true, {30, 9}: true}
	for source := range matches {
		for target := range matches {
			var want []Rule
			if matches[source] && !matches[target] {
				want = []Rule{deny}
			}
			if got, err := IgnoredDenies(t.Context(), source, target, rules); err != nil || !slices.Equal(got, want) {
				t.Errorf("from %+v to %+v: %v (%v)", source, target, got, err)
			}
		}
	}
}

package api

import (
	"maps"
	"regexp"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// ApiVersions, versions 0 to 5: the supported APIs and features. From version 3 on, a client sends its software name and version (KIP-511),
// and from version 5 on, the cluster and node that it expects to reach (KIP-1242). Package listener answers a request of a later, unknown
// version.

// softwareName matches a valid client software name or version.
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func apiVersions(c *call, request *wire.ApiVersionsRequest) wire.Message {
	response := wire.NewApiVersionsResponse()
	if !validAPIVersions(request, c.version()) {
		response.ErrorCode = kafka.InvalidRequest
		return response
	}
	if c.version() >= 3 {
		c.Conn.SoftwareName, c.Conn.SoftwareVersion = request.ClientSoftwareName, request.ClientSoftwareVersion
	}
	if c.version() >= 5 && request.ClusterID != nil && (*request.ClusterID != c.t.o.ClusterID || request.NodeID != c.t.o.NodeID) {
		response.ErrorCode = kafka.RebootstrapRequired
		return response
	}
	response.ApiKeys = c.t.versions
	for _, name := range slices.Sorted(maps.Keys(c.t.o.Features)) {
		levels := c.t.o.Features[name]
		if levels.Min == 0 && c.version() < 4 {
			continue // the version cannot say that a feature may be off
		}
		response.SupportedFeatures = append(response.SupportedFeatures, wire.ApiVersionsResponseSupportedFeatures{Name: name, MinVersion: levels.Min, MaxVersion: levels.Max})
	}
	if request.ClientSoftwareName == peer.FeatureProbe { // clients do not see this feature
		levels := metadata.BrokerFeatures()[metadata.MillraceFeature]
		response.SupportedFeatures = append(response.SupportedFeatures,
			wire.ApiVersionsResponseSupportedFeatures{Name: metadata.MillraceFeature, MinVersion: levels.Min, MaxVersion: levels.Max})
	}
	response.FinalizedFeaturesEpoch = c.image.Offset()
	finalized := c.finalizedFeatures()
	for _, name := range slices.Sorted(maps.Keys(finalized)) {
		level := finalized[name]
		response.FinalizedFeatures = append(response.FinalizedFeatures, wire.ApiVersionsResponseFinalizedFeatures{Name: name, MinVersionLevel: level, MaxVersionLevel: level})
	}
	return response
}

// finalizedFeatures returns the cluster's finalized levels of the features that this node serves. A cluster that came from Apache Kafka may
// have finalized more features; a client that saw those would look for a coordinator that does not exist here.
func (c *call) finalizedFeatures() map[string]int16 {
	finalized := c.image.Features()
	if q := c.t.o.Quorum; q != nil && q.KRaftVersion() > 0 {
		finalized[metadata.KRaftVersionFeature] = q.KRaftVersion() // the one level that the quorum keeps, not the image
	}
	maps.DeleteFunc(finalized, func(name string, level int16) bool {
		served, known := c.t.o.Features[name]
		return !known || level > served.Max
	})
	return finalized
}

// validAPIVersions reports whether a request has a valid software name and version, and either both the cluster id and the node id or
// neither.
func validAPIVersions(request *wire.ApiVersionsRequest, version int16) bool {
	if version >= 5 && (request.ClusterID == nil) != (request.NodeID == kafka.NoNode) {
		return false
	}
	return version < 3 || softwareName.MatchString(request.ClientSoftwareName) && softwareName.MatchString(request.ClientSoftwareVersion)
}

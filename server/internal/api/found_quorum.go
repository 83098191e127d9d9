package api

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/listener"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// FoundQuorum, version 0, private: a controller that has no metadata asks whether this one has. Both answer, with metadata and without.
func foundQuorum(c *call, request *wire.FoundQuorumRequest) wire.Message {
	response := wire.NewFoundQuorumResponse()
	switch {
	case !c.allowed(OpClusterAction, ResCluster, clusterName):
		response.ErrorCode = kafka.ClusterAuthorizationFailed
		c.t.complain("denied another controller's request to bootstrap the metadata quorum, because its principal lacks ClusterAction "+
			"on the cluster; add it to super.users only if it is the authenticated principal of your controllers", logged.BootstrapRequestDenied,
			"from", c.Conn.Remote, "its principal", c.Conn.Principal)
	case request.ClusterID != c.t.o.ClusterID:
		response.ErrorCode = kafka.InconsistentClusterID
	case c.t.o.Founder == nil:
		response.ErrorCode = kafka.UnsupportedVersion
	default:
		return c.t.o.Founder(request)
	}
	return response
}

// NewFounding returns the gate of a controller's listeners while the controller has no metadata: it answers logins and other controllers
// without metadata. later gets all other requests.
func NewFounding(o Options, later listener.Handler) *Table {
	t := &Table{o: o, later: later}
	for _, key := range []wire.APIKey{wire.KeyApiVersions, wire.KeySaslHandshake, wire.KeySaslAuthenticate} {
		t.handlers[key] = sharedHandlers()[key]
	}
	t.ready()
	t.versions = NewController(o).versions // what is answered later counts as well: the others ask once for each connection
	return t
}

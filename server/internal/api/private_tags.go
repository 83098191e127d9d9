package api

import "github.com/millrace-io/millrace/server/internal/peer"

// ownClient reports whether the caller is a node, a command or a service of Millrace, by the software name of its ApiVersions request.
// Released versions of these expect some private tags without asking for them. Other clients get a private tag only on request,
// because some of them skip unknown tags incorrectly. It must be called before the handler returns.
func (c *call) ownClient() bool {
	name := c.Conn.SoftwareName
	return name == "millrace" || name == "millrace-up" || name == peer.FeatureProbe
}

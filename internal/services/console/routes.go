package console

import (
	"net/http"
	"slices"

	"github.com/millrace-io/millrace/internal/services/console/rights"
)

// route is an endpoint of the API, with the permission that it needs. Each file declares the routes of its handlers.
type route struct {
	pattern string // of http.ServeMux
	need    need
	do      operation        // answers in JSON, within callTimeout
	stream  http.HandlerFunc // or writes its own answer: events, or a download
	basis   basisReader      // nil unless the change can be conditional (change.go)
}

func jsonRoute(pattern string, n need, do operation) route {
	return route{pattern: pattern, need: n, do: do}
}

func streams(pattern string, n need, do http.HandlerFunc) route {
	return route{pattern: pattern, need: n, stream: do}
}

// apiRoutes returns every route of the API of a cluster.
func (c *Console) apiRoutes() []route {
	return slices.Concat(c.clusterRoutes(), c.topicRoutes(), c.configRoutes(), c.recordRoutes(), c.tailRoutes(), c.writeRoutes(), c.backupRoutes(),
		c.groupRoutes(), c.accessRoutes(), c.moveRoutes(), c.linkRoutes(), c.registryRoutes(), c.connectRoutes(), c.clientRoutes(),
		c.sessionRoutes(), c.transferRoutes())
}

// need is a required permission. In a route it applies to the resource that the path names as {topic}, {group}, {connector} or {subject}. If the
// path names none, it applies to all resources of the kind, or to at least one if the field some is set.
type need struct {
	kind  rights.Kind
	level rights.Level
	some  bool
}

var (
	// anyRight admits every user with any permission in the cluster. The handler omits what the user may not see.
	anyRight = need{kind: rights.Cluster, level: rights.None}

	viewCluster   = need{kind: rights.Cluster, level: rights.View} // settings of brokers, ACLs, users, quotas, reassignments
	manageCluster = need{kind: rights.Cluster, level: rights.Manage}

	viewTopic   = need{kind: rights.Topics, level: rights.View}
	readTopic   = need{kind: rights.Topics, level: rights.Read}
	writeTopic  = need{kind: rights.Topics, level: rights.Write}
	manageTopic = need{kind: rights.Topics, level: rights.Manage}

	viewGroup   = need{kind: rights.Groups, level: rights.View}
	manageGroup = need{kind: rights.Groups, level: rights.Manage}

	viewConnector    = need{kind: rights.Connectors, level: rights.View}
	operateConnector = need{kind: rights.Connectors, level: rights.Operate} // pause, resume, stop, restart
	manageConnector  = need{kind: rights.Connectors, level: rights.Manage}

	viewSubject   = need{kind: rights.Subjects, level: rights.View}
	manageSubject = need{kind: rights.Subjects, level: rights.Manage}
)

// some is for a route whose body or query names the resource. It admits a user who has the permission on at least one resource, and the handler
// calls require for the actual one.
func some(n need) need {
	n.some = true
	return n
}

// wildcard returns the name of a kind's resource in the pattern of a route.
func wildcard(kind rights.Kind) string {
	return [...]string{rights.Topics: "topic", rights.Groups: "group", rights.Connectors: "connector", rights.Subjects: "subject"}[kind]
}

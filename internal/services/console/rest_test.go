package console

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/services/console/rights"
)

// viewers says for released routes what a read-only user gets: the answer, or an error.
var viewers = map[string]bool{
	"GET /api/cluster":              true,
	"GET /api/brokers/{id}/configs": true, "PATCH /api/brokers/{id}/configs": false, // brokers leave out the values of secrets

	"GET /api/topics": true, "POST /api/topics": false,
	"GET /api/topics/{topic}": true, "DELETE /api/topics/{topic}": false,
	"POST /api/topics/{topic}/partitions": false,
	"POST /api/topics/{topic}/purge":      false,
	"GET /api/topics/{topic}/configs":     true, "PATCH /api/topics/{topic}/configs": false,
	"GET /api/topics/{topic}/groups":  true,
	"GET /api/topics/{topic}/records": true, "POST /api/topics/{topic}/records": false, // without the configurations of connectors
	"GET /api/topics/{topic}/tail": true, // as well

	"GET /api/groups":         true,
	"GET /api/groups/{group}": true, "DELETE /api/groups/{group}": false,
	"POST /api/groups/{group}/reset":     true, // with dryRun alone
	"DELETE /api/groups/{group}/offsets": false,

	"GET /api/acls": true, "POST /api/acls": false, "DELETE /api/acls": false,
	"GET /api/users": true, "PUT /api/users/{user}": false, "DELETE /api/users/{user}": false, // names and mechanisms
	"GET /api/quotas": true, "PUT /api/quotas": false,

	"GET /api/clients": true,

	"POST /api/brokers/{id}/demotion": false, "DELETE /api/brokers/{id}/demotion": false,

	"POST /api/elections":    false,
	"GET /api/reassignments": true, "POST /api/reassignments": false, "DELETE /api/reassignments": false,

	"GET /api/subjects":                                 true,
	"PUT /api/compatibility":                            false,
	"GET /api/schemas/{id}":                             true,
	"GET /api/subjects/{subject}":                       true,
	"DELETE /api/subjects/{subject}":                    false,
	"PUT /api/subjects/{subject}/compatibility":         false,
	"POST /api/subjects/{subject}/check":                false, // a comparison can occupy the registry for long
	"POST /api/subjects/{subject}/versions":             false,
	"GET /api/subjects/{subject}/versions/{version}":    true,
	"DELETE /api/subjects/{subject}/versions/{version}": false,

	"GET /api/connect/{cluster}/plugins":                                      true,
	"POST /api/connect/{cluster}/validate":                                    false, // the worker looks up values, opens files and connects elsewhere
	"GET /api/connect/{cluster}/connectors":                                   true,  // without passwords in errors
	"GET /api/connect/{cluster}/connectors/{connector}":                       true,  // without passwords
	"DELETE /api/connect/{cluster}/connectors/{connector}":                    false,
	"GET /api/connect/{cluster}/connectors/{connector}/config":                true, // without passwords
	"PUT /api/connect/{cluster}/connectors/{connector}/config":                false,
	"POST /api/connect/{cluster}/connectors/{connector}/pause":                false,
	"POST /api/connect/{cluster}/connectors/{connector}/resume":               false,
	"POST /api/connect/{cluster}/connectors/{connector}/stop":                 false,
	"POST /api/connect/{cluster}/connectors/{connector}/restart":              false,
	"POST /api/connect/{cluster}/connectors/{connector}/tasks/{task}/restart": false,
}

func TestEveryRouteDeclaresARight(t *testing.T) {
	for _, to := range new(Console).apiRoutes() {
		if to.need.kind == 0 {
			t.Errorf("%s declares no right", to.pattern)
		}
		for kind := rights.Topics; kind <= rights.Subjects; kind++ {
			if strings.Contains(to.pattern, "{"+wildcard(kind)+"}") {
				if to.need.kind != kind || to.need.some {
					t.Errorf("%s names a %s, so it needs a right on it", to.pattern, wildcard(kind))
				}
			}
		}
		showsRecords := regexp.MustCompile(`/(records|tail|sql)\b`).MatchString(to.pattern)
		if showsRecords && (to.need.kind != rights.Topics || to.need.level < rights.Read) {
			t.Errorf("%s needs the right to read", to.pattern)
		}
		method, _, _ := strings.Cut(to.pattern, " ")
		if method == "GET" && to.need.level.Changes() || method != "GET" && method != "POST" && !to.need.level.Changes() {
			t.Errorf("%s needs the level %s", to.pattern, to.need.level)
		}
	}
}

func TestWhatAViewerMayDo(t *testing.T) {
	c, err := New(Config{Login: true, Viewer: func(user string) bool { return user == "bob" }})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	routes := make(map[string]route)
	for _, to := range c.apiRoutes() {
		routes[to.pattern] = jsonRoute(to.pattern, to.need, func(*call) (any, error) { return emptyResponse{}, nil })
	}
	place := regexp.MustCompile(`\{\w+\}`)
	for pattern, may := range viewers {
		to, exists := routes[pattern]
		if !exists {
			t.Errorf("there is no route %s", pattern)
			continue
		}
		method, path, _ := strings.Cut(pattern, " ")
		for user, allowed := range map[string]bool{"ada": true, "bob": may} {
			r, w := httptest.NewRequest(method, place.ReplaceAllString(path, "1"), strings.NewReader("{}")), httptest.NewRecorder()
			r.SetBasicAuth(user, "")
			c.guard(to)(w, r)
			if refused := w.Code == http.StatusForbidden && strings.Contains(w.Body.String(), "READ_ONLY"); refused == allowed {
				t.Errorf("%s by %s: %d %s", pattern, user, w.Code, w.Body)
			}
		}
	}
}

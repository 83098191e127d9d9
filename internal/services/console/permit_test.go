package console

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// RoutePatterns returns the patterns of all routes.
func RoutePatterns() (patterns []string) {
	for _, to := range new(Console).apiRoutes() {
		patterns = append(patterns, to.pattern)
	}
	return patterns
}

// HasPreview reports whether a route can be conditional.
func HasPreview(pattern string) bool {
	return slices.ContainsFunc(new(Console).apiRoutes(), func(to route) bool { return to.pattern == pattern && to.basis != nil })
}

// kindsOfUsers has a user for each level on the names shop-*, and some with rights on all. Eve has no role.
const kindsOfUsers = `
role.admin.users=admin, auditor
role.admin.manage=*
role.viewer.users=viewer
role.viewer.view=*
role.guest.users=guest
role.guest.view=topic:shop-*, group:shop-*, connector:shop-*, subject:shop-*
role.reader.users=reader
role.reader.read=topic:shop-*
role.writer.users=writer
role.writer.write=topic:shop-*
role.operator.users=operator
role.operator.operate=connector:shop-*
role.owner.users=owner
role.owner.manage=topic:shop-*, group:shop-*, connector:shop-*, subject:shop-*
`

// getsIn lists the users beside admin that a right lets in: for the name shop-1, and for another name or none. The auditor is a read-only admin.
var getsIn = map[need][2]string{
	anyRight:         {"", "auditor viewer guest reader writer operator owner"},
	viewCluster:      {"", "auditor viewer"},
	manageCluster:    {},
	viewTopic:        {"auditor viewer guest reader writer owner", "auditor viewer"},
	readTopic:        {"auditor reader writer owner", "auditor"},
	writeTopic:       {"writer owner"},
	manageTopic:      {"owner"},
	viewGroup:        {"auditor viewer guest owner", "auditor viewer"},
	manageGroup:      {"owner"},
	viewConnector:    {"auditor viewer guest operator owner", "auditor viewer"},
	operateConnector: {"operator owner"},
	manageConnector:  {"owner"},
	viewSubject:      {"auditor viewer guest owner", "auditor viewer"},
	manageSubject:    {"owner"},
}

func TestEveryRouteWithEveryKindOfUser(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rights")
	if err := os.WriteFile(file, []byte(kindsOfUsers), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := New(Config{Login: true, RightsFile: file, Viewer: func(user string) bool { return user == "auditor" }})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	place := regexp.MustCompile(`\{\w+\}`)
	routes := c.apiRoutes()
	for _, to := range routes {
		if to.basis != nil {
			routes = append(routes, to.preview())
		}
	}
	for _, to := range routes {
		open := http.NewServeMux() // a user that gets in does not reach the real handler
		open.Handle(to.pattern, c.guard(jsonRoute(to.pattern, to.need, func(*call) (any, error) { return emptyResponse{}, nil })))
		method, path, _ := strings.Cut(to.pattern, " ")
		for _, name := range []string{"shop-1", "bank-1"} {
			users := getsIn[need{kind: to.need.kind, level: to.need.level}]
			allowed := users[1]
			if to.need.some || name == "shop-1" && strings.Contains(path, "{"+wildcard(to.need.kind)+"}") {
				allowed = users[0]
			}
			for _, user := range strings.Fields("admin auditor viewer guest reader writer operator owner eve") {
				handler, want := c.Handler(), http.StatusForbidden
				if user == "admin" || slices.Contains(strings.Fields(allowed), user) {
					handler, want = open, http.StatusOK
				}
				r, w := httptest.NewRequest(method, place.ReplaceAllString(path, name), nil), httptest.NewRecorder()
				r.SetBasicAuth(user, "")
				if handler.ServeHTTP(w, r); w.Code != want {
					t.Errorf("%s %s by %s: %d %s", method, r.URL, user, w.Code, w.Body)
				}
			}
		}
	}
}

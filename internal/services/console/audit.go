package console

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/console/rights"
)

// loggedFields are the fields of a request that may appear in the audit log. Passwords, records and schemas are not among them.
var loggedFields = []string{
	"name", "partition", "partitions", "replicas", "total", "reset", "topics", "to", "acls", "entity", "values", "compatibility",
	"force", "ignoreMembers", "cut", "topic", "format", "offsets", "subject",
}

// settingFields are the fields that hold configurations. For brokers and connectors only the names are logged, since any value may be a secret.
var settingFields = []string{"set", "configs", "config"}

// audit logs a request for a change or an export with its outcome, and any denial.
func (c *Console) audit(r *http.Request, to route, p *permit, err error) {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead || strings.Contains(to.pattern, previewPath)
	denied := err != nil && c.problem(err).status == http.StatusForbidden
	if reads && !denied {
		return
	}
	var body map[string]json.RawMessage
	if text, err := json.Marshal(p.requestBody); err == nil {
		_ = json.Unmarshal(text, &body) // what is no object has no fields to log
	}
	changing, exports := !reads && changes(to, body), strings.HasSuffix(to.pattern, "/export")
	if !changing && !exports && !denied {
		return
	}
	path := r.URL.EscapedPath() // the query of a search may quote records
	if changing {
		path = r.URL.RequestURI()
	}
	attrs := []any{"user", p.user.Name, "client", r.RemoteAddr}
	if c.id != "" {
		attrs = append(attrs, "cluster", c.id)
	}
	attrs = append(attrs, "method", r.Method, "path", fmt.Sprintf("%.1000s", path))
	if details := detailsOf(to, body); details != "" {
		attrs = append(attrs, "details", fmt.Sprintf("%.4000s", details))
	}
	level, message := slog.LevelInfo, "a user made a change"
	if err != nil { // the code alone: a message may quote a secret of the request
		level, message, attrs = slog.LevelWarn, "a change was refused or has failed", append(attrs, "code", c.problem(err).Code)
	}
	switch {
	case changing:
	case denied:
		message = "a request was denied"
	case err != nil:
		message = "an export has failed"
	default:
		message = "a user exported records"
	}
	c.cfg.Log.Log(httpserver.Auditing(r.Context()), level, message, attrs...)
}

// changes reports whether a request makes a change. The route alone does not tell: validations need the same permission as a change, and dry runs
// use the same route.
func changes(to route, body map[string]json.RawMessage) bool {
	if dryRun, previews := body["dryRun"]; previews {
		return string(dryRun) == "false"
	}
	return to.need.level.Changes() && !strings.HasSuffix(to.pattern, "/validate") && !strings.HasSuffix(to.pattern, "/check")
}

// detailsOf returns the parts of a request's body that can be logged, as JSON; "" for none.
func detailsOf(to route, body map[string]json.RawMessage) string {
	details := make(map[string]any)
	for name, value := range body {
		switch {
		case string(value) == "null":
		case slices.Contains(loggedFields, name), name == "value" && to.need.kind == rights.Groups:
			details[name] = value
		case slices.Contains(settingFields, name) && (to.need.kind == rights.Topics || to.need.kind == rights.Groups):
			details[name] = value
		case slices.Contains(settingFields, name):
			var settings map[string]json.RawMessage
			_ = json.Unmarshal(value, &settings) // it was a map before it was written
			details[name] = slices.Sorted(maps.Keys(settings))
		}
	}
	text, err := json.Marshal(details)
	if err != nil || len(details) == 0 {
		return ""
	}
	return string(text)
}

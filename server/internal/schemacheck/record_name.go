package schemacheck

import (
	"encoding/json"
	"regexp"
	"strings"
)

var (
	protoPackage = regexp.MustCompile(`(?m)^\s*package\s+([\w.]+)\s*;`)
	protoMessage = regexp.MustCompile(`(?m)^\s*message\s+(\w+)`)
)

// recordName is the full name of what a schema describes: of an Avro type, of the first Protobuf message, or the title
// of a JSON Schema.
func recordName(kind, schema string) string {
	var named struct{ Name, Namespace, Title string }
	switch kind {
	case "PROTOBUF":
		name := ""
		if m := protoMessage.FindStringSubmatch(schema); m != nil {
			name = m[1]
		}
		if p := protoPackage.FindStringSubmatch(schema); p != nil {
			name = p[1] + "." + name
		}
		return name
	case "JSON":
		json.Unmarshal([]byte(schema), &named)
		return named.Title
	}
	json.Unmarshal([]byte(schema), &named)
	if named.Namespace != "" && !strings.Contains(named.Name, ".") {
		return named.Namespace + "." + named.Name
	}
	return named.Name
}

package lint

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/millrace-io/millrace"

// layers lists the folders from the lowest to the highest. A package belongs to the longest folder that contains it, and imports only
// from that folder and from earlier ones. Tests may import any package.
var layers = strings.Fields(`
	internal/system internal/java config internal/kafka internal/rules internal/network registry/format internal/schema

	server/internal/invariants server/internal/logged server/internal/logthrottle server/internal/memnet
	server/internal/vfs server/internal/budget server/internal/codecs server/internal/quota server/internal/peer
	server/internal/clientstats server/internal/inflight server/internal/compare
	server/internal/fetchsession server/internal/oldformat server/internal/commitlog server/internal/tier
	server/internal/metadata server/internal/quorum server/internal/logdir server/internal/digest
	server/internal/fetcher server/internal/replication server/internal/tiering
	server/internal/auth server/internal/login server/internal/clusterhealth server/internal/replica
	server/internal/letterstore server/internal/sharepartition server/internal/coordinator server/internal/controller server/internal/link
	server/internal/listener server/internal/schemacheck server/internal/api server/internal/broker server/internal/sim
	server/internal/audit server/internal/observe server

	internal/client client internal/admin registry/serde connect internal/values internal/sql internal/connect streams
	internal/connectors connect/worker mirror internal/services

	cmd/millrace/internal cmd/millrace/internal/kafkatools cmd/millrace/internal/cli cmd
	kafkatest streams/streamstest streams/examples examples internal/dev
`)

func TestImportsPointDown(t *testing.T) {
	for _, p := range list(t) {
		from, _ := ownPath(p.ImportPath)
		if layerOf(from) < 0 {
			t.Errorf("%s is in no layer: move it into a folder of layers, or add its folder there and to ARCHITECTURE.md", from)
			continue
		}
		for _, imported := range p.Imports {
			if rule := brokenRule(from, imported); rule != "" {
				t.Errorf("%s imports %s: %s", from, imported, rule)
			}
		}
	}
}

// brokenRule returns the rule that forbids a package to import another, or "".
func brokenRule(from, importPath string) string {
	to, ours := ownPath(importPath)
	node, commands := slices.Index(layers, "server"), slices.Index(layers, "cmd/millrace/internal")
	switch {
	case !ours && layerOf(from) <= node && within(importPath, "github.com/twmb/franz-go"):
		return "the node and the layers below it use internal/kafka/wire, and no Kafka client"
	case !ours:
		return ""
	case within(to, "internal/dev/testrun") && strings.HasSuffix(from, "test"):
		return "" // a package that supports tests
	case layerOf(to) > layerOf(from):
		return layers[layerOf(from)] + " is below " + layers[layerOf(to)] + ", and imports point down"
	case within(to, "server") && node < layerOf(from) && layerOf(from) < commands:
		return "clients and services reach a node only by Kafka's protocol"
	}
	return ""
}

func TestEachKindOfWrongImportIsFound(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"server/internal/replica", module + "/server/internal/commitlog", ""},
		{"server/internal/commitlog", module + "/server/internal/commitlog/segment", ""},
		{"server/internal/schemacheck", module + "/internal/schema/avro", ""},
		{"kafkatest", module + "/server", ""},
		{"kafkatest", module + "/internal/dev/testrun", ""},
		{"internal/client", "github.com/twmb/franz-go/pkg/kgo", ""},
		{"server/internal/link", "github.com/twmb/franz-go/pkg/kgo", "no Kafka client"},
		{"server/internal/commitlog", module + "/server/internal/replica", "is below server/internal/replica"},
		{"server", module + "/internal/client", "is below internal/client"},
		{"internal/connect/convert", module + "/connect/worker", "is below connect/worker"},
		{"internal/services/console", module + "/internal/dev/testrun", "is below internal/dev"},
		{"internal/services/console", module + "/server", "Kafka's protocol"},
		{"cmd/millrace/internal/topic", module + "/cmd/millrace/internal/kafkatools/tool", "is below cmd/millrace/internal/kafkatools"},
	} {
		if got := brokenRule(c.from, c.to); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s imports %s: the broken rule is %q; want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestArchitectureHasALineForEachFolder(t *testing.T) {
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, folder := range layers {
		if _, err := os.Stat(folder); err != nil {
			t.Errorf("layers has a folder that does not exist: %v", err)
		}
		if strings.HasPrefix(folder, "internal/") && !strings.Contains(string(page), "\n| `"+folder+"` |") {
			t.Errorf("the first table of ARCHITECTURE.md has no line for %s", folder)
		}
	}
}

func TestArchitectureHasAReasonForEachLibrary(t *testing.T) {
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	direct, err := exec.Command("go", "mod", "edit", "-json").Output()
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Require []struct {
			Path     string
			Indirect bool
		}
	}
	if err := json.Unmarshal(direct, &file); err != nil {
		t.Fatal(err)
	}
	for _, library := range file.Require {
		elements := strings.Split(library.Path, "/")
		repository := strings.Join(elements[:min(3, len(elements))], "/")
		if !library.Indirect && !strings.Contains(string(page), repository) {
			t.Errorf("the dependencies in ARCHITECTURE.md lack %s", library.Path)
		}
	}
}

// layerOf returns a package's index in layers, or -1.
func layerOf(path string) int {
	found := -1
	for i, folder := range layers {
		if within(path, folder) && (found < 0 || len(folder) > len(layers[found])) {
			found = i
		}
	}
	return found
}

func within(path, folder string) bool {
	return path == folder || strings.HasPrefix(path, folder+"/")
}

type pkg struct {
	ImportPath string
	Imports    []string
}

func list(t *testing.T) []pkg {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports", "./...").Output()
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		t.Fatalf("go list: %s", exit.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	var packages []pkg
	for decoder := jsontext.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := json.UnmarshalDecode(decoder, &p); errors.Is(err, io.EOF) {
			return packages
		} else if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
}

// ownPath returns an import path without the module's name, and whether it lies in the module.
func ownPath(importPath string) (string, bool) {
	return strings.CutPrefix(importPath, module+"/")
}

// Package millrace_test holds the house to its floor plan.
package millrace_test

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"sort"
	"strings"
	"testing"
)

const module = "github.com/millrace-io/millrace"

// floors is the table of ARCHITECTURE.md. A room may import rooms on lower floors; on its own floor only
// its own parts (folders below it). A key ending in "/..." covers every folder below it.
var floors = map[string]int{
	"internal/testrun": -1, "internal/testrun/...": -1, // any test may import them

	"kafka": 0, "config": 0, "internal/javaregex": 0, "internal/jaas": 0, "internal/amount": 0, "internal/cgroup": 0, "internal/yield": 0,

	"internal/retry": 0, "internal/planted": 0, "internal/smallfile": 0, "internal/redact": 0, "internal/metrics": 0, "internal/work": 0,
	"internal/jsoncount": 0,

	"internal/linkproto": 1, "internal/pace": 1, "internal/footprint": 10, "internal/avrojson": 11, "connect/internal/weight": 11,
	"internal/backupproto": 1, "internal/finding": 1, "internal/backup/serve": 12, "internal/backup/restore": 13,

	"internal/record": 1, "internal/wire": 1, "internal/wire/...": 1, "internal/keystore": 1, "internal/balance": 1,
	"internal/aws": 1, "internal/gssapi": 1, "internal/gssapi/...": 1, "internal/oauth": 2, "internal/front": 2, "internal/s3client": 2,

	"internal/client/unpack": 2,

	"server/internal/census": 2, "internal/profile": 0, "internal/bundleproto": 1, "internal/client/usage": 12,

	"server/internal/streak": 1,
	"server/internal/vfs":    2, "server/internal/peer": 2, "server/internal/budget": 2, "server/internal/quota": 2,

	"server/internal/commitlog": 3, "server/internal/commitlog/segment": 3, "server/internal/tier": 3, "server/internal/tier/...": 3, "server/internal/fetchsession": 3,

	"server/internal/quorum": 4, "server/internal/metadata": 4,
	"server/internal/logdir": 4, "server/internal/logdir/...": 4, "server/internal/tiering": 4, "server/internal/replication": 4, "server/internal/fetcher": 4,

	"internal/verifyproto": 1, "server/internal/compare": 2, "internal/client/replicas": 11, "server/internal/digest": 4,
	"server/internal/replica/linklead": 5,

	"server/internal/replica": 5, "server/internal/coordinator": 5, "server/internal/coordinator/memlog": 5, "server/internal/coordinator/stage": 5, "server/internal/auth": 5, "server/internal/login": 5,

	"server/internal/verdict": 5,

	"server/internal/controller": 6, "server/internal/link": 6, "server/internal/coordinator/group": 6, "server/internal/coordinator/group/...": 6, "server/internal/coordinator/group/assign": 5, "server/internal/coordinator/group/tasks": 5, "server/internal/coordinator/group/history": 5,
	"server/internal/coordinator/group/embedded": 5,
	"server/internal/coordinator/txn":            6, "server/internal/coordinator/share": 6, "server/internal/sharepartition": 6,

	"server/internal/listener": 7, "server/internal/api": 7,

	"server/internal/broker": 8, "server/internal/sim": 8, "server/internal/sim/cluster": 8, "server/internal/sim/replicas": 8, "server/internal/sim/events": 7,
	"server/internal/sim/tiers": 8,

	"server": 9, "server/offline": 9, "server/simulate": 9,

	// Guests, from the SDKs that users import up to the programs that run them.
	"internal/client": 10, "internal/client/...": 10, "internal/client/streamsgroups": 11, "internal/client/service": 11, "internal/client/moves": 11, "internal/client/groups": 12, "internal/client/links": 12, "connect": 10, "registry/format": 10, "streams/state": 10, "streams/codec": 10,
	"connect/connecttest": 11, "connect/internal/track": 11, "connect/internal/ssl": 11, "registry/format/...": 11, "streams/internal/...": 11,
	"connect/internal/pattern": 10, "connect/internal/confine": 10, "connect/internal/rotation": 10, "connect/internal/unavailable": 11,
	"internal/columns":          11,
	"connect/internal/skiptest": 11,
	"connect/internal/jdbc":     11,
	"connect/internal/lines":    11, "connect/internal/accept": 11, "connect/internal/javadate": 11, "connect/pipeline": 13, "connect/logstash": 14,
	"connect/connectors/...": 12, "connect/internal/task": 12, "connect/internal/herder": 12, "connect/internal/plugin": 12, "connect/internal/store": 12, "registry/serde": 12, "registry/internal/...": 12, "streams": 12,
	"connect/internal/envelope": 11, "connect/internal/capture/pgtypes": 12, "connect/internal/capture": 13,
	"connect/convert": 13, "connect/transform": 13, "connect/internal/group": 13, "connect/internal/rest": 13,
	"registry": 13, "streams/...": 13, "streams/examples/...": 14, "restproxy": 13, "console": 13, "console/...": 13,
	"connect/worker":       14,
	"internal/client/live": 11, "internal/client/access": 11, "internal/client/subjects": 11, "internal/client/scan": 11,
	"internal/client/health": 12, "internal/client/reporter": 11, "sql/syntax": 10, "sql/plan": 11, "sql/query": 12, "sql/query/decode": 12,
	"mirror": 15, "mirror/...": 15, "client": 15,
	"kafkatest": 16,

	"internal/backup/store": 10, "internal/backup/store/storetest": 10, "internal/backup/format": 11, "internal/backup": 12,

	"internal/client/offsets": 11, "internal/client/configs": 11, "internal/client/topics": 11,
	"internal/client/producer": 11, "internal/client/txns": 12, "internal/client/connectors": 12,

	// The command line. Kafka's tools are above the nouns, so only cli imports them.
	"cmd/millrace/internal/textfile": 14, "cmd/millrace/internal/dial": 15, "cmd/millrace/internal/command": 17, "cmd/millrace/...": nouns,
	"cmd/millrace/internal/container/variables": 14,

	"cmd/millrace/internal/kafkatools/tool": 19, "cmd/millrace/internal/kafkatools/...": 20, "cmd/millrace/internal/kafkatools": 20,
	"cmd/millrace/internal/cli": 21, "cmd/millrace/internal/lifetest": 22, "cmd/millrace/internal/findingtest": 22, "cmd/millrace": 22,
}

// nouns is the floor of the packages of commands. They may import each other.
const nouns = 18

// gates may import each other: api implements listener.Handler, so it names listener's types.
// The same holds of the node, whose offline work is a part of it.
var sameFloor = map[[2]string]bool{
	{"server/internal/api", "server/internal/listener"}: true,
	{"server", "server/offline"}:                        true,
	{"config", "internal/javaregex"}:                    true, // for allowlist.pattern
	{"config", "internal/smallfile"}:                    true,
	{"internal/jaas", "internal/smallfile"}:             true,
	{"internal/javaregex", "internal/work"}:             true,
	{"internal/work", "internal/amount"}:                true,
	{"kafkatest", "server"}:                             true,
	// s3 implements tier.Store, and tiertest tests those that do, so they name its types.
	{"server/internal/tier/s3", "server/internal/tier"}:                     true,
	{"server/internal/tier/s3", "server/internal/tier/tiertest"}:            true, // in its tests
	{"server/internal/tier/tiertest", "server/internal/tier"}:               true,
	{"connect/internal/jdbc", "connect/internal/ssl"}:                       true, // addresses of MySQL name Java's key stores
	{"connect/internal/jdbc", "connect/internal/unavailable"}:               true, // several sinks know the placeholder
	{"connect/internal/jdbc", "connect/convert"}:                            true, // it compares keys with their copies in headers
	{"connect/transform", "connect/convert"}:                                true, // InsertHeader reads its value as a header is read
	{"connect/connectors/s3", "connect/convert"}:                            true, // files have the JSON of JsonConverter
	{"server/internal/coordinator/share", "server/internal/sharepartition"}: true, // in its tests, which run both ends of a write
	// storetest tests the implementations of store.Store.
	{"internal/backup/store/storetest", "internal/backup/store"}: true,
	// These build on the basic operations.
	{"internal/client/scan", "internal/client/offsets"}:  true,
	{"internal/client/moves", "internal/client/offsets"}: true,
	{"internal/client/moves", "internal/client/configs"}: true,
	// These work on the logs of a directory, so they name its types.
	{"server/internal/logdir/retention", "server/internal/logdir"}: true,
	{"server/internal/logdir/cleaner", "server/internal/logdir"}:   true,
	{"server/internal/logdir/scrub", "server/internal/logdir"}:     true,
	// Kinds of groups that the coordinator assigns have their epochs and targets in common.
	{"server/internal/coordinator/group/consumer", "server/internal/coordinator/group/rebalance"}: true,
	{"server/internal/coordinator/group/share", "server/internal/coordinator/group/rebalance"}:    true,
	{"server/internal/coordinator/group/streams", "server/internal/coordinator/group/rebalance"}:  true,
}

// testsAbove are the higher rooms that the outside tests of a room import.
var testsAbove = map[[2]string]bool{
	{"server", "internal/client/health"}: true, // the status of a voter that has lost its disk
	{"connect/worker", "mirror"}:         true, // the page of settings and the connector files cover every plugin
	{"server", "internal/client/moves"}:  true, // its tests read the balancer as a client does
	{"server", "internal/client/links"}:  true, // and promote links as the commands do

	// A benchmark restores what the writer stored under a false clock.
	{"internal/backup", "internal/backup/restore"}: true,

	// One table has every source that listens.
	{"connect/internal/accept", "connect/connectors/beats"}:  true,
	{"connect/internal/accept", "connect/connectors/listen"}: true,
	{"connect/internal/accept", "connect/connectors/syslog"}: true,
}

// generators write code of a room and are built by nobody else; they may read only the room's own parts.
func generator(room string) bool { return parent(room) != "" }

// firstGuest is the lowest floor of the guests.
const firstGuest = 10

// guests may reach the node only where the floor plan says so: all others speak the Kafka protocol.
var guestsOfServer = []string{"cmd/millrace/...", "kafkatest"}

// heavy libraries and the rooms that may link them; everything else on floors 0 to 6 needs the standard
// library, golang.org/x/sys and what is named here.
var libraries = map[string][]string{
	"github.com/klauspost/compress":           {"internal/record"},
	"github.com/dlclark/regexp2/v2":           {"internal/javaregex"},
	"github.com/pierrec/lz4":                  {"internal/record"},
	"github.com/pavlo-v-chernykh/keystore-go": {"internal/keystore"},
	"github.com/youmark/pkcs8":                {"internal/keystore"},
	"github.com/go-jose/go-jose/v4":           {"server/internal/login", "internal/oauth"},
	"github.com/jcmturner/gokrb5/v8":          {"server/internal/login", "internal/gssapi", "internal/gssapi/..."},
	"software.sslmate.com/src/go-pkcs12":      {"internal/keystore"},
	"go.etcd.io/raft":                         {"server/internal/quorum", "server/internal/sim/cluster"},
	"google.golang.org/protobuf": {"server/internal/quorum", "registry/...", "connect/convert", "sql/query/decode", "internal/footprint",
		"console/internal/example"},
	"github.com/bufbuild/protocompile":         {"registry/format/protobuf"},
	"github.com/santhosh-tekuri/jsonschema/v6": {"registry/format/jsonschema"},
	"github.com/google/btree":                  {"server/internal/metadata", "server/internal/controller", "registry/internal/state", "streams/state"},
	"github.com/cockroachdb/pebble":            {"streams/state"},
	"github.com/twmb/murmur3":                  {"streams", "connect/pipeline"},
	"github.com/oschwald/maxminddb-golang/v2":  {"connect/pipeline"},
	"go.yaml.in/yaml/v3":                       {"connect/pipeline", "connect/logstash", "cmd/millrace/internal/apply/manifest"},
	"golang.org/x/text":                        {"connect/pipeline", "connect/internal/lines"},
	"golang.org/x/sys":                         {"server/internal/vfs", "server/internal/listener", "internal/smallfile"},
	"github.com/twmb/franz-go":                 franzGo,
	"github.com/twmb/franz-go/pkg/kadm":        franzGo,
	"github.com/twmb/franz-go/pkg/kmsg":        franzGo,
	"github.com/twmb/avro":                     {"registry/...", "sql/query/decode", "internal/footprint", "internal/avrojson", "connect/connectors/s3"},
	"github.com/parquet-go/parquet-go":         {"internal/columns"},
	"github.com/go-sql-driver/mysql":           {"connect/internal/jdbc"},
	"github.com/leodido/go-syslog":             {"connect/connectors/syslog"},
	"github.com/minio/minio-go/v7":             {"internal/aws", "internal/s3client", "connect/connectors/s3", "server/internal/tier/s3", "internal/backup/store"},
	"github.com/jackc/pgx/v5":                  {"connect/internal/jdbc", "connect/internal/capture"},
	"github.com/jackc/pglogrepl":               {"connect/internal/capture"},
	"github.com/spf13/cobra":                   {"cmd/millrace/..."},
	"github.com/coreos/go-systemd/v22":         {"cmd/millrace/..."},
	"github.com/spf13/pflag":                   {"cmd/millrace/..."},
	"github.com/prometheus/client_golang":      {"server"},
	"github.com/prometheus/client_model":       {"server", "internal/metrics"},
	"github.com/prometheus/common":             {"internal/metrics"},
}

// franzGo are the rooms that are clients.
var franzGo = []string{"internal/backup", "internal/backup/restore", "internal/client/...", "client", "restproxy", "console", "kafkatest", "cmd/millrace/...", "connect/...", "registry/...", "streams/...", "mirror/...", "sql/query/..."}

type pkg struct {
	ImportPath                         string
	Imports, TestImports, XTestImports []string
}

func TestFloors(t *testing.T) {
	for _, p := range list(t) {
		room, ours := roomOf(p.ImportPath)
		if !ours || room == "" {
			continue
		}
		floor, known := floorOf(room)
		if !known && !generator(room) {
			t.Errorf("%s has no floor: give the room a place in floors_test.go and in ARCHITECTURE.md", room)
			continue
		}
		for _, imported := range append(p.Imports, p.TestImports...) {
			other, ours := roomOf(imported)
			if !ours {
				continue
			}
			otherFloor, _ := floorOf(other)
			switch {
			case generator(room) && strings.HasPrefix(other, parent(room)),
				otherFloor < floor,
				floor == nouns && otherFloor == nouns,
				strings.HasPrefix(other, room+"/"),
				sameFloor[[2]string{room, other}]:
			default:
				t.Errorf("%s (floor %d) imports %s (floor %d): imports point down", room, floor, other, otherFloor)
			}
		}
		for _, imported := range p.XTestImports { // outside tests may also drive a whole cluster
			if other, ours := roomOf(imported); ours && other != room && other != "kafkatest" && !testsAbove[[2]string{room, other}] {
				if otherFloor, _ := floorOf(other); otherFloor > floor {
					t.Errorf("the tests of %s (floor %d) import %s (floor %d)", room, floor, other, otherFloor)
				}
			}
		}
		if floor >= firstGuest && !matches(room, guestsOfServer) {
			for _, imported := range p.Imports {
				if other, ours := roomOf(imported); ours && (other == "server" || strings.HasPrefix(other, "server/")) {
					t.Errorf("%s imports %s: guests speak the Kafka protocol and nothing else", room, other)
				}
			}
		}
	}
}

func TestLibrariesStayInTheirRooms(t *testing.T) {
	for _, p := range list(t) {
		room, ours := roomOf(p.ImportPath)
		if !ours || room == "" || generator(room) {
			continue
		}
		for _, imported := range p.Imports {
			if _, ours := roomOf(imported); ours || standard(imported) {
				continue
			}
			if library := libraryOf(imported); !matches(room, libraries[library]) {
				t.Errorf("%s imports %s: a library has named rooms (libraries in floors_test.go) and a line of why in ARCHITECTURE.md", room, imported)
			}
		}
	}
}

func list(t *testing.T) []pkg {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports,TestImports,XTestImports", "./...").Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			t.Fatalf("go list: %s", exit.Stderr)
		}
		t.Fatal(err)
	}
	var packages []pkg
	for decoder := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p pkg
		if err := decoder.Decode(&p); err == io.EOF {
			return packages
		} else if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
}

func roomOf(importPath string) (string, bool) {
	if importPath == module {
		return "", true
	}
	return strings.CutPrefix(importPath, module+"/")
}

func floorOf(room string) (int, bool) {
	if floor, ok := floors[room]; ok {
		return floor, true
	}
	nearest, found := 0, 0
	for key, floor := range floors {
		if prefix, wild := strings.CutSuffix(key, "/..."); wild && strings.HasPrefix(room, prefix+"/") && len(prefix) > found {
			nearest, found = floor, len(prefix)
		}
	}
	return nearest, found > 0
}

// parent is the room whose generator this is, and "" for a room that is no generator.
func parent(room string) string {
	at := ""
	for element := range strings.SplitSeq(room, "/") {
		if strings.HasSuffix(element, "gen") {
			return strings.TrimSuffix(at, "/internal")
		}
		at = strings.TrimPrefix(at+"/"+element, "/")
	}
	return ""
}

func matches(room string, patterns []string) bool {
	for _, pattern := range patterns {
		if prefix, wild := strings.CutSuffix(pattern, "/..."); room == pattern || wild && (room == prefix || strings.HasPrefix(room, prefix+"/")) {
			return true
		}
	}
	return false
}

func standard(importPath string) bool {
	first, _, _ := strings.Cut(importPath, "/")
	return !strings.Contains(first, ".")
}

// libraryOf is the longest key of libraries that the import lies under.
func libraryOf(importPath string) string {
	keys := make([]string, 0, len(libraries))
	for key := range libraries {
		keys = append(keys, key)
	}
	sort.Slice(keys, func(i, j int) bool { return len(keys[i]) > len(keys[j]) })
	for _, key := range keys {
		if importPath == key || strings.HasPrefix(importPath, key+"/") {
			return key
		}
	}
	return ""
}

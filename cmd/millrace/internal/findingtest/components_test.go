package findingtest_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// components are the parts of the product that work for as long as their process runs. Each has a row that stalls it.
var components = []string{
	"start", "quorum", "metadata", "balancer", // of a node
	"disk", "disk work", "leader", "follower", "cleaner", "scrubber", "uploader", "link", "coordinator", "dead letters", // of a broker
	"backup", "mirror", "connector", "capture", "registry", // services
}

func TestEachComponentIsStalled(t *testing.T) {
	stalled := map[string]bool{}
	for _, rows := range table {
		for _, r := range rows {
			if stalled[r.stalls] = true; r.stalls != "" && !slices.Contains(components, r.stalls) {
				t.Errorf("%s stalls %q, which is none of the components", r.title(), r.stalls)
			}
		}
	}
	for _, name := range components {
		if !stalled[name] {
			checkElsewhere(t, name)
		}
	}
}

// partsOfANode has what a node closes when it stops, with the components in each.
var partsOfANode = map[string][]string{
	"the metadata quorum":                   {"quorum"},
	"the search for voters that have moved": {"quorum"},
	"the metadata loader":                   {"metadata"},
	"the controller":                        {"balancer"},
	"the broker":                            {"start", "metadata"},
	"the logs":                              {"disk", "disk work", "leader", "follower", "cleaner", "scrubber"},
	"object storage":                        {"uploader"},
	"the links":                             {"link"},
	"the coordinator of groups":             {"coordinator"},
	"the coordinator of transactions":       {"coordinator"},
	"the coordinator of share groups":       {"coordinator"},
	"the share partitions":                  {"dead letters"},
}

// withoutWork has the other parts, by the reason why they need no row.
var withoutWork = map[string][]string{
	"it serves or sends the requests of others": {
		"the HTTP port", "the client of the schema registry", "the connections to other nodes", "the limits of connections",
		"the requests about share groups", "the requests that wait for metadata", "the requests to other brokers",
		"the check whether the broker was replaced", "the starts of share groups",
	},
	"it is a step of the stop": {
		"the leadership of the quorum", "the leaderships of the broker", "the look at the other brokers", "the members of groups",
		"the notice of the stop", "the questions about groups", "the registration of the broker",
		"the note that the metadata is missing", "the questions about share groups", "the reads of dead letters",
	},
	"a check that hangs is check.unknown": {"the board of findings", "the findings about the cluster"},
	"no record waits for it":              {"the announcement of the controller's listeners", "the log of decisions", "the sweep of object storage"},
}

var closer = regexp.MustCompile(`\b(?:onClose|background)\("([^"]+)",`)

// TestEachPartOfANodeIsJudged keeps a new part from being left out: what runs in a node must be closed, so its source names it.
func TestEachPartOfANodeIsJudged(t *testing.T) {
	listed := slices.Concat(append(slices.Collect(maps.Values(withoutWork)), slices.Collect(maps.Keys(partsOfANode)))...)
	files, _ := filepath.Glob(repository + "server/*.go")
	files = append(files, repository+"server/internal/observe/watch/watch.go")
	var closed []string
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range closer.FindAllStringSubmatch(string(source), -1) {
			if closed = append(closed, match[1]); !slices.Contains(listed, match[1]) {
				t.Errorf("%s closes %q: add it to partsOfANode, with a row that stalls it, or to withoutWork", filepath.Base(file), match[1])
			}
		}
	}
	for _, part := range listed {
		if !slices.Contains(closed, part) {
			t.Errorf("no node closes %q any more", part)
		}
		for _, name := range partsOfANode[part] {
			if !slices.Contains(components, name) {
				t.Errorf("%q of %s is none of the components", name, part)
			}
		}
	}
}

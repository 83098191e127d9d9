package readiness_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/mirror/internal/readiness"
)

var rewrite = flag.Bool("rewrite", false, "write the verdicts into the transcript")

func equalFlow(source, target string) readiness.Evidence {
	e := readiness.Evidence{Source: source, Target: target}
	for kind := range copyrules.Kinds() {
		e.Results[kind].State = readiness.Checked
	}
	return e
}

// parseFlow reads a line such as "eu->us behind=5 share-groups:differs". What it does not mention is equal.
func parseFlow(t *testing.T, words []string) readiness.Evidence {
	source, target, _ := strings.Cut(words[0], "->")
	e := equalFlow(source, target)
	counts := map[string]*int64{"behind": &e.Behind, "in-transactions": &e.InTransactions, "lost": &e.Lost}
	flags := map[string]*bool{"unreachable": &e.Unreachable, "unmeasured": &e.Unmeasured, "timed-out": &e.TimedOut,
		"still-written": &e.StillWritten, "probe-timed-out": &e.HaltTimedOut}
	results := map[string]readiness.Result{
		"unchecked":    {},
		"differs":      {State: readiness.Checked, Differences: 1},
		"failed":       {State: readiness.Checked, Failed: true},
		"denied":       {State: readiness.Checked, Incomplete: true},
		"inconclusive": {State: readiness.Checked, Inconclusive: true},
		"noted":        {State: readiness.Checked, Noted: true},
		"excluded":     {State: readiness.Checked, Excluded: []string{"one is left out"}},
		"inapplicable": {State: readiness.NotApplicable},
	}
	for _, word := range words[1:] {
		name, number, _ := strings.Cut(word, "=")
		kindName, resultName, _ := strings.Cut(word, ":")
		result, isResult := results[resultName]
		switch {
		case counts[name] != nil:
			*counts[name], _ = strconv.ParseInt(number, 10, 64)
		case flags[word] != nil:
			*flags[word] = true
		case word == "stalled":
			e.Halt = e.String() + " is stalled"
		case isResult:
			for kind := range copyrules.Kinds() {
				if kindName == "all" || kindName == strings.ReplaceAll(kind.String(), " ", "-") {
					e.Results[kind] = result
				}
			}
		default:
			t.Fatalf("unknown word %q", word)
		}
	}
	return e
}

// TestTranscript runs testdata/verdicts.txt. A case has the flows of a route, and then commands. The indented lines are their results.
func TestTranscript(t *testing.T) {
	const path = "testdata/verdicts.txt"
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	var route []readiness.Evidence
	for line := range strings.Lines(string(want)) {
		if strings.HasPrefix(line, "  ") {
			continue
		}
		got.WriteString(line)
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || words[0] == "#":
			route = nil
			continue
		case strings.Contains(words[0], "->"):
			route = append(route, parseFlow(t, words))
			continue
		}
		v := readiness.Decide(words[1], [][]readiness.Evidence{route}, readiness.Accept{LostSource: words[0] == "promote",
			Gaps: slices.Contains(words, "--accept-gaps"), Differences: slices.Contains(words, "--accept-differences")})
		for _, text := range v.Excluded {
			fmt.Fprintf(&got, "  excluded: %s\n", text)
		}
		switch {
		case words[0] == "status":
			fmt.Fprintf(&got, "  ready=%t %s\n", v.Ready, v.Summary)
		case v.Refusal != "":
			fmt.Fprintf(&got, "  refused: %s\n", v.Refusal)
		case len(v.Unchecked) > 0:
			fmt.Fprintf(&got, "  proceeds without checking %s\n", strings.Join(v.Unchecked, "; "))
		default:
			got.WriteString("  proceeds\n")
		}
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got.String() != string(want) {
		t.Errorf("the verdicts differ from %s; -rewrite shows how:\n%s", path, &got)
	}
}

func TestEveryKindOnEveryFlowNeedsAResult(t *testing.T) {
	for kind := range copyrules.Kinds() {
		for flow := range 2 {
			route := []readiness.Evidence{equalFlow("eu", "us"), equalFlow("us", "asia")}
			route[flow].Results[kind] = readiness.Result{}
			v := readiness.Decide("asia", [][]readiness.Evidence{route[1:], route}, readiness.Accept{Gaps: true, LostSource: true})
			if v.Ready || !strings.Contains(v.Refusal, fmt.Sprintf("%s was not checked for %s:", route[flow], kind)) {
				t.Errorf("without a result for %s on %s: %+v", kind, route[flow], v)
			}
		}
	}
}

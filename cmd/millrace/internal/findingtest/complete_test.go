package findingtest_test

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

const repository = "../../../../"

// elsewhere has the codes and components whose conditions need a database or an earlier release, with the file and the name of their tests.
var elsewhere = map[string]struct{ file, test string }{
	"access.users_differ":  {"internal/admin/health/check_users_test.go", "TestUsersThatOnlySomeNodesHaveAreNamed"},
	"capture":              {"conformance/capture/findings_test.go", "TestAStreamThatDeliversNothingIsAFinding"},
	"capture.log_at_risk":  {"conformance/capture/mysql_checks_test.go", "TestALogThatIsNearlyPurgedIsAFinding"},
	"capture.slot_at_risk": {"conformance/capture/findings_test.go", "TestASlotThatIsNearlyLostIsAFinding"},
	"capture.slot_grows":   {"conformance/capture/findings_test.go", "TestASlotThatGrowsIsAFinding"},
}

func checkElsewhere(t *testing.T, name string) {
	t.Helper()
	at, ok := elsewhere[name]
	if !ok {
		t.Errorf("%s has no row", name)
		return
	}
	if source, err := os.ReadFile(repository + at.file); err != nil || !strings.Contains(string(source), "func "+at.test+"(") {
		t.Errorf("%s has no row, and %s lacks %s (%v)", name, at.file, at.test, err)
	}
}

func TestEachCodeHasARow(t *testing.T) {
	for _, kind := range finding.Catalogue() {
		if len(table[kind.Code]) == 0 {
			checkElsewhere(t, string(kind.Code))
		}
	}
}

// TestRemediesNameCommandsThatExist covers the commands that no row runs.
func TestRemediesNameCommandsThatExist(t *testing.T) {
	root := cli.Root()
	for _, kind := range finding.Catalogue() {
		for _, line := range commandsIn(kind.RemedyFor("")) {
			cmd, rest, err := root.Find(wordsOf(line))
			if err != nil || cmd.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
				t.Errorf("%s: there is no command `millrace %s`", kind.Code, line)
				continue
			}
			for _, word := range rest {
				if word == "--" || cmd.DisableFlagParsing { // Kafka's tools read their own options
					break
				}
				flag, _, _ := strings.Cut(word, "=")
				if name, isFlag := strings.CutPrefix(flag, "--"); isFlag && cmd.Flag(name) == nil {
					t.Errorf("%s: `%s` has no flag %s", kind.Code, cmd.CommandPath(), flag)
				}
			}
		}
	}
}

package lint

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A library outside internal is a promise to users, so CI must compare its API with that of the last release.
func TestCIComparesEachPublicPackage(t *testing.T) {
	commands, err := os.ReadFile(".ci/commands.sh")
	if err != nil {
		t.Fatal(err)
	}
	_, compared, _ := strings.Cut(string(commands), "PUBLIC_PACKAGES='")
	compared, _, _ = strings.Cut(compared, "'")

	noAPI := regexp.MustCompile(`(^|/)(internal|examples|cmd)(/|$)|^server/simulate$`)
	var public []string
	for _, p := range list(t) {
		if path, _ := ownPath(p.ImportPath); !noAPI.MatchString(path) {
			public = append(public, path)
		}
	}
	slices.Sort(public)
	if !slices.Equal(strings.Fields(compared), public) {
		t.Errorf("PUBLIC_PACKAGES of .ci/commands.sh has %q, but users can import %q", strings.Fields(compared), public)
	}
}

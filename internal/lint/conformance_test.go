package lint

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// unmapped are the packages that no conformance package tests in particular: small libraries and aids for tests.
var unmapped = []string{
	"examples", "kafkatest", "internal/amount", "internal/bundleproto", "internal/cgroup", "internal/javaregex", "internal/lint",
	"internal/ordered", "internal/parallel", "internal/planted", "internal/profile", "internal/redact", "internal/retry", "internal/rig",
	"internal/smallfile", "internal/tenancytest", "internal/testrun", "internal/yield",
}

// A suite is a section of .ci/conformance.
type suite struct {
	paths, short []string
}

// conformanceSuites returns the sections of .ci/conformance by the directory of their package.
func conformanceSuites(t *testing.T) map[string]*suite {
	suites := map[string]*suite{}
	var current *suite
	for line := range strings.SplitSeq(ciFile(t, "conformance"), "\n") {
		key, value, _ := strings.Cut(line, " = ")
		switch {
		case line == "", strings.HasPrefix(line, "#"), line == "core = true":
		case strings.HasPrefix(line, "["):
			current = &suite{}
			suites["conformance/"+strings.Trim(line, "[]")] = current
		case key == "paths" && current != nil:
			current.paths = append(current.paths, strings.Fields(value)...)
		case key == "short" && current != nil:
			current.short = append(current.short, strings.Fields(value)...)
		default:
			t.Errorf(".ci/conformance: cannot read the line %q", line)
		}
	}
	return suites
}

func TestEveryConformancePackageIsInTheTable(t *testing.T) {
	suites := conformanceSuites(t)
	for _, file := range goFilesWith(t, "\nfunc Test") {
		if strings.HasPrefix(file, "conformance/") && suites[path.Dir(file)] == nil {
			t.Errorf("CI never runs %s: add its package to .ci/conformance", file)
		}
	}
}

func TestTheConformanceTableNamesWhatExists(t *testing.T) {
	for dir, suite := range conformanceSuites(t) {
		for _, name := range suite.paths {
			if _, err := os.Stat(name); err != nil {
				t.Errorf(".ci/conformance: %s: %v", dir, err)
			}
		}
		tests := testsOf(t, dir, false)
		for _, name := range suite.short {
			if !slices.Contains(tests, name) {
				t.Errorf(".ci/conformance: %s has no test %s", dir, name)
			}
		}
	}
}

func TestEveryPackageSelectsConformanceTests(t *testing.T) {
	mapped := slices.Clone(unmapped)
	for _, suite := range conformanceSuites(t) {
		mapped = append(mapped, suite.paths...)
	}
	for _, p := range list(t) {
		dir, _ := ownPath(p.ImportPath)
		if !slices.ContainsFunc(mapped, func(prefix string) bool { return strings.HasPrefix(dir+"/", prefix+"/") }) {
			t.Errorf("a change of %s selects no conformance package: add it to the paths of one in .ci/conformance", dir)
		}
	}
}

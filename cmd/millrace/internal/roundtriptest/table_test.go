//go:build unix

// Package roundtriptest_test counts the consecutive round trips of every command, route and service, with 10 and with 100 of each item.
// A loop that sends a request for each item adds at least 90. With -v, the test prints all counts.
package roundtriptest_test

import (
	"cmp"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// usualGrowth allows for ten requests for each item in a pool of parallel.Requests, which takes 100 items in four turns.
const usualGrowth = 30

var manyItems = flag.Int("items", 100, "the larger number of items; another one shows how a row grows, but the limits are for 100")

type row struct {
	text    string
	mayFail bool
	growth  int
}

func read(t *testing.T, file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func table(t *testing.T) (rows []row) {
	shape := regexp.MustCompile(`(?m)^(\? )?([^#\n].*?)(?: => (\d+) \w.*)?$`)
	for _, m := range shape.FindAllStringSubmatch(read(t, "testdata/table.txt"), -1) {
		growth, _ := strconv.Atoi(m[3]) // 0 without a reason
		rows = append(rows, row{text: m[2], mayFail: m[1] != "", growth: cmp.Or(growth, usualGrowth)})
	}
	return rows
}

func TestRoundTripsDoNotGrowWithTheItems(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Setenv("no_proxy", "*")
	rows := table(t)
	count := func(t *testing.T, items int) []int {
		counts := make([]int, len(rows))
		s := newStage(t, items)
		defer s.close()
		for i, r := range rows {
			before := s.network.RoundTrips()
			err := s.run(s.expand(r.text))
			counts[i] = s.network.RoundTrips() - before
			if err != nil && (!r.mayFail || counts[i] == 0) {
				t.Errorf("%.80s: %d round trips with %d items: %.300v", r.text, counts[i], items, err)
			}
			time.Sleep(time.Second) // for the work that the row has started
		}
		return counts
	}
	synctest.Test(t, func(t *testing.T) { // one bubble for both, because the package scan keeps a channel for the whole process
		few, many := count(t, 10), count(t, *manyItems)
		for i, r := range rows {
			t.Logf("%4d %4d  %.80s", few[i], many[i], r.text)
			if many[i]-few[i] > r.growth {
				t.Errorf("%.80s grows from %d to %d round trips: batch its requests, use internal/system/parallel, or give the reason", r.text, few[i], many[i])
			}
		}
	})
}

func TestNoCommandOrRouteIsLeftOut(t *testing.T) {
	root, routes := cli.Root(), http.NewServeMux()
	left := commandsBelow(root)
	files, _ := filepath.Glob("../../../../internal/services/console/*.go") // the console does not export its routes
	for _, file := range slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") }) {
		for _, m := range regexp.MustCompile(`(?:jsonRoute|streams)\("([^"]+)"`).FindAllStringSubmatch(read(t, file), -1) {
			routes.Handle(m[1], http.NotFoundHandler())
			left = append(left, m[1])
		}
	}
	remove := func(name string) (found bool) {
		prefix, open := strings.CutSuffix(name, "*")
		before := len(left)
		left = slices.DeleteFunc(left, func(one string) bool { return one == name || (open && strings.HasPrefix(one, prefix)) })
		return len(left) < before
	}
	for _, r := range table(t) {
		if words := strings.Fields(r.text); isRequest(words) {
			_, pattern := routes.Handler(httptest.NewRequest(words[0], words[1], nil))
			remove(pattern)
		} else if c, _, err := root.Find(words); err == nil {
			remove(nameOf(c))
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^  (.*?),?$`).FindAllStringSubmatch(read(t, "testdata/exempt.txt"), -1) {
		for name := range strings.SplitSeq(m[1], ", ") {
			if !remove(name) {
				t.Errorf("testdata/exempt.txt names %s, which has a row or does not exist", name)
			}
		}
	}
	for _, name := range left {
		t.Errorf("%s needs a row in testdata/table.txt, or a reason in testdata/exempt.txt", name)
	}
}

func nameOf(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), "millrace ") }

func commandsBelow(c *cobra.Command) (names []string) {
	if !c.HasSubCommands() {
		return []string{nameOf(c)}
	}
	for _, sub := range c.Commands() {
		names = append(names, commandsBelow(sub)...)
	}
	return names
}

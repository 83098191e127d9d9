package documents

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// binary is built outside of the namespaces, where modules can be had; the test inside finds it by this variable.
const binary = "CONFORMANCE_DOCUMENTS_BINARY"

func inNamespaces(t *testing.T) bool {
	if !apart.Inside() {
		t.Setenv(binary, node.Binary(t))
		for _, name := range []string{"GOCACHE", "GOMODCACHE"} { // the reader has another home directory
			value, err := exec.Command("go", "env", name).Output()
			if err != nil {
				t.Fatal(err)
			}
			t.Setenv(name, strings.TrimSpace(string(value)))
		}
	}
	return apart.Run(t)
}

// follow does what a page says on a fresh machine, and returns the first error.
func follow(t *testing.T, page string, adjust func(*shell)) error {
	t.Helper()
	defer freshMachine(t)()
	s := openTerminal(t)
	defer s.close()
	adjust(s)
	return runPage(t, s, page)
}

// freshMachine empties the directories that pages write to, until restore is called.
func freshMachine(t *testing.T) (restore func()) {
	t.Helper()
	dirs := []string{home, "/var/lib", "/var/log"}
	for _, dir := range dirs {
		if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil {
			t.Fatalf("mount %s: %v", dir, err)
		}
	}
	return func() {
		for _, dir := range dirs {
			syscall.Unmount(dir, syscall.MNT_DETACH)
		}
	}
}

func openTerminal(t *testing.T) *shell {
	t.Helper()
	repo, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	s, err := newShell(t.TempDir(), "REPO="+repo, "PATH="+filepath.Dir(os.Getenv(binary))+":"+os.Getenv("PATH"))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// runPage runs the commands of a page in a terminal, and returns the first error.
func runPage(t *testing.T, s *shell, page string) error {
	t.Helper()
	steps, untested, err := parse(page)
	if err != nil {
		return err
	}
	for _, reason := range untested {
		t.Logf("a block is not run: %s", reason)
	}
	for _, c := range steps {
		if err := s.run(c); errors.Is(err, errHangs) {
			testrun.TimedOut(t, "line %d: %s\n%v", c.line, c.command, err)
		} else if err != nil {
			return fmt.Errorf("line %d: %s\n%w", c.line, c.command, err)
		}
	}
	t.Logf("%d commands", len(steps))
	return nil
}

// selected reports whether $PAGES is empty, or names the page.
func selected(file string) bool {
	only := os.Getenv("PAGES")
	return only == "" || slices.ContainsFunc(strings.Split(only, ","), func(name string) bool { return strings.HasSuffix(file, "/"+name) })
}

// makeHome adds the reader's directory to /home, for this namespace alone. The clone and Go's caches may be below /home, too.
func makeHome(t *testing.T) {
	t.Helper()
	users, err := os.ReadDir("/home")
	if err != nil {
		t.Fatal(err)
	}
	all, err := os.MkdirTemp("", "homes")
	if err == nil {
		err = syscall.Mount("tmpfs", all, "tmpfs", 0, "")
	}
	for _, user := range users {
		if to := filepath.Join(all, user.Name()); err == nil && user.IsDir() {
			if err = os.Mkdir(to, 0o755); err == nil {
				err = syscall.Mount("/home/"+user.Name(), to, "", syscall.MS_BIND|syscall.MS_REC, "")
			}
		}
	}
	if err == nil {
		err = syscall.Mount(all, "/home", "", syscall.MS_MOVE, "")
	}
	if err == nil {
		err = os.MkdirAll(home, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	os.Remove(all)
}

func TestPages(t *testing.T) {
	if !inNamespaces(t) {
		return
	}
	makeHome(t)
	top, _ := filepath.Glob("../../*.md")
	docs, _ := filepath.Glob("../../docs/*/*.md")
	if len(top) == 0 || len(docs) == 0 {
		t.Fatal("there are no pages")
	}
	tour := tourPages(t)
	if slices.ContainsFunc(tour, selected) {
		t.Run("tour", func(t *testing.T) { followTour(t, tour) })
	}
	for _, file := range append(top, docs...) {
		if file == capturePage || file == productionPage || slices.Contains(tour, file) || !selected(file) {
			continue
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			page, err := os.ReadFile(file)
			if err == nil {
				err = follow(t, string(page), func(*shell) {})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// A page fails when one of its commands or outputs is changed.
func TestAChangedPageFails(t *testing.T) {
	if !inNamespaces(t) {
		return
	}
	makeHome(t)
	const page = "<!-- test: up -->\n```\n$ millrace topic create orders --partitions 3\nCreated topic orders with 3 partitions of 1 replica.\n$ millrace topic list\n```\n"
	if err := follow(t, page, func(*shell) {}); err != nil {
		t.Fatal(err)
	}
	for from, to := range map[string]string{"with 3": "with 4", "--partitions": "--parts", "topic list": "topics list", "$ millrace topic list": "$ millrace up --nodez 3"} {
		if follow(t, strings.Replace(page, from, to, 1), func(s *shell) { s.patience = 0 }) == nil {
			t.Errorf("the page passes with %q for %q", to, from)
		}
	}
}

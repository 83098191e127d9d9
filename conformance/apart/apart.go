// Package apart runs a test in namespaces of its own for networks, mounts and processes. Nothing of it is to be seen from outside, and all of it ends
// with the test. Inside, a [Network] provides hosts whose links have delay, limited bandwidth, loss and faults.
package apart

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const variable = "CONFORMANCE_APART"

// message matches the first line of what a test logs. A failure repeats these lines, since the output of servers buries its cause.
var message = regexp.MustCompile(`(?m)^ +\w+\.go:\d+: .*`)

// Inside reports whether this process runs in the namespaces.
func Inside() bool { return os.Getenv(variable) != "" }

// Run runs the test again in the namespaces; it returns true there. What needs modules or packages is done before: there is no way out.
// Leftover processes end before the directories of t are removed. A subtest with a TempDir must end its own.
func Run(t *testing.T) bool {
	t.Helper()
	if Inside() {
		if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
			t.Fatal(err)
		}
		if err := syscall.Mount("proc", "/proc", "proc", 0, ""); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			t.Fatalf("loopback: %v\n%s", err, out)
		}
		t.TempDir() // the first call registers the removal of all directories, and cleanups run in reverse order
		t.Cleanup(func() { endProcesses(t) })
		return true
	}
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	cmd := exec.Command(os.Args[0], append(os.Args[1:], "-test.run="+only, "-test.v")...)
	cmd.Env = append(os.Environ(), variable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID, Pdeathsig: syscall.SIGKILL}
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = io.MultiWriter(os.Stdout, &output), os.Stderr
	err := cmd.Run()
	testrun.Needs(t, "root", !errors.Is(err, fs.ErrPermission))
	if err != nil {
		lines := message.FindAllString(output.String(), -1)
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "last output of") })
		t.Fatalf("in namespaces: %v\n%s", err, strings.Join(lines, "\n"))
	}
	return false
}

// endProcesses kills every other process of the namespace and waits until all are gone. The children of a process
// manager outlive it, and would write to the test's directories during their removal.
func endProcesses(t *testing.T) {
	if os.Getpid() != 1 {
		t.Fatalf("%s is set, but the test has no process namespace of its own", variable)
	}
	for ; ; time.Sleep(5 * time.Millisecond) {
		processes, _ := filepath.Glob("/proc/[0-9]*")
		if len(processes) <= 1 {
			return
		}
		for _, dir := range processes {
			if pid, _ := strconv.Atoi(filepath.Base(dir)); pid > 1 {
				syscall.Kill(pid, syscall.SIGKILL)
				syscall.Wait4(pid, nil, syscall.WNOHANG|syscall.WALL, nil) // process 1 inherits the orphans
			}
		}
	}
}

package managers

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/apart"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const gateway = "10.79.0.254" // the test's own address; it forwards nothing

func address(host int) string { return fmt.Sprint("10.79.0.", host) }

// host is a machine with Debian and systemd, in namespaces of its own.
type host struct {
	t      *testing.T
	number int
	name   string
	root   string // its files, as the test sees them
	init   string // the process id of its systemd
}

type hosts []*host

// bootHosts starts three hosts on a network without a route out. Each has the folder deploy in /srv/deploy, and the file that each
// variable names in /srv, under the name of the variable. It returns nil in the process that is outside of the namespaces.
func bootHosts(t *testing.T, variables ...string) hosts {
	for _, name := range append(variables, "MANAGERS_DEBIAN") {
		testrun.Needs(t, "process managers", os.Getenv(name) != "")
	}
	if !apart.Run(t) {
		return nil
	}
	shared := t.TempDir()
	must(t, os.Chmod(shared, 0o755))
	must(t, os.CopyFS(filepath.Join(shared, "deploy"), os.DirFS("../../deploy")))
	for _, name := range variables {
		run(t, "cp", os.Getenv(name), filepath.Join(shared, filepath.Base(sharedFile(name))))
	}
	names := "127.0.0.1 localhost\n"
	for number := 1; number <= voters; number++ {
		names += fmt.Sprintf("%s %s.example.com %[2]s\n", address(number), fmt.Sprint("kafka-", number))
	}
	replaceFile(t, "/etc/hosts", names)
	replaceFile(t, "/etc/resolv.conf", "nameserver 127.0.0.1\n")
	must(t, syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""))                                // for `ip netns`
	run(t, "ip", "link", "add", "hosts", "address", "02:00:00:00:00:fe", "type", "bridge") // it would otherwise change with the ports
	run(t, "sh", "-ec", "ip addr add "+gateway+"/24 dev hosts; ip link set hosts up")
	var all hosts
	for number := 1; number <= voters; number++ {
		all = append(all, boot(t, number, shared))
	}
	return all
}

// sharedFile is where the hosts have the file that a variable names.
func sharedFile(variable string) string { return "/srv/" + filepath.Base(os.Getenv(variable)) }

func boot(t *testing.T, number int, shared string) *host {
	h := &host{t: t, number: number, name: fmt.Sprintf("kafka-%d.example.com", number)}
	run(t, "sh", "-ec", `ip netns add $1; ip link add $1 type veth peer name eth0 netns $1; ip link set $1 master hosts up
		ip -n $1 addr add $2/24 dev eth0; ip -n $1 link set eth0 up; ip -n $1 link set lo up`, "sh", fmt.Sprint("host", number), address(number))
	dir, group := t.TempDir(), newCgroup(t)
	booting := process.Start(t, h.name, exec.Command("sh", "-ec", `echo $$ >"$0"/cgroup.procs; exec "$@"`, group,
		"nsenter", fmt.Sprint("--net=/run/netns/host", number), "unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--kill-child",
		"sh", "boot.sh", os.Getenv("MANAGERS_DEBIAN"), dir, shared, h.name))
	node.Await(t, h.name+" has booted", func() error {
		if booting.Exited() {
			t.Fatalf("%s does not boot", h.name)
		}
		pids, _ := filepath.Glob("/proc/[0-9]*")
		for _, pid := range pids {
			if status, _ := os.ReadFile(pid + "/status"); strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", booting.Pid())) {
				h.init, h.root = filepath.Base(pid), pid+"/root"
			}
		}
		_, err := os.Stat(h.root + "/run/systemd/private")
		return err
	})
	h.try("systemctl is-system-running --wait") // a unit that a container cannot run may fail
	t.Cleanup(func() {
		if t.Failed() {
			journal, _ := h.try("journalctl --no-pager --lines 30 --unit millrace --unit nomad")
			t.Logf("the journal of %s:\n%s", h.name, journal)
		}
	})
	return h
}

// newCgroup makes a control group below the test's own, for a systemd to manage.
func newCgroup(t *testing.T) string {
	mount, _, _ := strings.Cut(run(t, "findmnt", "--noheadings", "--types", "cgroup2", "--output", "TARGET"), "\n")
	own := strings.TrimSpace(run(t, "sed", "-n", "s/^0:://p", "/proc/self/cgroup"))
	group, err := os.MkdirTemp(filepath.Join(mount, own), "millrace-host-")
	must(t, err)
	t.Cleanup(func() {
		node.Await(t, "the processes of the host have ended", func() error {
			var dirs []string
			filepath.WalkDir(group, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.IsDir() {
					dirs = append(dirs, path)
				}
				return nil
			})
			for _, dir := range slices.Backward(dirs) {
				if err := os.Remove(dir); err != nil {
					return err
				}
			}
			return nil
		})
	})
	return group
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, errOut, err := process.Run(time.Minute, name, args...)
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", name, args, err, out, errOut)
	}
	return out
}

// try runs a script as root of the host, with nothing of the test's environment.
func (h *host) try(script string) (output string, err error) {
	out, errOut, err := process.Run(10*time.Minute, "nsenter", "--target", h.init, "--mount", "--pid", "--net", "--uts", "--ipc",
		"env", "-i", "HOME=/root", "LANG=C.UTF-8", "PATH=/usr/sbin:/usr/bin", "sh", "-ec", script)
	return out + errOut, err
}

func (h *host) run(script string) string {
	h.t.Helper()
	output, err := h.try(script)
	if err != nil {
		h.t.Fatalf("on %s: %s: %v\n%s", h.name, script, err, output)
	}
	return output
}

func (h *host) write(path, text string) {
	h.t.Helper()
	must(h.t, os.MkdirAll(h.root+filepath.Dir(path), 0o755))
	must(h.t, os.WriteFile(h.root+path, []byte(text), 0o644))
}

func (all hosts) awaitInSync() {
	all[0].t.Helper()
	for _, h := range all {
		node.Await(h.t, h.name+" is in sync", func() error { return inSync(address(h.number)) })
	}
}

// journal is the command that prints the node's log where systemd runs it.
const journal = "journalctl --sync; journalctl --unit millrace --output short-iso-precise"

var startsAndStops = regexp.MustCompile(`(?m)^(\S+ \S+) .*INFO +(serving|stopping)\b`)

// history returns when the nodes began to serve and to stop, in the order of time, as "+1 -1 +1". The command prints the log of a host,
// each line with its time first.
func (all hosts) history(command string) string {
	var events [][2]string
	for _, h := range all {
		for _, line := range startsAndStops.FindAllStringSubmatch(h.run(command), -1) {
			sign := map[string]string{"serving": "+", "stopping": "-"}[line[2]]
			events = append(events, [2]string{line[1], fmt.Sprint(sign, h.number)})
		}
	}
	slices.SortFunc(events, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	var words []string
	for _, e := range events {
		words = append(words, e[1])
	}
	return strings.Join(words, " ")
}

// checkRolled checks that each node was restarted once since an earlier history, one at a time, and that no log names a breach.
func (all hosts) checkRolled(command, earlier string) {
	t := all[0].t
	t.Helper()
	since := strings.TrimPrefix(all.history(command), earlier)
	for _, h := range all {
		if !strings.Contains(since, fmt.Sprintf("-%d +%[1]d", h.number)) || len(strings.Fields(since)) != 2*len(all) {
			t.Errorf("node %d was not restarted once, and alone:%s", h.number, since)
		}
		if breach := breaches.FindString(h.run(command)); breach != "" {
			t.Errorf("%s logs a breach: %s", h.name, breach)
		}
	}
}

// checkSetting checks that each broker runs with a value.
func (all hosts) checkSetting(millrace, key, value string) {
	for _, h := range all {
		h.t.Helper()
		out := h.run(fmt.Sprintf("%s kafka-configs --bootstrap-server %s:9092 --describe --all --broker %d", millrace, h.name, h.number))
		if !strings.Contains(out, " "+key+"="+value+" ") {
			h.t.Errorf("%s does not run with %s=%s", h.name, key, value)
		}
	}
}

// allowSSH lets root of the first host log in to all, with a key that the test makes.
func (all hosts) allowSSH() {
	key := all[0].run(`mkdir -p /root/.ssh; ssh-keygen -q -t ed25519 -N "" -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub`)
	known := ""
	for _, h := range all {
		h.write("/root/.ssh/authorized_keys", key)
		h.write("/etc/ssh/sshd_config.d/test.conf", "UsePAM no\n")
		known += h.name + " " + h.run("systemctl start ssh; cat /etc/ssh/ssh_host_ed25519_key.pub")
	}
	all[0].write("/root/.ssh/known_hosts", known)
}

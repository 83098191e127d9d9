package main

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// TestTheRealProgram builds HEAD as 1.4.0 and an earlier commit as 1.3.0, and uses their files. It needs root and some minutes:
//
//	debootstrap --variant=minbase --include=rpm,systemd bookworm /tmp/debian
//	RELEASE_BEFORE=7919cc6 RELEASE_DEBIAN=/tmp/debian go test -C release -timeout 30m -run TheRealProgram -v
//
// The part about the image also needs containerd, ctr and runc in PATH.
func TestTheRealProgram(t *testing.T) {
	before := needsVariable(t, "RELEASE_BEFORE")
	needsVariable(t, "RELEASE_DEBIAN")
	repository := startRegistry(t)
	args := []string{"--commit=HEAD", "--version=1.4.0", "--arch", runtime.GOARCH, "--push", repository}
	now := buildRelease(t, args...)
	old := buildRelease(t, "--commit", before, "--version=1.3.0", "--arch", runtime.GOARCH, "--only=deb,rpm")

	t.Run("reproducible", func(t *testing.T) { wantSameElsewhere(t, now, must(filepath.Abs("..")), args...) })
	for _, m := range []packageManager{dpkgCommands, rpmCommands} {
		t.Run(m.name, func(t *testing.T) { testPackage(t, newChroot(t, old, now), m) })
	}
	t.Run("roll", func(t *testing.T) { testRoll(t, old, now) })
	t.Run("containerd", func(t *testing.T) { testContainerd(t, now, repository) })
}

// A packageManager has the commands for a chroot, in which /old and /new hold the two releases.
type packageManager struct{ name, install, upgrade, downgrade, verify, remove, purge string }

var (
	dpkgCommands = packageManager{
		name: "deb", install: "dpkg -i /old/*.deb", upgrade: "dpkg -i /new/*.deb", downgrade: "dpkg -i /old/*.deb",
		verify: "dpkg --verify millrace", remove: "dpkg --remove millrace", purge: "dpkg --purge millrace",
	}
	// Debian's rpm has an empty database, so it cannot check dependencies.
	rpmCommands = packageManager{
		name: "rpm", install: "rpm -i --nodeps /old/*.rpm", upgrade: "rpm -U --nodeps /new/*.rpm",
		downgrade: "rpm -U --nodeps --oldpackage /old/*.rpm", verify: "rpm -V --nodeps millrace", remove: "rpm -e millrace",
	}
)

func testPackage(t *testing.T, c chroot, m packageManager) {
	wantText(t, "the installation", c.run(m.install), "storage format")
	c.want("stat -c '%U:%G %a' /var/lib/millrace /etc/millrace/server.properties", "millrace:millrace 750\nroot:millrace 640\n")
	c.want("systemd-analyze verify millrace.service", "")
	c.want("systemctl is-enabled millrace || true; systemctl --quiet enable millrace", "disabled\n")

	ports := freePorts(t, 3)
	broker := fmt.Sprint(" -b 127.0.0.1:", ports[0])
	c.run(fmt.Sprintf(`sed -i 's/\(127.0.0.1\)\?:9092/127.0.0.1:%d/; s/:9093/:%d/; s/:9644/:%d/' /etc/millrace/server.properties
		runuser -u millrace -- millrace storage format --config /etc/millrace/server.properties --cluster-id $(millrace storage random-uuid)`,
		ports[0], ports[1], ports[2]))
	const settingsSum, dataSums = "sha256sum /etc/millrace/server.properties", "find /var/lib/millrace -type f | sort | xargs sha256sum"
	settings := c.run(settingsSum)
	node := c.startNode()
	c.await("millrace topic create orders --if-not-exists" + broker)
	c.run("echo tea | millrace produce orders" + broker)

	c.run(": >/systemctl.log")
	wantText(t, "the upgrade", c.run(m.upgrade), "millrace cluster roll -- ssh {host} sudo systemctl restart millrace")
	c.want("cat /systemctl.log", "daemon-reload\n")
	c.want("systemctl is-enabled millrace; "+m.verify, "enabled\n")
	c.want(settingsSum, settings)
	for _, name := range services {
		c.want("systemd-analyze verify millrace-"+name+".service; systemctl is-enabled millrace-"+name+" || true", "disabled\n")
		c.want("stat -c '%U:%G %a' /etc/millrace/"+name+".properties", "root:millrace 640\n")
	}
	wantText(t, "the version", c.run("millrace version"), "v1.4.0")
	wantText(t, "the manual", c.run("zcat /usr/share/man/man1/millrace-cluster-roll.1.gz"), `\-\-allow\-offline`)
	c.want(`bash -c '. /usr/share/bash-completion/completions/millrace; complete -p millrace' | grep -c __start_millrace`, "1\n")
	c.want("millrace consume orders"+broker, "tea\n") // from the old process

	node.stop()
	node = c.startNode()
	c.await("echo milk | millrace produce orders -p 5" + broker)
	node.stop()
	data := c.run(dataSums)
	wantText(t, "the data", data, "orders-5/00000000000000000000.log")

	c.run(m.downgrade + "; : >/systemctl.log; " + m.remove)
	// The node stops after the services.
	c.want("grep '^stop' /systemctl.log | tail -1; find /usr /etc/systemd -name '*millrace*'", "stop millrace.service\n")
	c.want(settingsSum, settings)
	c.want(dataSums, data)

	c.run(m.upgrade) // a new installation, on what the removal has left
	c.want(settingsSum, settings)
	node = c.startNode()
	c.await(`test "$(millrace consume orders` + broker + ` | sort | xargs)" = 'milk tea'`)
	node.stop()

	data = c.run(dataSums)
	c.run(cmp.Or(m.purge, m.remove))
	c.want(dataSums, data)
	c.want("stat -c %U /var/lib/millrace", "millrace\n")
	if m.purge != "" {
		c.want("find /etc -name '*millrace*'", "")
	}
}

// A chroot is a copy of RELEASE_DEBIAN.
type chroot struct {
	t   *testing.T
	dir string
}

// fakeSystemd makes scripts believe that systemd runs. It records their calls, and passes on those that only change files.
const fakeSystemd = `mkdir -p /run/systemd/system; mv /bin/systemctl /bin/systemctl.real; cat >/bin/systemctl <<'END'
#!/bin/sh
echo "$*" >>/systemctl.log
case $* in *enable* | *disable*) exec systemctl.real --root=/ "$@" ;; esac
END
chmod +x /bin/systemctl`

func newChroot(t *testing.T, old, now string) chroot {
	c := chroot{t, filepath.Join(t.TempDir(), "root")}
	for _, dirs := range [][2]string{{os.Getenv("RELEASE_DEBIAN") + "/.", c.dir}, {old, c.dir + "/old"}, {now, c.dir + "/new"}} {
		if _, err := output(t.Context(), "", nil, "cp", "-a", dirs[0], dirs[1]); err != nil {
			t.Fatal(err)
		}
	}
	c.run(fakeSystemd)
	return c
}

func (c chroot) command(script string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), "/bin/sh", "-ec", script)
	cmd.Dir, cmd.Env = "/", []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: c.dir}
	return cmd
}

// run returns stdout and stderr of a script that must succeed.
func (c chroot) run(script string) string {
	c.t.Helper()
	out, err := c.command(script).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func (c chroot) want(script, want string) {
	c.t.Helper()
	if got := c.run(script); got != want {
		c.t.Errorf("%s: got\n%swant\n%s", script, got, want)
	}
}

// await repeats a script until it succeeds.
func (c chroot) await(script string) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, err := c.command(script).CombinedOutput()
		if err == nil {
			return
		} else if time.Now().After(deadline) {
			c.t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
}

// unitCommand is ExecStart of the installed unit, as its User. It writes its process id to /node.pid.
const unitCommand = `unit() { sed -n "s/^$1=//p" /usr/lib/systemd/system/millrace.service; }; echo $$ >/node.pid
eval exec setpriv --reuid "$(unit User)" --regid "$(unit Group)" --clear-groups "$(unit ExecStart)" 2>>/node.log`

type startedNode struct {
	t   *testing.T
	cmd *exec.Cmd
}

func (c chroot) startNode() startedNode {
	cmd := c.command(unitCommand)
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { cmd.Wait() }) // the end of the test's context has killed it
	return startedNode{c.t, cmd}
}

func (n startedNode) stop() {
	n.t.Helper()
	if err := cmp.Or(n.cmd.Process.Signal(syscall.SIGTERM), n.cmd.Wait()); err != nil {
		n.t.Fatalf("the node's stop: %v", err)
	}
}

// freePorts returns ports of loopback that were free a moment ago. Settings must name them before a node starts.
func freePorts(t *testing.T, n int) (ports []int) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports
}

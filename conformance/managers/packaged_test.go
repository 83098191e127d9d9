package managers

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// packaged is three hosts on which a tool installs the .deb, and systemd runs the node.
type packaged struct {
	t *testing.T
	hosts
}

// bootForPackages returns false in the process that is outside of the namespaces.
func bootForPackages(t *testing.T) (packaged, bool) {
	testrun.NeedsLong(t)
	all := bootHosts(t, "MANAGERS_DEB", "MANAGERS_DEB_PREVIOUS")
	if all == nil {
		return packaged{}, false
	}
	all.allowSSH()
	for _, h := range all {
		h.run("mkdir /etc/millrace; umask 077; echo SECRET=of-the-operator >/etc/millrace/environment")
	}
	return packaged{t, all}, true
}

func (s site) deb() string {
	if s.upgraded {
		return sharedFile("MANAGERS_DEB")
	}
	return sharedFile("MANAGERS_DEB_PREVIOUS")
}

func (p packaged) address(host int) string { return address(host) }

func (p packaged) binary() string { return p.hosts[0].root + "/usr/bin/millrace" }

func (p packaged) restarts() string { return p.history(journal) }

func (p packaged) writeKeyStore(text string) string {
	const path = "/etc/millrace/node.pem"
	for _, h := range p.hosts {
		h.write(path, text)
	}
	return path
}

// check follows each run of a tool: the nodes run the binary of the package, and the operator's variables are intact and private.
func (p packaged) check(s site, want outcome, before string) {
	p.awaitInSync()
	if want == rolled {
		p.checkRolled(journal, before)
	}
	for _, h := range p.hosts {
		h.run(`systemctl is-enabled millrace
			process=/proc/$(systemctl show -P MainPID millrace)
			test /usr/bin/millrace -ef $process/exe
			test "$(dpkg-query -Wf '${Version}' millrace)" = "$(dpkg-deb -f ` + s.deb() + ` Version)"
			grep -qz SECRET=of-the-operator $process/environ
			test "$(stat -c %a /etc/millrace/environment)" = 600`)
	}
}

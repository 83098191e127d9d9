package managers

import (
	"os"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
)

// The unit of a service runs sleep here, because only its mounts matter.
func TestReplacedSettingsAreHiddenAgain(t *testing.T) {
	all := bootHosts(t)
	if all == nil {
		return
	}
	h := all[0]
	for _, unit := range []string{"millrace-console.service", "millrace-hide.path", "millrace-hide.service"} {
		text, err := os.ReadFile("../../docs/examples/" + unit)
		must(t, err)
		h.write("/etc/systemd/system/"+unit, string(text))
	}
	h.write("/etc/systemd/system/millrace-console.service.d/test.conf", "[Service]\nExecStart=\nExecStart=/bin/sleep 600\n")
	h.write("/etc/millrace/server.properties", "password=secret\n")
	h.run(`useradd --system --user-group millrace; systemctl daemon-reload; systemctl start millrace-console
		systemctl show --value -p MainPID millrace-console >/pid`)
	for range 2 {
		node.Await(t, "systemd watches the file", func() error {
			_, err := h.try("systemctl show -p SubState millrace-hide.path | grep waiting")
			return err
		})
		h.run("sed -i s/secret/new-secret/ /etc/millrace/server.properties")
		node.Await(t, "the same process cannot read the file", func() error {
			_, err := h.try("nsenter -t $(cat /pid) -m test ! -s /etc/millrace/server.properties")
			return err
		})
		h.run("grep new-secret /etc/millrace/server.properties")
	}
}

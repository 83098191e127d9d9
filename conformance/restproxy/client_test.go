// Package restproxy holds the REST proxy against other people's programs: a Python client of Confluent's proxy administers, writes
// and reads through it.
package restproxy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

func TestPythonClient(t *testing.T) {
	env := filepath.Join(t.TempDir(), "env")
	for _, line := range [][]string{
		{"python3", "-m", "venv", env},
		{filepath.Join(env, "bin", "pip"), "-q", "--disable-pip-version-check", "install", "--no-deps", "-r", "driver/requirements.txt"},
	} {
		if out, errOut, err := process.Run(10*time.Minute, line[0], line[1:]...); err != nil {
			t.Fatalf("%v: %v\n%s%s", line, err, out, errOut)
		}
	}
	proxy := process.FreeAddr(t)
	p := process.Start(t, "millrace", exec.Command(node.Binary(t), "up", "--data-dir", t.TempDir(), "--listen", process.FreeAddr(t), "--http", "off",
		"--registry", "off", "--connect", "off", "--console", "off", "--rest-proxy", proxy))
	p.AwaitOutput(t, node.Ready, time.Minute)
	os.Unsetenv("KAFKA_CLUSTER_ID") // which the client would take for the cluster's
	out, errOut, err := process.Run(2*time.Minute, filepath.Join(env, "bin", "python"), "-B", "driver/driver.py", "http://"+proxy)
	if err != nil || strings.TrimSpace(out) != "ok" {
		t.Errorf("%v\n%s%s", err, out, errOut)
	}
}

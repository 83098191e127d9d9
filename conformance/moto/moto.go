// Package moto runs moto, a server for S3 from PyPI. It needs python3, and does not check signatures.
package moto

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/process"
)

//go:embed requirements.txt
var requirements []byte

// Start starts a server without buckets on loopback, and returns its URL.
func Start(t *testing.T) string {
	t.Helper()
	env, err := cache.Dir("moto", requirements, func(env string) error {
		pins := filepath.Join(t.TempDir(), "requirements.txt")
		if err := os.WriteFile(pins, requirements, 0o644); err != nil {
			return err
		}
		for _, line := range [][]string{
			{"python3", "-m", "venv", env},
			{filepath.Join(env, "bin", "pip"), "-q", "--disable-pip-version-check", "install", "--no-deps", "-r", pins},
		} {
			if out, errOut, err := process.Run(10*time.Minute, line[0], line[1:]...); err != nil {
				return fmt.Errorf("%v: %w\n%s%s", line, err, out, errOut)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	addr := process.FreeAddr(t)
	host, port := addr[:len("127.0.0.1")], addr[len("127.0.0.1:"):]
	p := process.Start(t, "moto", exec.Command(filepath.Join(env, "bin", "python"), "-m", "moto.server", "-H", host, "-p", port))
	p.AwaitPort(t, addr, time.Minute)
	return "http://" + addr
}

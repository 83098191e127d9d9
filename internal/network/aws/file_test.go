//go:build unix

package aws

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestAnEndlessFileOfCredentialsIsRefused(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	for path, want := range map[string]string{"/dev/zero": "more than 16 MiB", "/dev/fd/" + strconv.Itoa(int(r.Fd())): "is a pipe"} {
		if _, err := (Login{File: path}).Keys(""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

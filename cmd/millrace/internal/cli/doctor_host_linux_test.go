package cli

import (
	"strings"
	"testing"
)

func TestDoctorRefusesFlagsWithoutEffect(t *testing.T) {
	for args, want := range map[string]string{
		"--config f":              "needs --host",
		"/data":                   "directories only with --host",
		"--host --config f /data": "do not go together",
		"--host --override a=b":   "--override needs --config",
		"--host -b 127.0.0.1:1":   "do not go together",
		"--host root.go":          "goes to --config",
	} {
		if code, _, errs := millrace(t, strings.Fields("doctor "+args)...); code != 2 || !strings.Contains(errs, want) {
			t.Errorf("%s: code %d, %s", args, code, errs)
		}
	}
}

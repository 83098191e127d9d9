package cli_test

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/kafkatest"
)

func TestAMuteKeepsAFindingOutOfExitCodes(t *testing.T) {
	t.Parallel()
	s := newShell(t, kafkatest.Property("default.replication.factor", "2"))
	expect := func(line string, code int, texts ...string) {
		t.Helper()
		got, out, errs := s.try("", strings.Fields(line)...)
		for _, text := range texts {
			if got != code || !strings.Contains(out+errs, text) {
				t.Errorf("%s: code %d, and\n%s%s\nwant code %d and %q", line, got, out, errs, code, text)
			}
		}
	}
	const code, subject = "settings.replication_factor", " setting/default.replication.factor"
	expect("doctor", 1, "error    settings    default.replication.factor is 2", "["+code+subject+"]", "→ Start the other brokers")
	expect("cluster status", 0, "error    "+code+subject+"\n")
	expect("cluster status --check", 1, code)
	expect("cluster status --check=error --output json", 1, `"findings":[{"code":"`+code)

	expect("cluster mute "+code+" --for 2d", 0, "It covers 1 finding")
	s.until("muted until", "doctor")
	expect("doctor --output json", 0, `"muted_until"`)
	expect("cluster status --check", 0, "MUTED", code+subject+", muted until")

	expect("cluster unmute "+code, 0, "Ended the mute")
	s.until(`\[`+code+subject+`\]`, "doctor")
	expect("cluster unmute "+code, 1, code)
	expect("cluster forget backup/none", 1, "backup/none")
	expect("cluster mute node.down node/7 --for 1h", 0, "There is no such finding now")

	expect("cluster mute "+code, 2, "--for")
	expect("cluster mute no.such --for 1h", 2, `"no.such" is not the code`)
	expect("cluster status --check=note", 2, "unknown, warning or error")
	for _, time := range []string{"31d", "0s", "-1d", "soon", "999999d"} {
		expect("cluster mute "+code+" --for="+time, 2, "at most 30d")
	}
}

package cli_test

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/services/backup/format"
)

func TestBackupFromRunToUndelete(t *testing.T) {
	t.Parallel()
	s, dir := newShell(t), t.TempDir()
	offline := func(code int, pattern, command string) {
		t.Helper()
		got, out, errs := millrace(t, append(strings.Fields(command), dir)...)
		if got != code || !regexp.MustCompile(pattern).MatchString(out+errs) {
			t.Errorf("%s ended with %d and printed\n%s%s\nwant %d and %s", command, got, out, errs, code, pattern)
		}
	}
	profile := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(profile, []byte("backup.url="+filepath.ToSlash(dir)+" "), 0o600); err != nil {
		t.Fatal(err)
	}
	from := " --command-config " + profile
	s.cluster.CreateTopic("orders", 1)
	s.run("a\nb\n", "produce", "orders")
	if code, out, errs := s.try("", "backup", "run", "--once", "--existing", dir); code != 1 || !strings.Contains(errs, "mount it") {
		t.Fatal(out, errs)
	}
	offline(1, "there is no backup", "backup status")
	s.says(`(?s)new backup.*exact: 1 topic, 0 groups`, "backup run --once --keep 2d"+from)
	offline(0, `(?s)Restorable .* exact\n.*Kept +2d`, "backup status --max-age 1h")
	offline(1, "older than 1ns", "backup status --max-age 1ns")
	offline(0, `"topics":1,.*"faults":\[\]`, "backup status --output json")
	offline(0, `POINT +TIME +KIND\n *1 +2\S+Z +exact\n$`, "backup list")
	offline(0, `^{"number":1,.*"kind":"exact"}`, "backup list --every 1d --output json")
	offline(0, `(?s)RECORDS +SIZE\norders +1 +2 `, "backup show --topics ord.*")
	s.refuses(2, "--thin is PERIOD:TIME", "backup run --once --thin 1d"+from)
	s.refuses(1, "give --narrow", "backup run --once --exclude orders"+from)
	s.refuses(2, "it takes 2026", "backup restore --at 21:25:13"+from)
	offline(0, "0 faults", "backup verify --read-data 100%")
	offline(2, "from 0% to 100%", "backup verify --read-data 0.1")
	offline(0, "Would expire 0 points", "backup expire --plan")
	offline(0, `"dryRun":true,"points":0,.*"spared":\[\]`, "backup expire --dry-run --output json")

	s.refuses(1, "these topics exist: orders", "backup restore --plan"+from)
	s.refuses(1, "none is exact at or before", "backup restore --at -2d"+from)
	s.refuses(2, "in the future", "backup restore --at 1h"+from)
	s.refuses(2, "--from names the backup", "backup restore "+dir)
	s.refuses(2, "exactly one topic", "backup restore --as other"+from)
	s.refuses(2, "--without takes", "backup restore --without topics"+from)
	printed := strings.Trim(strings.Fields(s.run("", "backup", "restore", "orders", "--as=b", "--plan", "--from", dir))[1], ",")
	s.says(`"topics":\["b"\]`, "backup restore orders --as b --plan --output json --at "+printed+from)

	s.says("Deleted", "topic delete orders")
	s.says("0 topics", "backup run --once "+dir)
	offline(0, `Kept +2d\nDeleted +orders`, "backup status")
	if code, out, errs := s.try("", "topic", "undelete", "orders", "--from", dir); code != 0 { // a slow one shows its progress
		t.Fatal(out, errs)
	}
	s.says("^a\nb\n$", "consume orders")

	s.says("positions of connectors: orders", "backup run --once --positions orders "+dir)
	s.run("c\n", "produce", "orders")
	purged := kadm.Offsets{"orders": {0: {Topic: "orders", At: -1}}}
	if _, err := kadm.NewClient(s.cluster.Client()).DeleteRecords(t.Context(), purged); err != nil {
		t.Fatal(err)
	}
	if code, out, errs := s.try("", "backup", "run", "--once", dir); code != 0 || !strings.Contains(errs, "missed=") {
		t.Fatal(out, errs)
	}
	offline(1, "has missed .* within 2d", "backup status")
	if err := os.RemoveAll(filepath.Join(dir, "packs")); err != nil {
		t.Fatal(err)
	}
	offline(1, `"faults":\[{"problem":.*"orders".*"advice":`, "backup verify --dry-run --output json")
	offline(1, "(?s)fault: .*orders.*--skip-damaged", "backup verify")
	if code, out, errs := s.try("", "backup", "run", "--once", dir); code != 0 {
		t.Fatal(out, errs)
	}
	offline(1, "(?s)^Restorable .*the last in orders-0 at", "backup status")
}

func TestBackupStatusFailsAfterTheClusterHasLostAllTopics(t *testing.T) {
	t.Parallel()
	s, dir := newShell(t), t.TempDir()
	s.cluster.CreateTopic("orders", 1)
	s.cluster.CreateTopic("invoices", 1)
	s.says("2 topics", "backup run --once "+dir)
	s.says("Deleted", "topic delete orders invoices")
	s.cluster.CreateTopic("orders", 1)
	s.says("exact: 1 topic", "backup run --once --existing "+dir)
	code, out, errs := millrace(t, "backup", "status", "--max-age=1h", dir)
	if code != 1 || !strings.Contains(out, "lost all its 2 topics") {
		t.Errorf("status ended with %d and printed\n%s%s", code, out, errs)
	}

	s.says("Deleted", "topic delete orders")
	at := regexp.MustCompile("--at [^`]+").FindString(out)
	for _, command := range []string{"backup restore " + at + " --from " + dir, "backup run --once " + dir} {
		if code, out, errs := s.try("", strings.Fields(command)...); code != 0 {
			t.Fatal(out, errs)
		}
	}
	if code, out, errs := millrace(t, "backup", "status", dir); code != 0 {
		t.Errorf("after the restore, status ended with %d and printed\n%s%s", code, out, errs)
	}
}

func TestBackupStatusDoesNotTakeAPointInTheFutureForANewOne(t *testing.T) {
	t.Parallel()
	s, dir := newShell(t), t.TempDir()
	s.says("exact", "backup run --once "+dir)
	name := filepath.Join(dir, format.PointKey(1))
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	p, err := format.DecodePoint(data)
	if err != nil {
		t.Fatal(err)
	}
	p.Time = p.Time.AddDate(0, 1, 0) // the directory had the same wrong clock
	data, err = p.Encode()
	if err := errors.Join(err, os.WriteFile(name, data, 0o600), os.Chtimes(name, p.Time, p.Time)); err != nil {
		t.Fatal(err)
	}
	if code, out, errs := millrace(t, "backup", "status", "--max-age=1h", dir); code != 1 || !strings.Contains(errs, "in the future") {
		t.Errorf("status ended with %d and printed\n%s%s", code, out, errs)
	}
}

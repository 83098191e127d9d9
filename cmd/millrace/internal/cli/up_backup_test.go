//go:build unix

package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const bareUp = "up --listen 127.0.0.1:0 --http off --registry off --connect off --console off --rest-proxy off "

// wantOutput runs a command whose input is one record.
func wantOutput(t *testing.T, code int, text, line string) {
	t.Helper()
	out := commandtest.NewOutput()
	got := Main(strings.Fields("millrace "+line), bytes.NewBufferString("hello\n"), out, out)
	if got != code || !strings.Contains(out.String(), text) {
		t.Fatalf("%s ended with %d and printed\n%s\nwant %d and %q", line, got, out, code, text)
	}
}

// whileUp calls do with the output of `up`, and the flags that reach it.
func whileUp(t *testing.T, flags string, do func(out *commandtest.Output, to string)) {
	t.Helper()
	out, ended, stop := start(t, strings.Fields(bareUp+flags)...)
	out.Await(t, "Ctrl-C stops", ended)
	defer func() {
		if err := stop(); err != nil || t.Failed() {
			t.Errorf("%v\n%s", err, out)
		} else if strings.Contains(out.String(), "may lack the newest records") {
			testrun.TimedOut(t, "the last point took too long:\n%s", out)
		}
	}()
	to := " -b " + after(out, "Kafka clients  ")
	if strings.Contains(flags, "--secure") {
		to += " --command-config " + filepath.Join(after(out, "Data           "), command.ClientFile)
	}
	do(out, to)
}

func TestUpBacksUpAndUndeletes(t *testing.T) {
	t.Setenv("XDG_DATA_HOME", t.TempDir())
	t.Setenv("MILLRACE_BACKUP", "")
	location := t.TempDir()
	whileUp(t, "--backup-keep 30d --backup-metrics 127.0.0.1:0 --backup "+location, func(out *commandtest.Output, to string) {
		wantOutput(t, 0, "", "topic create orders"+to)
		wantOutput(t, 0, "", "produce orders"+to)
		if got := commandtest.Get(t, strings.TrimSuffix(after(out, "Metrics are at "), ".")); !strings.Contains(got, "millrace_backup_") {
			t.Errorf("the metrics are %s", got)
		}
	})
	wantOutput(t, 1, "the backup of another cluster", bareUp+"--data-dir "+t.TempDir()+" --backup "+location)
	whileUp(t, "--data-dir "+t.TempDir(), func(_ *commandtest.Output, to string) {
		wantOutput(t, 2, "no backup is named", "topic undelete orders"+to)
	})
	whileUp(t, "", func(_ *commandtest.Output, to string) { wantOutput(t, 0, "", "topic delete orders"+to) })
	whileUp(t, "--console 127.0.0.1:0", func(out *commandtest.Output, to string) {
		if got := commandtest.Get(t, after(out, "Console        ")+"/api/backup"); !strings.Contains(got, `"orders"`) {
			t.Errorf("the console has %s", got)
		}
		wantOutput(t, 0, "using the backup of `millrace up`", "topic undelete orders"+to)
		wantOutput(t, 0, "hello", "consume orders"+to)
	})
	wantOutput(t, 0, "30d", "backup status "+location)
	move := func(from, to string) {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	unmounted := filepath.Join(t.TempDir(), "disk")
	move(location, unmounted)
	whileUp(t, "", func(out *commandtest.Output, _ string) {
		out.Await(t, "the backup waits for its location", nil)
		move(unmounted, location)
	})
	move(location, unmounted)
	whileUp(t, "--backup "+location, func(out *commandtest.Output, _ string) { out.Await(t, "this is a new backup", nil) })
	whileUp(t, "--backup off", func(_ *commandtest.Output, to string) {
		wantOutput(t, 2, "no backup is named", "topic undelete orders"+to)
		wantOutput(t, 1, "backup/", "cluster forget backup/"+location+to) // it has never enrolled, so the cluster does not miss it
		wantOutput(t, 0, "written with --exclude orders", "backup run --once --narrow --exclude orders "+location+to)
	})
	whileUp(t, "--backup "+location, func(*commandtest.Output, string) {})
	wantOutput(t, 0, `"leftOut":""`, "backup status --output json "+location)
}

func TestUpBacksUpASecureCluster(t *testing.T) {
	testrun.NeedsWhole(t)
	location := t.TempDir()
	whileUp(t, "--nodes 3 --secure --data-dir "+t.TempDir()+" --backup "+location, func(_ *commandtest.Output, to string) {
		wantOutput(t, 0, "", "topic create orders"+to)
		wantOutput(t, 0, "", "produce orders"+to)
	})
	wantOutput(t, 0, "1 topic", "backup status "+location)
	wantOutput(t, 0, `"reasons":[],"warnings":[]`, "backup status --output json "+location)
}

func TestUpRefusesABackupThatCannotWork(t *testing.T) {
	dir, location := t.TempDir(), t.TempDir()
	up := bareUp + "--data-dir " + dir
	wantOutput(t, 2, "--backup is empty", up+" --backup=")
	wantOutput(t, 2, "need --backup", up+" --backup-keep 2d")
	wantOutput(t, 2, "a day or more", up+" --backup-keep 2h --backup "+location)
	wantOutput(t, 2, "with a backup it is at least", up+" --memory 128MiB --backup "+location)
	wantOutput(t, 1, "inside the data directory", up+" --backup "+dir+"/backup")
	wantOutput(t, 1, "cannot be at ftp://", up+" --backup ftp://backup")
	if err := os.WriteFile(filepath.Join(dir, command.BackupFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	wantOutput(t, 1, "is damaged", up)
}

package watch

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/finding"
)

// A message that is reworded would give its condition a second finding, which stays for an hour.
func TestErrorsWithCodesAreStillLogged(t *testing.T) {
	var source []byte
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || filepath.Base(filepath.Dir(path)) == "watch" {
			return err
		}
		text, err := os.ReadFile(path)
		source = append(source, text...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, start := range errorsWithCodes {
		if !bytes.Contains(source, []byte(`"`+start)) {
			t.Errorf("no message begins with %q", start)
		}
	}
	for _, released := range releasedNames {
		if _, phrase := kindOf(released.start); phrase != released.start && !bytes.Contains(source, []byte(`"`+released.start)) {
			t.Errorf("no message begins with %q, so the mutes of %s cover nothing", released.start, released.name)
		}
	}
}

func TestARewordedMessageKeepsItsSubject(t *testing.T) {
	for _, c := range []struct {
		level            slog.Level
		message, subject string
	}{
		{slog.LevelWarn, "the list of divergent replicas cannot be read", "node/1/warning/the-list-of-replicas-that-differ"},
		{slog.LevelError, "cannot rebuild the index of a segment; check the disk", "node/1/error/an-index-cannot-be-rebuilt"},
	} {
		board := finding.NewBoard()
		Logger(slog.New(slog.DiscardHandler), board, 1, nil).Log(t.Context(), c.level, c.message)
		if list := board.List(); len(list) != 1 || list[0].Subject != c.subject {
			t.Errorf("the findings are %+v, want one for %s", list, c.subject)
		}
	}
}

func TestALoggedErrorIsAFindingWithoutItsDetails(t *testing.T) {
	var logged bytes.Buffer
	board := finding.NewBoard()
	log := Logger(slog.New(slog.NewTextHandler(&logged, nil)), board, 3, nil).With("listener", "SSL")
	log.Warn("a warning")
	log.Error("disk full: writes are refused")
	log.Error("a request ended in a panic; its connection is closed", "topic", "orders", "panic", "swordfish", "err", errors.New("swordfish"))
	list := board.List()
	if len(list) != 1 || list[0].Subject != "node/3/error/a-request-ended-in-a-panic" ||
		list[0].Text != "node 3 has logged: a request ended in a panic; its connection is closed; topic orders" {
		t.Errorf("the findings are %+v", list)
	}
	if n := strings.Count(logged.String(), "listener=SSL"); n != 3 {
		t.Errorf("the log has %d of 3 lines:\n%s", n, &logged)
	}
}

package watch

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/logged"
)

func TestAnErrorOfALibraryIsNamedByItsFirstWords(t *testing.T) {
	board := finding.NewBoard()
	Logger(slog.New(slog.DiscardHandler), board, 1, nil).Error("1 failed to send the snapshot to 2, because it is busy")
	if list := board.List(); len(list) != 1 || list[0].Subject != "node/1/error/failed-to-send-the-snapshot-to" {
		t.Errorf("the findings are %+v", list)
	}
}

func TestALoggedErrorIsAFindingWithoutItsDetails(t *testing.T) {
	var output bytes.Buffer
	board := finding.NewBoard()
	log := Logger(slog.New(slog.NewTextHandler(&output, nil)), board, 3, nil).With("listener", "SSL")
	log.Warn("a warning")
	log.Error("disk full: writes are refused", logged.HasOwnFinding)
	log.Error("a request ended in a panic; its connection is closed", logged.RequestPanicked,
		"topic", "orders", "panic", "swordfish", "err", errors.New("swordfish"))
	list := board.List()
	if len(list) != 1 || list[0].Subject != "node/3/error/a-request-ended-in-a-panic" ||
		list[0].Text != "node 3 has logged: a request ended in a panic; its connection is closed; topic orders" {
		t.Errorf("the findings are %+v", list)
	}
	if n := strings.Count(output.String(), "listener=SSL"); n != 3 || strings.Contains(output.String(), "a-request") {
		t.Errorf("the log has %d of 3 lines, or shows an event:\n%s", n, &output)
	}
}

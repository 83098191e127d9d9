package watch

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestWhenAWarningIsAFinding(t *testing.T) {
	const failing = "warning node.operation_failing"
	for _, c := range []struct {
		kind      logged.Kind
		times     int
		pause     time.Duration
		want      string
		permanent bool
	}{
		{kind: logged.RetriedSoon, times: 30, pause: time.Second},
		{kind: logged.RetriedSoon, times: 5, pause: 2 * time.Minute},
		{kind: logged.RetriedSoon, times: 61, pause: time.Second, want: failing},
		{kind: logged.RetriedLater, times: 2, pause: 5 * time.Minute},
		{kind: logged.RetriedLater, times: 3, pause: 5 * time.Minute, want: failing},
		{kind: logged.RetriedHourly, times: 3, pause: time.Hour, want: failing},
		{kind: logged.Incident, times: 1, want: "warning node.warning_logged"},
		{kind: logged.ExpectedIncident, times: 1, want: "note node.warning_logged"},
		{kind: logged.IgnoredSetting, times: 1, want: "note node.setting_ignored", permanent: true},
		{kind: logged.Unprotected, times: 1, want: "warning access.unprotected", permanent: true},
		{kind: logged.StrayLog, times: 1, want: "note disk.stray_log", permanent: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			board := finding.NewBoard()
			log := Logger(slog.New(slog.DiscardHandler), board, 3, vfs.NewMem())
			go board.Run(t.Context())
			for range c.times {
				time.Sleep(c.pause)
				log.Warn("a warning", logged.Event{Kind: c.kind, Name: "example"}.Attr(), "node", 2, "dir", "/", "err", errors.New("https://ada:swordfish@store is unavailable"))
			}
			time.Sleep(2 * spaceEvery)
			got := ""
			for _, f := range board.List() {
				got += fmt.Sprintf("%s %s", f.Severity, f.Code)
				if !strings.Contains(f.Text, "; node 2") || !strings.Contains(f.Text, "is unavailable") || strings.Contains(f.Text, "swordfish") {
					t.Errorf("the sentence is %q", f.Text)
				}
			}
			if got != c.want {
				t.Errorf("%+v: got %q", c, got)
			}
			time.Sleep(70 * time.Minute)
			if list := board.List(); (len(list) > 0) != c.permanent {
				t.Errorf("%+v: after an hour, the findings are %+v", c, list)
			}
		})
	}
}

package s3

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

const firstFile = "topics/t/partition=0/t+0+0000000000.json"

// pausedHost confirms its task once, and loses the partition right after that.
type pausedHost struct {
	connect.SinkHost
	meanwhile func()
}

func (*pausedHost) Go(string, func(context.Context) error) {}
func (*pausedHost) Event(string, ...any)                   {}
func (*pausedHost) Rewind(connect.TopicPartition, int64)   {}
func (*pausedHost) DoneThrough(connect.Mark)               {}
func (*pausedHost) RequestCommit()                         {}

func (h *pausedHost) Confirm(context.Context) error {
	if h.meanwhile == nil {
		return connect.ErrRetriable
	}
	h.meanwhile()
	h.meanwhile = nil
	return nil
}

func TestAPausedTaskDoesNotOverwriteTheNextOwnersFile(t *testing.T) {
	for name, c := range map[string]struct{ before, value string }{
		"a new file": {"", "a"}, "a replay": {"\"a\"\n", "a"}, "a multipart upload": {"", strings.Repeat("x", 5<<20)},
		"the next owner writes the same bytes": {"longer", "a"},
	} {
		t.Run(name, func(t *testing.T) {
			f := s3mock.New(t)
			if c.before != "" {
				f.Files[firstFile] = c.before
			}
			config, err := Sink.Config.Parse(settings(f, "flush.size", "1", "rotate.schedule.interval.ms", "60000", "s3.part.size", "5242880"))
			if err != nil {
				t.Fatal(err)
			}
			host := &pausedHost{meanwhile: func() {
				f.Lock()
				defer f.Unlock()
				f.Files[firstFile] = "longer"
			}}
			task, err := open(t.Context(), config, connect.NewSinkContext(slog.Default(), "sink", 0, host))
			if err != nil {
				t.Fatal(err)
			}
			defer task.(*sink).Close()
			records := connecttest.Records("t", c.value)
			records[0].Mark = connect.NewMark(&connect.TopicPartition{Topic: "t"}, 0)
			for range 2 {
				err := task.Put(t.Context(), records)
				if content := f.Files[firstFile]; content != "longer" || err != nil && !errors.Is(err, connect.ErrRetriable) {
					t.Fatalf("the file has %.20q: %v", content, err)
				}
			}
		})
	}
}

func TestAStoreWithoutConditionalWritesNeedsASetting(t *testing.T) {
	for name, c := range map[string]struct{ ifMatch int }{
		"with conditions": {}, "not implemented": {ifMatch: 501},
		"an invalid header": {ifMatch: 400}, "no ETag ever matches": {ifMatch: 412},
	} {
		f := s3mock.New(t)
		f.Files[firstFile] = "\"a\"\n"
		f.Fail = func(r *http.Request) (int, string) {
			if r.Header.Get("If-Match") != "" {
				return c.ifMatch, "Refused"
			}
			return 0, ""
		}
		props := settings(f, "flush.size", "2")
		if c.ifMatch != 0 {
			err := connecttest.NewSink(t, Sink, props).Err(connecttest.Records("t", "a", "b")...)
			if _, content := f.List(); content != "\"a\"\n" || err == nil || !strings.Contains(err.Error(), "enable.conditional.writes=false") {
				t.Errorf("%s: without the setting, the file has %q, and the task's error is %v", name, content, err)
			}
			props = settings(f, "flush.size", "2", "enable.conditional.writes", "false")
		}
		connecttest.NewSink(t, Sink, props).Put(connecttest.Records("t", "a", "b")...)
		if _, content := f.List(); content != "\"a\"\n\"b\"\n" {
			t.Errorf("%s: the file has %q", name, content)
		}
	}
}

package beats

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/connectors/logs/accept"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

func TestEventsAndBatchesOfAnySizeAreRead(t *testing.T) {
	large := `{"message":"` + strings.Repeat("€", maxEvent/3) + `"}`
	malformed := strings.Repeat("€", maxPart)
	for name, c := range map[string]struct {
		text  string
		times int
	}{
		"a large event":           {large, 1},
		"a large malformed event": {malformed, 1},
		"a batch beyond 64 MiB":   {large, 4},
	} {
		frame := event(1, c.text)
		stream := []io.Reader{strings.NewReader(windowOf(c.times + 1))}
		for range c.times {
			stream = append(stream, strings.NewReader(frame))
		}
		f := frames{in: bufio.NewReader(io.MultiReader(append(stream, strings.NewReader(event(9, "{}")))...))}
		read, last := 0, ""
		f.event = func(object []byte) error { last = string(object); return nil }
		f.other = func(text []byte, part bool) error {
			rest := c.text[read%len(c.text):]
			if !part || len(text) > maxPart || !utf8.RuneStart(text[0]) || rest[:min(len(text), len(rest))] != string(text) {
				t.Fatalf("%s: the part at byte %d is wrong", name, read)
			}
			if f.text.Cap() > 16*maxPart {
				t.Fatalf("%s: the buffer has %d bytes", name, f.text.Cap())
			}
			read += len(text)
			return nil
		}
		if err := f.window(); err != nil {
			t.Fatal(err)
		}
		if sequence, err := f.batch(); sequence != 9 || err != nil || read != c.times*len(c.text) || last != "{}" {
			t.Errorf("%s: sequence %d, %d bytes in parts, then %q: %v", name, sequence, read, last, err)
		}
	}
}

func TestAnEventThatIsNoObjectBecomesAMessage(t *testing.T) {
	c, err := Source.Config.Parse(map[string]string{"topic": "logs", "ecs": "disabled"})
	if err != nil {
		t.Fatal(err)
	}
	tasks, _ := lines.Plan(t.Context(), c, 1)
	format, err := lines.NewFormat(tasks[0])
	if err != nil {
		t.Fatal(err)
	}
	s, w := &source{Queue: accept.NewEventQueue(), format: format}, &window{read: make(chan struct{})}
	stream := compressed(event(1, "[]") + event(2, "{") + event(3, strings.Repeat("x", maxPart)+"y"))
	f := frames{in: bufio.NewReader(strings.NewReader(stream)), left: 3}
	if err := s.batch(context.Background(), &f, format.NewBatch(), format.Origin(), w); err != nil || w.last != 3 || w.written == nil {
		t.Fatalf("the batch ends at event %d: %v", w.last, err)
	}
	var got []string
	for len(got) < 4 {
		records, err := s.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			got = append(got, r.Value.Str())
		}
	}
	for i, want := range []string{`"[]","tags":["_jsonparsefailure"]}`, `"{","tags":["_jsonparsefailure"]}`,
		`xx","tags":["_event_too_large"]}`, `"y","tags":["_event_too_large"]}`} {
		if !strings.HasSuffix(got[i], want) {
			t.Errorf("event %d is %.200s, want the ending %s", i, got[i], want)
		}
	}
}

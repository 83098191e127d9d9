//go:build unix

package logfile

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

// logs is a directory with a source. Its clock is that of a bubble, and files get their times from it.
type logs struct {
	*testing.T
	*connecttest.Source
	dir string
}

// inBubble runs a test with a source for app.log, unless the settings say otherwise. $ in a setting is the directory.
func inBubble(t *testing.T, settings []string, test func(l *logs)) {
	t.Helper()
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		l := &logs{T: t, dir: dir}
		l.Source = connecttest.NewSource(t, Source, l.props(settings...))
		test(l)
	})
}

func (l *logs) props(settings ...string) map[string]string {
	props := map[string]string{"topic": "logs", "paths": l.path("app.log")}
	for pair := range slices.Chunk(settings, 2) {
		props[pair[0]] = strings.ReplaceAll(pair[1], "$/", l.dir+"/")
	}
	return props
}

func (l *logs) path(name string) string { return filepath.Join(l.dir, name) }

func (l *logs) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *logs) write(name, text string) {
	l.Helper()
	l.must(os.MkdirAll(filepath.Dir(l.path(name)), 0o700))
	f, err := os.OpenFile(l.path(name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	l.must(err)
	defer f.Close()
	_, err = f.WriteString(text)
	l.must(err)
	l.touch(name, time.Now())
	time.Sleep(time.Millisecond)
}

func (l *logs) touch(name string, at time.Time) { l.must(os.Chtimes(l.path(name), at, at)) }
func (l *logs) rename(from, to string)          { l.must(os.Rename(l.path(from), l.path(to))) }
func (l *logs) remove(name string)              { l.must(os.Remove(l.path(name))) }

func (l *logs) text(name string) string {
	text, err := os.ReadFile(l.path(name))
	l.must(err)
	return string(text)
}

func (l *logs) cut(name string) {
	l.must(os.Truncate(l.path(name), 0))
	l.touch(name, time.Now())
}

func packed(text string) string {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.HuffmanOnly)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

// pack does what gzip does, which keeps the time of the file.
func (l *logs) pack(from, to string) {
	info, err := os.Stat(l.path(from))
	l.must(err)
	l.write(to, packed(l.text(from)))
	l.touch(to, info.ModTime())
	l.remove(from)
}

type event struct {
	Message string
	Tags    []string
	Log     struct{ File struct{ Path string } }
}

func (l *logs) decode(records []connect.SourceRecord) (events []event) {
	for _, r := range records {
		if r.Topic != "" {
			var e event
			l.must(json.Unmarshal([]byte(r.Value.Str()), &e))
			events = append(events, e)
		}
	}
	return events
}

// events returns what has come after a scan, and commits it.
func (l *logs) events() []event {
	l.Helper()
	time.Sleep(time.Second)
	records := append(l.Quiet(), l.Quiet()...) // a read that finds a cut asks for another scan
	l.Commit()
	return l.decode(records)
}

func (l *logs) expect(want ...string) {
	l.Helper()
	var got []string
	for _, e := range l.events() {
		got = append(got, e.Message)
	}
	if !slices.Equal(got, want) {
		l.Fatalf("%d events came: %.400q\nwant %d: %.400q", len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

func numbered(from, to int) (all []string) {
	for i := from; i < to; i++ {
		all = append(all, fmt.Sprintf("%d %s", i, strings.Repeat("x", i%50)))
	}
	return all
}

func lined(all []string) string { return strings.Join(all, "\n") + "\n" }

func TestTheFieldsOfLogstash(t *testing.T) {
	host, _ := os.Hostname()
	for ecs, want := range map[string]string{
		"v8":       `"event":{"original":"a \"b\""},"host":{"name":"HOST"},"log":{"file":{"path":"PATH"}}`,
		"disabled": `"host":"HOST","path":"PATH"`,
	} {
		inBubble(t, []string{"ecs", ecs, "type", "web", "tags", "x,y", "add.field.[site][name]", "rome"}, func(l *logs) {
			l.write("app.log", "a \"b\"\r\n")
			want = `{"@timestamp":"2000-01-01T00:00:00.001Z","@version":"1","message":"a \"b\"",` + want +
				`,"@metadata":{"host":"HOST","path":"PATH"},"type":"web","tags":["x","y"],"site":{"name":"rome"}}`
			records := l.Quiet()
			if got := records[len(records)-1].Value.Str(); got != strings.NewReplacer("HOST", host, "PATH", l.path("app.log")).Replace(want) {
				l.Errorf("%s\nwant %s", got, want)
			}
		})
	}
}

func TestWhichFilesAreRead(t *testing.T) {
	inBubble(t, []string{"paths", "$/**/*.log,$/other/?.txt,$/a.*", "exclude", "skip*,old/*.log"}, func(l *logs) {
		for _, name := range []string{"a.log", "x/b.log", "x/y/c.log", "other/d.txt", "other/dd.txt", "x/skip.log", "x/old/e.log", ".f.log", ".git/g.log", "a.zip"} {
			l.write(name, name+"\n")
		}
		l.must(os.Link(l.path("a.log"), l.path("x/same.log")))
		l.must(os.Mkdir(l.path("directory.log"), 0o700))
		l.expect("a.log", "other/d.txt", "x/b.log", "x/y/c.log")
		l.Crash()
		l.write("x/y/c.log", "more\n")
		l.expect("more")
	})
}

func TestWhereFilesBegin(t *testing.T) {
	inBubble(t, []string{"paths", "$/*.log", "start", "end", "ignore.older.ms", "60000"}, func(l *logs) {
		l.write("a.log", "before\n")
		l.write("a.log.1", "history\n")
		time.Sleep(time.Hour)
		l.expect()
		l.Crash()
		l.write("old.log", "old\n")
		l.touch("old.log", time.Now().Add(-time.Hour))
		l.write("a.log", "after\n")
		l.write("b.log", "whole\n")
		l.expect("after", "whole")
		l.write("old.log", "new\n")
		l.expect("new")
	})
	inBubble(t, []string{"start", "end"}, func(l *logs) { // the first start has no file to store a position for
		l.expect()
		l.Crash()
		l.write("app.log", "whole\n")
		l.expect("whole")
	})
}

func TestAnUnfinishedLineWaits(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("app.log", "one\ntw")
		l.expect("one")
		time.Sleep(time.Hour)
		l.expect()
		l.write("app.log", "o\nthr")
		l.expect("two")
		l.rename("app.log", "app.log.1")
		l.expect()
		l.write("app.log.1", "ee")
		l.expect()
		time.Sleep(gracePeriod)
		l.expect("three")
	})
}

func TestAnUnfinishedLineWaitsAsLongAsItIsTold(t *testing.T) {
	inBubble(t, []string{"last.line.timeout.ms", "60000"}, func(l *logs) {
		l.write("app.log", "one\ntwo")
		l.expect("one")
		time.Sleep(time.Minute)
		l.expect("two")
		l.Crash()
		l.expect()
	})
}

func TestJoinedLines(t *testing.T) {
	inBubble(t, []string{"multiline.pattern", `^\s`}, func(l *logs) {
		trace := "failed" + strings.Repeat("\n\tat "+strings.Repeat("x", 500), 300) // longer than a chunk
		l.write("app.log", "one\n"+trace+"\n")
		l.expect("one")
		l.Crash()
		l.write("app.log", "\tat the end\ntwo\n more\nunfinished")
		if got := l.events(); len(got) != 1 || got[0].Message != trace+"\n\tat the end" || !slices.Equal(got[0].Tags, []string{"multiline"}) {
			l.Fatalf("%.200v", got)
		}
		time.Sleep(5 * time.Second)
		l.expect("two\n more")
		l.Crash()
		l.expect()
	})
}

func TestEncodings(t *testing.T) {
	inBubble(t, []string{"paths", "$/*.log", "charset", "cp1252"}, func(l *logs) {
		l.write("a.log", "caf\xe9 \x80\n")
		l.write("b.log", "\xef\xbb\xbfcafé\n")
		l.write("c.log", "\xff\xfea\x00\r\x00\n\x00\x0a\x01\n")
		l.expect("café €", "café", "a")
		l.Crash()
		l.write("c.log", "\x00")
		l.expect("Ċ")
	})
}

func TestALineThatFitsOnceStaysWhole(t *testing.T) {
	inBubble(t, []string{"max.event.bytes", "4096"}, func(l *logs) {
		line := strings.Repeat("x", 3000) // event.original has no room
		l.write("app.log", line+"\n")
		l.expect(line)
	})
}

func TestALongLineComesInParts(t *testing.T) {
	inBubble(t, []string{"max.event.bytes", "100000"}, func(l *logs) {
		long := strings.Repeat("é€", 100_000)
		l.write("app.log", long+"\nnext\n")
		got, all := l.events(), ""
		for _, e := range got[:len(got)-1] {
			all += e.Message
		}
		if all != long || got[len(got)-1].Message != "next" || !slices.Equal(got[0].Tags, []string{"_event_too_large"}) {
			l.Errorf("%d events have %d of %d bytes; the first has the tags %q", len(got), len(all), len(long), got[0].Tags)
		}
	})
}

func TestMoreFilesThanMayBeOpen(t *testing.T) {
	inBubble(t, []string{"paths", "$/*.log"}, func(l *logs) {
		for range 2 {
			want := numbered(1000, 1050+maxOpen)
			for _, line := range want {
				l.write(line[:4]+".log", line+"\n")
			}
			var got []string
			for _, e := range l.events() {
				got = append(got, e.Message)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				l.Fatalf("%d events came of %d", len(got), len(want))
			}
		}
		links, _ := filepath.Glob("/proc/self/fd/*")
		links = slices.DeleteFunc(links, func(link string) bool { to, _ := os.Readlink(link); return !strings.HasPrefix(to, l.dir) })
		if len(links) > maxOpen {
			l.Errorf("%d files are open", len(links))
		}
	})
}

func TestAFileIsForgottenADayAfterItIsGone(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("app.log", "one\n")
		l.expect("one")
		l.write("app.log", "two\n")
		l.remove("app.log")
		l.expect("two")
		l.Crash()
		l.expect()
		time.Sleep(memory - time.Minute)
		l.Crash()
		if l.expect(); len(l.Positions()) != 2 {
			l.Fatalf("before the day is over: %v", l.Positions())
		}
		time.Sleep(time.Minute)
		if l.expect(); len(l.Positions()) != 1 { // that of the connector's start
			l.Fatalf("after it: %v", l.Positions())
		}
	})
}

func TestPositionsOfLogstash(t *testing.T) {
	inBubble(t, []string{"paths", "$/*.log", "start", "end", "sincedb.path", "$/sincedb"}, func(l *logs) {
		entry := func(name string, position int, rest string) {
			info, err := os.Stat(l.path(name))
			l.must(err)
			id, _ := rotation.InodeOf("", info)
			l.write("sincedb", fmt.Sprintf("%d 0 2049 %d%s\r\n", id.Number, position, rest))
		}
		for _, name := range []string{"a b.log", "four.log", "reused.log", "rotated.log", "unknown.log"} {
			l.write(name, "read\n"+name+"\n")
		}
		time.Sleep(time.Minute)
		entry("a b.log", 5, " 1700000000.5 "+l.path("a b.log"))
		entry("four.log", 5, "")
		entry("reused.log", 3, "")
		entry("rotated.log", 5, " 1700000000.5 "+l.path("rotated.log"))
		entry("unknown.log", 5, " 1700000000.5 /another/disk/unknown.log")
		l.rename("rotated.log", "rotated.log.1")
		l.write("rotated.log", "since Logstash stopped\n")
		l.expect("a b.log", "four.log", "read", "reused.log", "rotated.log", "since Logstash stopped")
		l.Crash()
		l.remove("sincedb")
		l.expect()
	})
	inBubble(t, []string{"sincedb.path", "$/sincedb"}, func(l *logs) {
		l.write("sincedb", "1 2 3 4\ninput { file {} }\n")
		if err := l.Source.Err(); !strings.Contains(err.Error(), "sincedb: line 2 is not") {
			l.Error(err)
		}
	})
}

func FuzzSincedb(f *testing.F) {
	f.Add([]byte("12 0 2049 5 1700000000.5 /var/log/a b.log\n13 0 0 1\r\n\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		db := sincedb{}
		if parseSincedb(text, db) == nil && len(db) == 0 && len(bytes.Trim(bytes.TrimSpace(text), "\ufeff")) > 0 && bytes.ContainsAny(text, "0123456789") {
			t.Errorf("%q has no position and no error", text)
		}
	})
}

func TestFilesStayInTheWorkersDirectories(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("in/a.log", "a\n")
		l.write("in/pods/0.txt", "b\n")
		l.write("out/private.log", "private\n")
		for link, to := range map[string]string{"in/b.log": "pods/0.txt", "in/c.log": "../out/private.log", "in/away": "../out", "in/a.log.1": "../out/private.log"} {
			l.must(os.Symlink(to, l.path(link)))
		}
		source := In([]string{l.path("in")})
		for _, settings := range [][]string{{"paths", "$/out/*.log"}, {"paths", "$/in/away/*.log"}, {"paths", "$/*/a.log"}, {"paths", "$/in/c.log"},
			{"paths", "$/in/*/../../out/*"}, {"paths", "$/in/*.log", "sincedb.path", "$/out/private.log"}} {
			c, err := source.Config.Parse(l.props(settings...))
			l.must(err)
			if wrong := source.Validate(l.Context(), c); len(wrong) != 1 || !strings.Contains(wrong[0].Error(), "file.connectors.directories") {
				l.Errorf("%v: %v", settings, wrong)
			}
		}
		l.Source = connecttest.NewSource(l.T, source, l.props("paths", "$/in/*.log,$/in/*/*.log"))
		l.expect("a", "b")
	})
}

func TestRefusedSettings(t *testing.T) {
	for want, settings := range map[string][]string{
		"not an absolute path":     {"paths", "app.log"},
		"braces are not expanded":  {"paths", "/var/log/{a,b}.log"},
		"syntax error":             {"exclude", "[a"},
		"compressed files":         {"paths", "/var/log/*.gz"},
		"with codec=json":          {"codec", "json", "multiline.pattern", "a"},
		"NOSUCH":                   {"multiline.pattern", "%{NOSUCH}"},
		"only with multiline.patt": {"multiline.what", "next"},
		"filter mutate":            {"add.field.a", "%{host}"},
		"another key sets a":       {"add.field.a", "1", "add.field.[a][b]", "2"},
		"is written as":            {"add.field.[a", "1"},
	} {
		props := (&logs{dir: "/var/log"}).props(settings...)
		c, err := Source.Config.Parse(props)
		if got := fmt.Sprint(err, Source.Config.Review(props), Source.Validate(t.Context(), c)); !strings.Contains(got, want) {
			t.Errorf("%v: %s", settings, got)
		}
	}
}

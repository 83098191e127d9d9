package file

import (
	"compress/gzip"
	"context"
	"errors"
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
	"github.com/millrace-io/millrace/internal/connect/skiptest"
	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

func source1(t *testing.T, name string, props ...string) *connecttest.Source {
	p := map[string]string{"file": name, "topic": "lines"}
	for i := 0; i < len(props); i += 2 {
		p[props[i]] = props[i+1]
	}
	return connecttest.NewSource(t, Source, p)
}

func texts(records []connect.SourceRecord) (out []string) {
	for _, r := range records {
		out = append(out, r.Value.Str())
	}
	return out
}

func write(t *testing.T, name, text string) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
}

func TestLinesAsJavaSplitsThem(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	write(t, name, "a\nb\r\nc\rd\n\ne\r")
	s := source1(t, name)
	if got := texts(s.Quiet()); !slices.Equal(got, []string{"a", "b", "c", "d", ""}) {
		t.Errorf("%q", got)
	}
	write(t, name, "\nunfinished")
	if got := texts(s.Quiet()); !slices.Equal(got, []string{"e"}) {
		t.Errorf("%q", got)
	}
	write(t, name, " line\n")
	if got := texts(s.Poll(1)); !slices.Equal(got, []string{"unfinished line"}) {
		t.Errorf("%q", got)
	}
}

func numbered(from, to int) (lines []string) {
	for i := from; i < to; i++ {
		lines = append(lines, fmt.Sprintf("%d %s", i, strings.Repeat("x", i%50)))
	}
	return lines
}

func text(lines []string) string { return strings.Join(lines, "\n") + "\n" }

func TestSourceSurvivesCrashes(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	lines := numbered(0, 500)
	write(t, name, text(lines))
	for seed := range uint64(10) {
		source1(t, name, "batch.size", fmt.Sprint(1+seed*30)).SurvivesCrashes(seed, lines)
	}
}

// Everything that logrotate does: renaming, also several times between two reads, and copying with a cut.
func TestSourceFollowsRotation(t *testing.T) {
	rename := func(t *testing.T, name string) {
		for i := 3; i > 0; i-- {
			os.Rename(fmt.Sprint(name, ".", i), fmt.Sprint(name, ".", i+1))
		}
		if err := os.Rename(name, name+".1"); err != nil {
			t.Fatal(err)
		}
	}
	copyAndCut := func(t *testing.T, name string) {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.WriteFile(name+"-20240101", b, 0o600), os.Truncate(name, 0)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		how    string
		rotate func(*testing.T, string)
		rounds int
		crash  bool
	}{{"renamed", rename, 1, false}, {"renamed while down", rename, 3, true}, {"copied", copyAndCut, 1, false}, {"copied while down", copyAndCut, 1, true}} {
		t.Run(c.how, func(t *testing.T) {
			t.Parallel()
			name := filepath.Join(t.TempDir(), "app.log")
			write(t, name, text(numbered(0, 100)))
			write(t, name+".old", "not of this log\n")
			write(t, name+".9.gz", "compressed\n")
			s := source1(t, name, "batch.size", "20")
			got := texts(s.Poll(60))
			s.Commit()
			if c.crash {
				s.Crash()
			}
			write(t, name, text(numbered(100, 120)))
			next := 120
			for range c.rounds {
				c.rotate(t, name)
				write(t, name, text(numbered(next, next+200))) // more than before, so that the old position lies within
				next += 200
			}
			got = append(got, texts(s.Poll(next-60))...)
			if want := numbered(0, next); !slices.Equal(got, want) {
				for i := range want {
					if i >= len(got) || got[i] != want[i] {
						t.Fatalf("line %d of %d is %q, want %q", i, len(got), got[min(i, len(got)-1)], want[i])
					}
				}
			}
			s.Commit()
			if at := s.Stored(connect.Fields{"filename": name}).Int("position"); at != int64(len(text(numbered(next-200, next)))) {
				t.Errorf("position %d", at)
			}
		})
	}
}

// A program may write to its file a little longer after the file was renamed, also when no task ran meanwhile.
func TestARotatedFileStillGrowsWhenTheTaskBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "log")
		write(t, name, "one\n")
		s := source1(t, name)
		s.Poll(1)
		s.Commit()
		s.Crash()
		write(t, name, "two\nunfi")
		if err := os.Rename(name, name+".1"); err != nil {
			t.Fatal(err)
		}
		write(t, name, "new\n")
		got := texts(s.Quiet())
		write(t, name+".1", "nished\nlast\n")
		got = append(got, texts(s.Poll(4-len(got)))...)
		if want := []string{"two", "unfinished", "last", "new"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestSourceWaitsForItsFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	s := source1(t, name)
	if got := s.Quiet(); len(got) != 0 {
		t.Errorf("%v", got)
	}
	write(t, name, "here\n")
	if got := texts(s.Poll(1)); got[0] != "here" {
		t.Errorf("%q", got)
	}
}

func TestPositionsThatAUserSets(t *testing.T) {
	c, err := Source.Config.Parse(map[string]string{"file": "/a", "topic": "t"})
	if err != nil {
		t.Fatal(err)
	}
	here := connect.Fields{"filename": "/a"}
	for _, k := range []struct {
		partition, offset connect.Fields
		want              string
	}{
		{here, connect.Fields{"position": int64(5)}, ""}, {connect.Fields{}, nil, ""},
		{here, connect.Fields{}, "contain the key 'position'"}, {here, connect.Fields{"position": "5"}, "Long value"},
		{here, connect.Fields{"position": int64(-1)}, "non-negative"}, {connect.Fields{}, connect.Fields{"position": int64(5)}, "'filename'"},
	} {
		err := Source.CheckOffsets(c, map[*connect.Partition]connect.Fields{connect.NewPartition(k.partition, nil): k.offset})
		if (err == nil) != (k.want == "") || err != nil && !strings.Contains(err.Error(), k.want) {
			t.Errorf("%v %v: %v, want %q", k.partition, k.offset, err, k.want)
		}
	}
}

func TestSinkWritesLinesAsJavaDoes(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out")
	s := connecttest.NewSink(t, Sink, map[string]string{"file": name})
	records := connecttest.Records("t", "a", "b")
	records = append(records, connect.SinkRecord{}, connect.SinkRecord{})
	records[2].Topic, records[3].Topic = "t", "t"
	records[2].Value = connect.Free(map[string]any{"b": 1.0, "a": true})
	s.Put(records...)
	s.Flush()
	if err := os.Rename(name, name+".1"); err != nil {
		t.Fatal(err)
	}
	s.Put(connecttest.Records("t", "c")...)
	s.Flush()
	s.Put(connecttest.Records("t", "d")...)
	s.Flush()
	old, _ := os.ReadFile(name + ".1")
	got, _ := os.ReadFile(name)
	if string(old) != "a\nb\n{a=true, b=1.0}\nnull\nc\n" || string(got) != "d\n" {
		t.Errorf("%q, then %q", old, got)
	}
}

func TestSinkWritesAllDigits(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out")
	s := connecttest.NewSink(t, Sink, map[string]string{"file": name})
	schema := connect.StructOf("", connect.Field{Name: "whole", Schema: connect.TimestampSchema},
		connect.Field{Name: "last", Schema: connect.TimeSchema}, connect.Field{Name: "times", Schema: connect.ArrayOf(connect.TimestampSchema)},
		connect.Field{Name: "amount", Schema: connect.Float64Schema})
	records := connecttest.Records("t", "")
	records[0].Value = connect.Struct(schema, connect.Int64Value(1000), connect.Int32Value(86399999),
		connect.ArrayValue(connect.Int64Value(1), connect.Int64Value(1).WithSubMillis(5)), connect.NumberValue([]byte("1234567890123456.78")))
	s.Put(records...)
	s.Flush()
	const want = "Struct{whole=Thu Jan 01 00:00:01 UTC 1970,last=Thu Jan 01 23:59:59.999 UTC 1970," +
		"times=[1, Thu Jan 01 00:00:00.001000005 UTC 1970],amount=1234567890123456.78}\n"
	if got, _ := os.ReadFile(name); string(got) != want {
		t.Errorf("%s", got)
	}
	if java := records[0].Value.Value.String(); strings.Contains(java, "59.999") { // StringConverter's bytes may be keys
		t.Errorf("Java's text is %s", java)
	}
}

func FuzzHead(f *testing.F) {
	f.Add("512:00000000000000ff")
	f.Fuzz(func(t *testing.T, text string) {
		if h := rotation.ParseFingerprint(text); h.Size != 0 && rotation.ParseFingerprint(h.String()) != h {
			t.Errorf("%q is %v", text, h)
		}
	})
}

// A device or a pipe takes lines too, and has nothing to sync.
func TestSinkIntoADevice(t *testing.T) {
	k := connecttest.NewSink(t, Sink, map[string]string{"file": os.DevNull})
	k.Put(connecttest.Records("lines", "one", "two")...)
	k.Flush()
}

func TestAFileThatIsGoneBeforeItsEndCountsAsSkipped(t *testing.T) {
	var skipped skiptest.Count
	name := filepath.Join(t.TempDir(), "app.log")
	s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
	write(t, name, "one\n")
	s.Poll(1)
	s.Commit()
	s.Crash()
	write(t, name, "lost\n")
	if err := os.Rename(name, name+".1.gz"); err != nil {
		t.Fatal(err)
	}
	write(t, name, "two\n")
	if got := texts(s.Poll(1)); got[0] != "two" || skipped.Load() != 1 {
		t.Errorf("read %q, with %d skipped", got, skipped.Load())
	}
}

// aged writes a file that was last changed some hours ago. It is compressed if its name says so.
func aged(t *testing.T, name, text string, hours time.Duration) {
	t.Helper()
	if strings.HasSuffix(name, ".gz") {
		var packed strings.Builder
		w := gzip.NewWriter(&packed)
		w.Write([]byte(text))
		w.Close()
		text = packed.String()
	}
	write(t, name, text)
	if err := os.Chtimes(name, time.Time{}, time.Now().Add(-hours*time.Hour)); err != nil {
		t.Fatal(err)
	}
}

// A task that is paused, or waits for Kafka, keeps its file open while later rotations compress or remove it.
func TestRotationsPassATaskThatIsBehind(t *testing.T) {
	for _, c := range []struct {
		own, between string // the names of the open file's text and of the next rotation
		want         []string
		skipped      int64
	}{
		{".2.gz", ".1", []string{"two", "three"}, 0},
		{".2", ".1", []string{"two", "three"}, 0},
		{".2.gz", ".1.gz", []string{"three"}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var skipped skiptest.Count
			name := filepath.Join(t.TempDir(), "app.log")
			aged(t, name+".3.gz", "history\n", 5)
			aged(t, name+".4", "history\n", 6)
			aged(t, name, "one\n", 4)
			s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
			s.Poll(1)
			aged(t, name+c.own, "one\n", 3)
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
			aged(t, name+c.between, "two\n", 2)
			aged(t, name, "three\n", 1)
			if got := settled(s); !slices.Equal(got, c.want) || int64(skipped.Load()) != c.skipped {
				t.Errorf("%v: read %q, with %d skipped", c, got, skipped.Load())
			}
		})
	}
}

// settled returns what comes until several grace periods have passed. It needs a bubble.
func settled(s *connecttest.Source) (got []string) {
	for range 10 {
		got = append(got, texts(s.Quiet())...)
		time.Sleep(gracePeriod)
	}
	return got
}

// Apache's rotatelogs and cronolog write to files with dates, and link the plain name to the newest.
func TestTheNameIsALinkToTheNewestFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "app.log")
		s := source1(t, name)
		for day := 1; day <= 3; day++ {
			dated, line := fmt.Sprint(name, ".2024-01-0", day), fmt.Sprint("day ", day)
			aged(t, dated, line+"\n", 0)
			os.Remove(name)
			if err := os.Link(dated, name); err != nil {
				t.Fatal(err)
			}
			if got := settled(s); !slices.Equal(got, []string{line}) {
				t.Errorf("read %q on %s", got, line)
			}
		}
	})
}

// The open file has only the header of a table, with which all its rotations begin.
func TestARotationThatBeginsAlikeIsNoCopy(t *testing.T) {
	for between, want := range map[string][]string{".1": {"head", "two", "head"}, ".1.gz": {"head"}} {
		synctest.Test(t, func(t *testing.T) {
			var skipped skiptest.Count
			name := filepath.Join(t.TempDir(), "app.csv")
			aged(t, name, "head\n", 4)
			s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
			s.Poll(1)
			aged(t, name+".2.gz", "head\n", 3)
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
			aged(t, name+between, "head\ntwo\n", 2)
			aged(t, name, "head\n", 1)
			if got := settled(s); !slices.Equal(got, want) || (skipped.Load() == 1) != (between == ".1.gz") {
				t.Errorf("%s: read %q, with %d skipped", between, got, skipped.Load())
			}
		})
	}
}

func TestARotationOfLog4jThatIsLeftOutCountsAsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skipped skiptest.Count
		dir := t.TempDir()
		name := filepath.Join(dir, "app.log")
		aged(t, filepath.Join(dir, "app-2024-01-01.log"), "history\n", 5)
		aged(t, name, "one\n", 4)
		s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
		s.Poll(1)
		if err := os.Rename(name, filepath.Join(dir, "app-2024-01-02.log")); err != nil {
			t.Fatal(err)
		}
		aged(t, filepath.Join(dir, "app-2024-01-02.log.gz"), "one\n", 3)
		aged(t, filepath.Join(dir, "app-2024-01-03.log"), "two\n", 2)
		aged(t, filepath.Join(dir, "app-2.log"), "of another program\n", 2)
		aged(t, name, "three\n", 1)
		if got := settled(s); !slices.Equal(got, []string{"three"}) || skipped.Load() != 1 {
			t.Errorf("read %q, with %d skipped", got, skipped.Load())
		}
	})
}

func TestAFileThatIsCutAndGrowsToTheSameSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "app.log")
		aged(t, name, "one\n", 2)
		s := source1(t, name)
		s.Poll(1)
		aged(t, name+".1", "one\n", 1)
		if err := os.WriteFile(name, []byte("two\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := settled(s); !slices.Equal(got, []string{"two"}) {
			t.Errorf("read %q", got)
		}
	})
}

// The task has read "head\n" of app.csv, which was written 10 hours ago, and is stopped while the files change.
func TestRotationsPassAStoppedTask(t *testing.T) {
	type file struct {
		suffix, text string
		hours        time.Duration
	}
	const renamed, kept, removed = ".2", "", "removed" // what becomes of the inode
	for _, c := range []struct {
		how, inode string
		files      []file
		want       string
		skipped    int
	}{
		{"renamed", renamed, []file{{"", "head\nb\n", 1}}, "head b", 0},
		{"renamed twice", renamed, []file{{".2", "head\na\n", 3}, {".1", "head\nb\n", 2}, {"", "head\nc\n", 1}}, "a head b head c", 0},
		{"copied and cut", kept, []file{{".1", "head\na\n", 2}, {"", "head\nb\n", 1}}, "a head b", 0},
		{"compressed", removed, []file{{".2.gz", "head\n", 10}, {".1", "head\nb\n", 2}, {"", "head\nc\n", 1}}, "head b head c", 1},
		{"compressed, and the inode is used again", kept, []file{{".1.gz", "head\na\n", 2}, {"", "head\nb\n", 1}}, "head b", 1},
		{"compressed, without headers", removed, []file{{".2.gz", "head\n", 10}, {".1", "b\n", 2}, {"", "c\n", 1}}, "b c", 1},
		{"compressed twice", removed, []file{{".3.gz", "head\na\n", 4}, {".2.gz", "b\n", 3}, {".1", "c\n", 2}, {"", "d\n", 1}}, "c d", 2},
		{"removed", removed, []file{{".1", "b\n", 2}, {"", "c\n", 1}}, "b c", 1},
		{"being compressed", renamed, []file{{".2.gz", "head\n", 10}, {"", "head\nb\n", 1}}, "head b", 0},
		{"restored", removed, []file{{"", "head\na\n", 1}}, "a", 0},
		{"restored after a rotation", removed, []file{{".1", "head\n", 10}, {"", "b\n", 1}}, "b", 0},
		{"saved", kept, []file{{".1", "head\na\n", 2}, {".1.gz", "head\na\n", 2}, {"", "head\na\nb\n", 1}}, "a b", 0},
	} {
		t.Run(c.how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var skipped skiptest.Count
				name := filepath.Join(t.TempDir(), "app.csv")
				aged(t, name+".8", "head\nhistory\n", 11)
				aged(t, name+".9.gz", "head\nhistory\n", 12)
				aged(t, name, "head\n", 10)
				s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
				s.Poll(1)
				s.Commit()
				s.Crash()
				if c.inode != kept {
					if err := os.Rename(name, name+c.inode); err != nil {
						t.Fatal(err)
					}
				}
				for _, f := range c.files {
					os.Truncate(name+f.suffix, 0)
					aged(t, name+f.suffix, f.text, f.hours)
				}
				if got := strings.Join(settled(s), " "); got != c.want || int(skipped.Load()) != c.skipped {
					t.Errorf("read %q with %d skipped, want %q with %d", got, skipped.Load(), c.want, c.skipped)
				}
			})
		})
	}
}

// Kafka's worker stores only the position. Earlier releases add the head.
func TestPositionsWithoutAnInode(t *testing.T) {
	head := rotation.Head([]byte("one\n")).String()
	for _, c := range []struct {
		at                  connect.Fields
		rotated, live, want string
	}{
		{connect.Fields{"position": int64(4)}, "one\nold\n", "one\ntwo\n", "two"},
		{connect.Fields{"position": int64(4), "head": head}, "one\nold\n", "one\ntwo\n", "two"},
		{connect.Fields{"position": int64(4), "head": head}, "one\ntwo\n", "new\n", "two new"},
		{connect.Fields{"position": int64(4), "head": head}, "old\n", "new\n", "new"},
	} {
		synctest.Test(t, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "app.log")
			aged(t, name+".1", c.rotated, 2)
			aged(t, name, c.live, 1)
			class := Source
			class.Open = func(_ context.Context, config connect.Config, task *connect.SourceContext) (connect.SourceTask, error) {
				s, err := openSource(config, task, nil)
				s.(*source).resume(c.at)
				return s, err
			}
			s := connecttest.NewSource(t, class, map[string]string{"file": name, "topic": "lines"})
			if got := strings.Join(settled(s), " "); got != c.want {
				t.Errorf("%v: read %q", c, got)
			}
		})
	}
}

// The open file still fits after the cut, because it begins with the same header again.
func TestACopyAndCutPassesAPausedTask(t *testing.T) {
	for _, c := range []struct {
		suffix, copied, live, want string
		skipped                    int
	}{
		{".1", "head\na\n", "head\nb\n", "a head b", 0},
		{".1", "head\na\n", "head\n", "a head", 0},
		{".1.gz", "head\na\n", "head\nb\n", "head b", 1},
		{".1", "head\na\n", "head\na\nb\n", "a b", 0}, // it was not cut
	} {
		synctest.Test(t, func(t *testing.T) {
			var skipped skiptest.Count
			name := filepath.Join(t.TempDir(), "app.csv")
			aged(t, name+".2", "head\nhistory\n", 4)
			aged(t, name, "head\n", 3)
			s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
			s.Poll(1)
			time.Sleep(time.Minute)
			aged(t, name+c.suffix, c.copied, 2)
			if err := os.Truncate(name, 0); err != nil {
				t.Fatal(err)
			}
			aged(t, name, c.live, 1)
			if got := strings.Join(settled(s), " "); got != c.want || int(skipped.Load()) != c.skipped {
				t.Errorf("%+v: read %q with %d skipped", c, got, skipped.Load())
			}
		})
	}
}

// All files begin with a banner that is longer than the head. The rotation before gets a late line, or is compressed late.
func TestAnEarlierRotationThatChangesIsNotReadAgain(t *testing.T) {
	banner := text(numbered(0, 40))
	for how := range 8 {
		packed, down, rotated := how&1 != 0, how&2 != 0, how&4 != 0
		synctest.Test(t, func(t *testing.T) {
			var skipped skiptest.Count
			name := filepath.Join(t.TempDir(), "app.log")
			aged(t, name, banner+"one\n", 4)
			s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
			s.Poll(41)
			if s.Commit(); down {
				s.Crash()
			}
			time.Sleep(time.Minute)
			aged(t, name+map[bool]string{false: ".2", true: ".2.gz"}[packed], banner+"history\nlate\n", 3)
			aged(t, name, "two\n", 2)
			want := []string{"two"}
			if rotated {
				if err := os.Rename(name, name+".1"); err != nil {
					t.Fatal(err)
				}
				aged(t, name, "three\n", 1)
				want = append(want, "three")
			}
			if got := settled(s); !slices.Equal(got, want) || skipped.Load() != 0 {
				t.Errorf("packed=%t down=%t rotated=%t: read %d lines, %.20q, with %d skipped", packed, down, rotated, len(got),
					got[:min(len(got), 3)], skipped.Load())
			}
		})
	}
}

// The task has read nothing of the live file, so every text fits it.
func TestACopyAndCutOfAFileThatWasEmpty(t *testing.T) {
	for _, c := range []struct {
		suffix, copied, live, want string
		skipped                    int
	}{
		{".1", "a\nb\n", "c\n", "a b c", 0},
		{".1", "a\nb\n", "", "a b", 0},
		{".1.gz", "a\nb\n", "c\n", "c", 1},
		{".1", "a\n", "a\nb\n", "a b", 0},    // it was not cut
		{".2", "late\n", "c\n", "late c", 0}, // the file before gets a late line
		{".2.gz", "before\n", "c\n", "c", 0}, // or is compressed late
	} {
		synctest.Test(t, func(t *testing.T) {
			var skipped skiptest.Count
			name := filepath.Join(t.TempDir(), "app.log")
			aged(t, name, "before\n", 4)
			s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
			s.Poll(1)
			if err := os.Rename(name, name+".2"); err != nil {
				t.Fatal(err)
			}
			aged(t, name, "", 3)
			settled(s)
			time.Sleep(time.Minute)
			aged(t, name+c.suffix, c.copied, 2)
			aged(t, name, c.live, 1)
			if got := strings.Join(settled(s), " "); got != c.want || int(skipped.Load()) != c.skipped {
				t.Errorf("%+v: read %q with %d skipped", c, got, skipped.Load())
			}
		})
	}
}

// logrotate's delaycompress packs a file at the second rotation, which a paused task sleeps through.
func TestLateLinesThatWereCompressedCountAsSkipped(t *testing.T) {
	for text, want := range map[string]int64{"first\n": 0, "first\nlate\n": 1} {
		synctest.Test(t, func(t *testing.T) {
			var skipped skiptest.Count
			name := filepath.Join(t.TempDir(), "app.log")
			s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
			rotate := func() {
				if err := os.Rename(name, name+".1"); err != nil {
					t.Fatal(err)
				}
				aged(t, name, "", 0)
			}
			aged(t, name, "first\n", 0)
			s.Poll(1)
			rotate()
			settled(s)
			os.Remove(name + ".1")
			aged(t, name+".2.gz", text, 0)
			time.Sleep(time.Second)
			aged(t, name, "new\n", 0)
			rotate()
			if got := settled(s); !slices.Equal(got, []string{"new"}) || int64(skipped.Load()) != want {
				t.Errorf("%q: read %q with %d skipped, want %d", text, got, skipped.Load(), want)
			}
		})
	}
}

// A writer keeps the renamed file until it is told to open the new one, which may take long.
func TestARotatedFileChangesAfterTheTaskHasLeftIt(t *testing.T) {
	for steps, want := range map[string]string{
		"late settle":                   "late",
		"late new":                      "late new",
		"late settle late new":          "late late new",
		"late settle rotate settle new": "late new",
		"late rotate settle new":        "late new",
		"rotate settle late new":        "late new",
		"new settle late rotate new":    "new late new",
		"late new rotate":               "late new",
		"late new rotate new":           "late new new",
		"new late rotate":               "new late",
		"late settle restart new":       "late new",
		"backup settle new":             "new",
	} {
		synctest.Test(t, func(t *testing.T) {
			var skipped skiptest.Count
			name := filepath.Join(t.TempDir(), "app.log")
			s := connecttest.NewSource(t, skipped.Source(Source), map[string]string{"file": name, "topic": "lines"})
			aged(t, name, "first\n", 0)
			s.Poll(1)
			var got []string
			rotations := 0
			for step := range strings.FieldsSeq("rotate settle " + steps + " settle") {
				time.Sleep(time.Second)
				switch step {
				case "settle":
					got = append(got, settled(s)...)
				case "new":
					aged(t, name, "new\n", 0)
				case "late":
					aged(t, fmt.Sprint(name, ".", rotations), "late\n", 0)
				case "backup":
					aged(t, name+".1.bak", "first\n", 0)
				case "restart":
					s.Commit()
					s.Crash()
				case "rotate":
					os.Rename(name+".1", name+".2")
					if err := os.Rename(name, name+".1"); err != nil {
						t.Fatal(err)
					}
					rotations++
					aged(t, name, "", 0)
				}
			}
			if got := strings.Join(got, " "); got != want || skipped.Load() != 0 {
				t.Errorf("%s: read %q with %d skipped, want %q", steps, got, skipped.Load(), want)
			}
		})
	}
}

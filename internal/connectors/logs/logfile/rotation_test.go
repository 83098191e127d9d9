//go:build unix

package logfile

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connect/skiptest"
)

// rotate does what logrotate does with app.log, and calls between after each step.
func (l *logs) rotate(copyAndCut, compress bool, between func()) {
	for i := 12; i > 0; i-- {
		for _, end := range []string{"", ".gz"} {
			os.Rename(l.path(fmt.Sprint("app.log.", i, end)), l.path(fmt.Sprint("app.log.", i+1, end)))
		}
	}
	between()
	if text := l.text("app.log"); copyAndCut {
		l.write("app.log.1", text[:len(text)/3])
		between()
		l.write("app.log.1", text[len(text)/3:])
		between()
		l.cut("app.log")
	} else {
		l.rename("app.log", "app.log.1")
		between()
		l.write("app.log", "")
	}
	between()
	if !compress {
		return
	}
	info, err := os.Stat(l.path("app.log.1"))
	l.must(err)
	text := packed(l.text("app.log.1"))
	l.write("app.log.1.gz", text[:len(text)/2])
	between()
	l.write("app.log.1.gz", text[len(text)/2:])
	l.touch("app.log.1.gz", info.ModTime())
	between()
	l.remove("app.log.1")
}

func TestRotations(t *testing.T) {
	for _, paths := range []string{"$/app.log", "$/app.log*"} {
		for how := range 8 {
			copyAndCut, compress, down := how&1 != 0, how&2 != 0, how&4 != 0
			t.Run(fmt.Sprintf("%s copytruncate=%t compress=%t down=%t", paths[2:], copyAndCut, compress, down), func(t *testing.T) {
				inBubble(t, []string{"paths", paths}, func(l *logs) {
					l.write("app.log-2.bak", "") // it has the name of no rotation
					l.write("app.log.1.gz", packed("history\n"))
					time.Sleep(time.Hour)
					l.write("app.log", lined(numbered(0, 100)))
					if l.expect(numbered(0, 100)...); down {
						l.Crash()
					}
					for from := 100; from < 700; from += 200 { // more than before, so that the old position lies within
						l.write("app.log", lined(numbered(from, from+200)))
						l.rotate(copyAndCut, compress, func() {})
					}
					l.write("app.log", lined(numbered(700, 900)))
					l.expect(numbered(100, 900)...)
					time.Sleep(linger)
					l.expect()
					l.expect()
					l.Crash()
					l.expect()
				})
			})
		}
	}
}

// The task reads, commits and crashes at random steps of random rotations. What it has committed has each line once. LOGFILE_SEEDS has more runs.
func TestEveryLineComesOnce(t *testing.T) {
	seeds, _ := strconv.Atoi(os.Getenv("LOGFILE_SEEDS"))
	for seed := range uint64(max(seeds, 12)) {
		inBubble(t, []string{"paths", []string{"$/app.log", "$/app.log*"}[seed%2]}, func(l *logs) {
			random := rand.New(rand.NewPCG(seed, 0))
			var got []string
			keep := func(events []event) {
				for _, e := range events {
					got = append(got, e.Message)
				}
			}
			step := func() {
				time.Sleep([]time.Duration{0, 0, time.Second, linger}[random.IntN(4)])
				switch random.IntN(3 + int(seed%5)*2) {
				case 0:
					keep(l.decode(l.Quiet()))
					l.Commit()
				case 1:
					l.Quiet()
					l.Crash()
				}
			}
			l.write("app.log", "")
			l.expect()
			next := 0
			for range 12 {
				for range random.IntN(3) {
					more := []int{1, 3, 60}[random.IntN(3)]
					text := lined(numbered(next, next+more))
					l.write("app.log", text[:len(text)/2])
					step()
					l.write("app.log", text[len(text)/2:])
					step()
					next += more
				}
				l.rotate(random.IntN(2) == 0, random.IntN(2) == 0, step)
			}
			for range 3 {
				keep(l.events())
				time.Sleep(linger)
			}
			want := numbered(0, next)
			slices.Sort(want)
			if slices.Sort(got); !slices.Equal(got, want) {
				l.Fatalf("seed %d: %d lines came of %d, %d different ones", seed, len(got), len(want), len(slices.Compact(got)))
			}
		})
	}
}

func TestLogsThatBeginAlike(t *testing.T) {
	banner := numbered(0, 40) // longer than the head
	inBubble(t, []string{"paths", "$/*.log"}, func(l *logs) {
		l.write("app.log", lined(banner))
		l.expect(banner...)
		l.write("other.log", lined(banner)+"other\n")
		l.expect(append(banner, "other")...)
		l.write("app.log", "first\n")
		l.expect("first")
		l.Crash()
		for _, line := range []string{"second", "third"} {
			l.rotate(true, true, func() {})
			l.write("app.log", lined(banner)+line+"\n")
		}
		l.expect(slices.Concat(banner, []string{"second"}, banner, []string{"third"})...)
	})
	inBubble(t, nil, func(l *logs) { // an old file has the header, too
		l.write("app.log.1", "header\nhistory\n")
		time.Sleep(time.Hour)
		l.write("app.log", "header\n")
		l.expect("header")
		l.Crash()
		l.write("app.log", "row\n")
		l.rotate(false, true, func() {})
		l.expect("row")
	})
}

func TestACopyThatIsNeverCutIsNotRead(t *testing.T) {
	inBubble(t, []string{"paths", "$/app.log*"}, func(l *logs) {
		l.write("app.log", "one\n")
		l.expect("one")
		l.write("app.log.1", "one\n")
		l.write("app.log", "two\n")
		l.expect("two")
		l.Crash()
		l.expect()
	})
}

// The inode of a file that was empty is now that of a copy, as if it had been deleted and used again.
func TestTheInodeOfAnEmptyFileProvesNothing(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("app.log", "")
		l.expect()
		l.Crash()
		l.rename("app.log", "app.log.1")
		l.write("app.log", "one\n")
		l.write("app.log.1", "one\n")
		l.expect("one")
	})
}

// copytruncate drops the lines that are written between its copy and its cut. The source may have read them.
func TestACopyThatEndsBeforeThePosition(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("app.log", lined(numbered(0, 100)))
		l.write("app.log.1", l.text("app.log"))
		l.write("app.log", "between\n")
		l.expect(append(numbered(0, 100), "between")...)
		l.Crash()
		l.cut("app.log")
		l.write("app.log", "after\n")
		l.expect("after")
	})
}

func TestAWriterThatKeepsItsOffsetLeavesAHole(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("app.log", "one\n")
		l.expect("one")
		l.cut("app.log")
		l.write("app.log", strings.Repeat("\x00", 3*chunk)+"two\n")
		l.expect("two")
	})
}

func TestTheNamesOfLog4j(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("app.log", "one\n")
		l.expect("one")
		l.Crash()
		l.write("app.log", "two\n")
		l.rename("app.log", "app-2000-01-01.log")
		l.write("app-other.log", "of another program\n")
		l.expect("two")
		l.Crash()
		l.write("app-2000-01-01.log", "three")
		l.pack("app-2000-01-01.log", "app-2000-01-01.log.gz")
		l.expect("three")
	})
}

func TestSeveralRotationsOfLog4j(t *testing.T) {
	for _, c := range [][3]string{
		{"$/*.log", "app-2000-01-01-%d.log", ".gz"}, {"$/app.log", "app.2000-01-0%d.log", ""}, {"$/app*", "app-01-31-2000.%d.log", ".gz"},
	} {
		for _, down := range []bool{false, true} {
			inBubble(t, []string{"paths", c[0]}, func(l *logs) {
				l.write("app-1999-01-01.log.gz", packed("history\n"))
				time.Sleep(time.Hour)
				l.write("app.log", lined(numbered(0, 100)))
				l.expect(numbered(0, 100)...)
				l.write("app-2.log.gz", packed("of another program\n"))
				l.write("app-2-2000-01-01.log.gz", packed("of another program\n"))
				if down {
					l.Crash()
				}
				for n := 1; n <= 3; n++ {
					name := fmt.Sprintf(c[1], n)
					l.write("app.log", lined(numbered(100*n, 100*n+100)))
					l.rename("app.log", name)
					if l.write("app.log", ""); !down {
						l.expect(numbered(100*n, 100*n+100)...)
					}
					if c[2] != "" {
						l.pack(name, name+c[2])
					}
					time.Sleep(time.Second)
				}
				if down {
					l.expect(numbered(100, 400)...)
				}
				for range 2 {
					time.Sleep(linger)
					l.expect()
					l.Crash()
					l.expect()
				}
			})
		}
	}
}

// eventLog keeps the events of a task.
type eventLog struct {
	testing.TB
	text strings.Builder
}

func (e *eventLog) Log(args ...any) { fmt.Fprintln(&e.text, args...) }

func TestCompressedFilesThatAreNotReadAreNamed(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		events := &eventLog{TB: l.T}
		l.Source = connecttest.NewSource(events, Source, l.props("paths", "$/*", "exclude", "unwanted*"))
		l.write("app.log.9.zst", "history")
		l.write("app.log", "")
		time.Sleep(time.Hour)
		l.expect()
		l.write("app.log", "one\n")
		named := map[string]bool{"other.gz": true, "app-1.log.gz": true, "app.log.1.zst": true, "app.log.2.gz": false, "unwanted.gz": false}
		for name := range named {
			l.write(name, packed(""))
		}
		l.expect("one")
		named["app.log.9.zst"] = false
		for name, want := range named {
			if strings.Contains(events.text.String(), name) != want {
				t.Errorf("%s is named: %t, in\n%s", name, !want, &events.text)
			}
		}
	})
}

// The kubelet rotates the target of a link. The events keep the path of the link.
func TestTheLogOfAContainer(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("pod/0.log", "one\n")
		l.must(os.Symlink(l.path("pod/0.log"), l.path("app.log")))
		l.expect("one")
		l.Crash()
		for _, line := range []string{"two", "three"} {
			l.write("pod/0.log", line+"\n")
			l.pack("pod/0.log", fmt.Sprintf("pod/0.log.20000101-00000%d.gz", len(line)))
		}
		l.write("pod/0.log", "four\n")
		var got []string
		for _, e := range l.events() {
			got = append(got, e.Message+strings.TrimPrefix(e.Log.File.Path, l.dir))
		}
		if want := []string{"two/app.log", "three/app.log", "four/app.log"}; !slices.Equal(got, want) {
			l.Errorf("%q, want %q", got, want)
		}
	})
}

func TestLargeAndDamagedCompressedFiles(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		l.write("app.log", lined(numbered(0, 3000)))
		l.expect(numbered(0, 3000)...)
		l.Crash()
		l.write("app.log", lined(numbered(3000, 9000)))
		l.rotate(false, true, func() {})
		l.must(os.Truncate(l.path("app.log.1.gz"), int64(len(l.text("app.log.1.gz"))-4)))
		l.expect(numbered(3000, 9000)...)
	})
}

func TestAnExcludedFileWithADateIsNotRead(t *testing.T) {
	inBubble(t, []string{"paths", "$/*.log", "exclude", "app-*.log,*.gz"}, func(l *logs) {
		l.write("app.log", "one\n")
		l.expect("one")
		l.write("app-2000-01-01.log", "excluded\n")
		l.write("app-2000-01-02.log.gz", packed("excluded, and packed\n"))
		l.write("app.2000-01-03.log.gz", packed("rotated\n"))
		l.expect("rotated")
	})
}

// An earlier release has read the text of such a copy under the live name, and has no position for the copy.
func TestAnUpgradeDoesNotReadDatedCopiesAgain(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		earlier, class := true, Source
		class.Open = func(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			task, err := Source.Open(ctx, c, t)
			if err == nil && earlier {
				delete(task.(*source).started.At, "datedSince")
			}
			return task, err
		}
		l.Source = connecttest.NewSource(l.T, class, l.props())
		l.write("app.log", "one\n")
		l.expect("one")
		copied := time.Now()
		l.cut("app.log")
		l.expect()
		time.Sleep(memory)
		l.expect()
		l.Crash()
		l.write("app-20000101.log", "one\n")
		l.touch("app-20000101.log", copied)
		earlier = false
		l.expect()
		l.Crash()
		l.write("app-20000102.log", "two\n")
		time.Sleep(time.Hour)
		l.expect("two")
	})
}

func TestAFileThatIsGoneBeforeItsEndCountsAsSkipped(t *testing.T) {
	rotate := func(l *logs) {
		l.pack("app.log", "app.log.1.gz")
		l.write("app.log", "two\n")
		l.expect("two")
		time.Sleep(2 * linger)
		l.expect()
	}
	for name, c := range map[string]struct {
		do   func(*logs)
		want int64
	}{
		"while no task runs": {func(l *logs) { l.Crash(); l.write("app.log", "lost\n"); l.rename("app.log", "app.log.1.zst") }, 1},
		"cut within a line":  {func(l *logs) { l.write("app.log", "lo"); l.expect(); l.cut("app.log") }, 1},
		"cut with a backlog": {func(l *logs) {
			l.write("app.log", strings.Repeat(strings.Repeat("x", 999)+"\n", 300))
			l.Poll(1)
			l.cut("app.log")
			l.Quiet()
		}, 1},
		"cut at its end":          {func(l *logs) { l.cut("app.log") }, 0},
		"an old rotation":         {func(l *logs) { rotate(l); l.remove("app.log.1.gz") }, 0},
		"an old one with no task": {func(l *logs) { rotate(l); l.Crash(); l.remove("app.log.1.gz") }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, nil, func(l *logs) {
				var skipped skiptest.Count
				l.Source = connecttest.NewSource(l.T, skipped.Source(Source), l.props())
				l.write("app.log", "one\n")
				l.expect("one")
				c.do(l)
				if l.expect(); skipped.Load() != c.want {
					l.Errorf("%d skipped, want %d", skipped.Load(), c.want)
				}
			})
		})
	}
}

// cronolog and many logging libraries write to files with dates, and point a symbolic link to the newest.
func TestTheNameIsALinkToTheNewestFile(t *testing.T) {
	for _, dated := range []string{"app.log.2000-01-0%d", "app-2000-01-0%d.log", "days/app.log-2000010%d"} {
		for _, compress := range []bool{false, true} {
			inBubble(t, nil, func(l *logs) {
				day := 1
				l.write(fmt.Sprintf(dated, day), "history\n")
				time.Sleep(time.Hour)
				next := func(line string) {
					day++
					l.write(fmt.Sprintf(dated, day), line+"\n")
					os.Remove(l.path("app.log"))
					l.must(os.Symlink(fmt.Sprintf(dated, day), l.path("app.log")))
					if before := fmt.Sprintf(dated, day-1); compress {
						l.pack(before, before+".gz")
					}
				}
				next("one")
				l.expect("one")
				next("two")
				l.expect("two")
				l.Crash()
				next("three")
				next("four")
				var got []string
				for _, e := range l.events() {
					got = append(got, e.Message+strings.TrimPrefix(e.Log.File.Path, l.dir))
				}
				if slices.Sort(got); !slices.Equal(got, []string{"four/app.log", "three/app.log"}) {
					l.Errorf("%s: %q came", dated, got)
				}
				l.write(filepath.Join(filepath.Dir(dated), "app.log.1"), l.text("app.log")) // a copy
				l.write("app.log", "fi")
				for range 2 {
					time.Sleep(linger)
					l.expect()
					l.Crash()
					l.expect()
					time.Sleep(gracePeriod)
					l.expect()
				}
				l.write("app.log", "ve\n")
				l.expect("five")
			})
		}
	}
}

// changePaths gives l a source that opens with the paths that the result points to.
func (l *logs) changePaths(first string) *string {
	class := Source
	class.Open = func(ctx context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
		return Source.Open(ctx, c.With("paths", l.props("paths", first)["paths"]), t)
	}
	l.Source = connecttest.NewSource(l.T, class, l.props())
	return &first
}

func TestAChangeOfPathsReadsEachRotationOnce(t *testing.T) {
	inBubble(t, nil, func(l *logs) {
		paths := l.changePaths("$/app.log")
		l.write("app.log", "one\n")
		l.expect("one")
		l.Crash()
		l.rename("app.log", "app.log.2")
		l.write("app.log.1", "two\n")
		l.write("app.log", "three\n")
		l.write("other.log.1", "history\n")
		l.write("other.log", "other\n")
		time.Sleep(time.Hour)
		*paths = "$/app.log,$/other.log"
		l.expect("two", "three", "other")
	})
	inBubble(t, nil, func(l *logs) {
		paths := l.changePaths("$/app.log*")
		l.write("app.log.1", "one\n")
		l.write("app.log", "two\n")
		l.expect("one", "two")
		l.Crash()
		time.Sleep(time.Hour)
		*paths = "$/app.log"
		l.expect()
	})
}

// The task has read only the header with which all files of the log begin, and is paused or stopped while they rotate.
func TestRotationsThatShareAHeader(t *testing.T) {
	// Each way moves the text of app.log to a name, and leaves app.log empty or absent.
	ways := map[string]func(l *logs, to string){
		"renamed":        func(l *logs, to string) { l.rename("app.log", to) },
		"compressed":     func(l *logs, to string) { l.pack("app.log", to+".gz") },
		"copied and cut": func(l *logs, to string) { l.write(to, l.text("app.log")); l.cut("app.log") },
		"the inode is used again": func(l *logs, to string) {
			l.must(os.Link(l.path("app.log"), l.path("inode")))
			l.pack("app.log", to+".gz")
			l.rename("inode", "app.log")
			l.cut("app.log")
		},
	}
	for way, rotate := range ways {
		for how := range 8 {
			long, unread, down := how&1 != 0, how&2 != 0, how&4 != 0
			t.Run(fmt.Sprintf("%s long=%t unread=%t down=%t", way, long, unread, down), func(t *testing.T) {
				inBubble(t, nil, func(l *logs) {
					header := []string{"head"}
					if long {
						header = numbered(0, 40) // longer than a fingerprint
					}
					l.write("app.log.3", lined(header)+"history\n")
					time.Sleep(time.Hour)
					l.write("app.log", lined(header))
					if l.expect(header...); down {
						l.Crash()
					}
					var want []string
					if unread {
						l.write("app.log", "one\n")
						want = []string{"one"}
					}
					for i, line := range []string{"second", "the third"} {
						rotate(l, fmt.Sprint("app.log.", 2-i))
						l.write("app.log", lined(header)+line+"\n")
						want = slices.Concat(want, header, []string{line})
					}
					l.expect(want...)
					for range 2 {
						time.Sleep(linger)
						l.expect()
						l.expect()
						l.Crash()
					}
				})
			})
		}
	}
}

// The first stream knows only the header, so it fits the file of the second, too.
func TestAHeaderDoesNotTakeTheFileOfAnotherStream(t *testing.T) {
	for name, meanwhile := range map[string]func(l *logs){
		"its own file is removed": func(l *logs) {
			l.pack("app.log", "app.log.2.gz")
			l.remove("app.log.1")
		},
		"a copy gets its inode": func(l *logs) {
			l.must(os.Link(l.path("app.log.1"), l.path("inode")))
			l.pack("app.log.1", "app.log.2.gz")
			l.rename("inode", "app.log.1")
			l.write("app.log.1", "one\n")
			l.cut("app.log")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, nil, func(l *logs) {
				l.write("app.log", "head\n")
				l.expect("head")
				l.rename("app.log", "app.log.1")
				l.write("app.log", "head\none\n")
				l.expect("head", "one")
				l.Crash()
				meanwhile(l)
				l.expect()
			})
		})
	}
}

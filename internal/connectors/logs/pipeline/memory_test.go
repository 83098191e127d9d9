package pipeline

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/work"
)

const translateWords = `filter { translate { source => "k" dictionary_path => "words.csv" } }`

func limitPipelines(t *testing.T, bytes int64) *work.Pool {
	pools := work.Process()
	pools.Pipelines = work.NewPool(bytes, nil)
	t.Cleanup(work.SetProcess(pools))
	return pools.Pipelines
}

func taskIn(t *testing.T, dir string) (connect.Transform, error) {
	c, err := Transform.Config.Parse(map[string]string{"pipeline": translateWords, "directory": dir})
	if err != nil {
		t.Fatal(err)
	}
	return Transform.New(c)
}

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestTheDictionariesOfAllTasksShareOneLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool, dir := limitPipelines(t, 1<<20), t.TempDir()
		writeFile(t, filepath.Join(dir, "words.csv"), numbered(4000, "%d,a\n"))
		first, _ := taskIn(t, dir)
		second, _ := taskIn(t, dir)
		if _, err := taskIn(t, dir); !errors.Is(err, connect.ErrRetriable) || !strings.Contains(err.Error(), "lower tasks.max") {
			t.Fatalf("the third task: %v", err)
		}
		mustCompile(t, translateWords, Settings{Dir: dir}) // as a validation does
		writeFile(t, filepath.Join(dir, "words.csv"), numbered(8000, "%d,b\n"))
		for _, want := range []string{"a", "b"} { // the larger file fits when the second task has ended
			time.Sleep(5 * time.Minute)
			if got := fieldsOf(first.(*transform).Pipeline, `{"k":"1"}`, "%{k}"); got != want {
				t.Errorf("%s, want %s", got, want)
			}
			second.(io.Closer).Close()
		}
		if first.(io.Closer).Close(); pool.Used() != 0 {
			t.Errorf("%d bytes are not returned", pool.Used())
		}
	})
}

func TestNeitherAMergeNorAClosedTaskKeepsOldFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 << 20
		dir, before := t.TempDir(), liveBytes()
		writeFile(t, filepath.Join(dir, "words.csv"), "first,kept\n")
		task, _ := taskIn(t, dir)
		for i := range 4 {
			writeFile(t, filepath.Join(dir, "words.csv"), fmt.Sprintf("%d,a\nlong,%s\n", i, strings.Repeat("a", size+i)))
			time.Sleep(5 * time.Minute)
			if got := fieldsOf(task.(*transform).Pipeline, `{"k":"first"}`, "%{k}"); got != "kept" {
				t.Fatal(got)
			}
		}
		if kept := liveBytes() - before; kept > 2*size {
			t.Errorf("a dictionary of %d bytes keeps %d", size, kept)
		}
		task.(io.Closer).Close()
		if kept := liveBytes() - before; kept > size/2 {
			t.Errorf("a closed task keeps %d bytes", kept)
		}
		runtime.KeepAlive(task)
	})
}

func TestLongUserAgentsAreNotRemembered(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "agents.yml"), "os_parsers: []\ndevice_parsers: []\nuser_agent_parsers:\n- regex: 'x'\n")
	p, before := mustCompile(t, `filter { useragent { source => "message" regexes => "agents.yml" } }`, Settings{Dir: dir}), liveBytes()
	for i := range 1000 {
		p.Run(fmt.Appendf(nil, "a%04000d", i), time.Now(), Origin{})
	}
	if kept := liveBytes() - before; kept > 2<<20 {
		t.Errorf("the task keeps %d bytes", kept)
	}
	runtime.KeepAlive(p)
}

func TestALargeFileThatIsNoDatabaseIsNotRead(t *testing.T) {
	path := filepath.Join(t.TempDir(), "other")
	writeFile(t, path, "")
	tree, err := Parse("", `filter { geoip { source => "a" target => "b" } }`)
	if err := errors.Join(err, os.Truncate(path, 64<<20)); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err = Compile(tree, Settings{GeoIPDatabase: path})
	if runtime.ReadMemStats(&after); err == nil || after.TotalAlloc-before.TotalAlloc > 32<<20 {
		t.Errorf("%d bytes were allocated: %v", after.TotalAlloc-before.TotalAlloc, err)
	}
}

func TestManyWordsAreReplacedWithinALongText(t *testing.T) {
	limitPipelines(t, 4<<20)
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "words.csv"), numbered(20_000, "host-%05d.example.org,a\n"))
	p := mustCompile(t, strings.Replace(translateWords, "source", "exact => false source", 1), Settings{Dir: dir})
	if got := fieldsOf(p, `{"k":"`+numbered(20_000, "host-%05d.example.org ")+`"}`, "%{k}"); got != strings.Repeat("a ", 20_000) {
		t.Errorf("%.100s", got)
	}
}

func TestKeysWithinATextMatchAsAlternativesDo(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(limit int) (s string) {
		for range 1 + random.IntN(limit) {
			s += []string{"a", "b", "ä", "ö"}[random.IntN(4)]
		}
		return s
	}
	for range 500 {
		d, entries, keys, text := &dictionary{}, &node{}, make([]string, 6), word(20)
		for i := range keys {
			keys[i] = word(3)
			entries.put(keys[i], textValue("<"+keys[i]+">"))
		}
		err, want := d.add(nil, entries, false), regexp.MustCompile(strings.Join(keys, "|")).ReplaceAllString(text, "<$0>")
		if got := d.replaceKeys(&event{}, text); err != nil || got != want {
			t.Fatalf("%q in %s: %s, want %s: %v", keys, text, got, want, err)
		}
	}
}

func TestWhatAFilterKeepsIsCharged(t *testing.T) {
	testrun.NeedsWhole(t)
	limitPipelines(t, 1<<30)
	database := filepath.Join(t.TempDir(), "city.mmdb")
	writeFile(t, database, cityDatabase("Here"))
	for _, f := range filters {
		const copies = 50
		text := strings.Repeat(f.name+" { "+filterInputs[f.name].options+" }\n", copies)
		tree, err := Parse("", "filter {"+text+"}")
		if err != nil {
			t.Fatal(err)
		}
		settings := Settings{GeoIPDatabase: database}
		Check(tree, settings) // loads what all pipelines share
		before := liveBytes()
		p, err := Compile(tree, settings)
		if err != nil {
			t.Fatal(err)
		}
		if kept := int64(liveBytes() - before); kept > p.compiled.used*3/2+int64(16*len(text)) {
			t.Errorf("%s keeps %d bytes, and %d are charged", f.name, kept/copies, p.compiled.used/copies)
		}
		p.Close()
	}
}

func TestCompilingEndsAtTheLimit(t *testing.T) {
	limitPipelines(t, 1<<20)
	tree, err := Parse("", "filter {"+numbered(1000, `grok { match => { "message" => "%%{COMBINEDAPACHELOG} %d" } }`)+"}")
	if err != nil {
		t.Fatal(err)
	}
	p, problems := compile(tree, Settings{})
	if len(p.steps) > 20 || len(problems) != 1 || !strings.Contains(problems[0].Message, "raise --memory") {
		t.Errorf("%d filters are compiled, with the problems %.300v", len(p.steps), problems)
	}
}

func TestAGeoIPDatabaseCountsOnceForAllTasks(t *testing.T) {
	database, path := cityDatabase("Here"), filepath.Join(t.TempDir(), "city.mmdb")
	writeFile(t, path, database)
	settings := map[string]string{"pipeline": `filter { geoip { source => "ip" target => "at" } }`, "geoip.database": path}
	open := func() (connect.Transform, error) {
		c, err := Transform.Config.Parse(settings)
		if err != nil {
			t.Fatal(err)
		}
		if found := Transform.Config.Review(settings); len(found) > 0 {
			t.Fatal(found)
		}
		return Transform.New(c)
	}
	pool := limitPipelines(t, 1<<20)
	pool.TryAcquire(1<<20 - 1)
	if _, err := open(); !errors.Is(err, connect.ErrRetriable) || !strings.Contains(err.Error(), "city.mmdb") {
		t.Errorf("while other tasks have the memory: %v", err)
	}
	pool.Release(1<<20 - 1)
	first, _ := open()
	second, _ := open()
	if want := int64(len(database)) + 2*first.(*transform).compiled.used; pool.Used() != want {
		t.Errorf("two tasks have %d bytes, want %d", pool.Used(), want)
	}
	if err := errors.Join(first.(io.Closer).Close(), second.(io.Closer).Close()); err != nil || pool.Used() != 0 {
		t.Errorf("%d bytes are not returned: %v", pool.Used(), err)
	}
	writeFile(t, path, strings.Repeat("\x00", 1<<20)+database)
	if found := Transform.Config.Review(settings); len(found) != 1 || !strings.Contains(found[0].Message, "raise --memory") {
		t.Errorf("a database beyond the limit: %v", found)
	}
}

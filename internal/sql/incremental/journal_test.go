package incremental_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/sql/incremental"
)

var recordsState = flag.Bool("record-state", false, "write testdata/state-1.txt, which must not change once it is released")

// storedStatement has each kind of entry.
var storedStatement = strings.ReplaceAll(`select date_trunc('minute', rowtime) as m, g, count(distinct v) + sum(v) + max(v) as v,
		string_agg(g, '' order by v) as list from S group by 1, 2
	union all select b, g, count(*), 'session' from
		(select g, session_start('30 seconds') over (partition by g order by rowtime) as b from S) c group by 1, 2
	union all select m, g, v, 'top' from (select rowtime as m, g, v, rank() over (partition by g order by v desc) as n from S) a where n <= 2
	union all (select distinct on (g) rowtime, g, v, 'best' from S order by g, v)
	union all (select rowtime, g, v, 'limit' from S order by v limit 1)
	union all select s.rowtime, s.g, sum(t.v), 'as of' from S join table(t) for system_time as of s.rowtime on t.g = s.g group by 1, 2
	union all select null, null, count(*), 'first' from (select distinct on (g, rowtime) g from S) f`, "from S", "from s with (lateness = '10 seconds')")

// storedWorld has two halves of a history.
func storedWorld(t testing.TB) (_ *view, half int) {
	w := newWorld(t)
	w.topic("s", 1)
	w.put("t", `1={"g":"a","v":1}`, `2={"g":"b","v":2}`)
	w.add("t", 0, epoch.Add(72*time.Second), "1", `{"g":"a","v":3}`)
	w.add("t", 0, epoch.Add(78*time.Second), "2", "")
	for i, second := range []int{0, 1, 70, 75, 75, 80, 80, 66, 90, 75, 200, 30} {
		w.add("s", 0, epoch.Add(time.Duration(second)*time.Second), "", fmt.Sprintf(`{"g":"%c","v":%s}`, 'a'+i%2, []string{"1", "2.50", "1e30"}[i%3]))
	}
	v := w.follow(storedStatement, incremental.Output{})
	v.now = epoch.Add(time.Hour)
	return v, 11
}

func TestTheStateOfFormat1Opens(t *testing.T) {
	const path = "testdata/state-1.txt"
	v, half := storedWorld(t)
	v.push(half)
	v.step()
	count, checksum := v.Digest()
	header := fmt.Sprintf("%s\n%d entries with the checksum %x\n", strings.Join(v.Class().Operators, "\n"), count, checksum)
	if *recordsState {
		text := header
		for _, key := range slices.Sorted(maps.Keys(v.state)) {
			text += fmt.Sprintf("%x %x\n", key, v.state[key])
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	entries, isSame := strings.CutPrefix(string(text), header)
	if err != nil || !isSame {
		t.Fatalf("the operators or the checksum differ from those in %s (%v):\n%s", path, err, header)
	}
	clear(v.state)
	for line := range strings.Lines(entries) {
		fields := strings.Fields(line)
		key, _ := hex.DecodeString(fields[0])
		v.state[string(key)], _ = hex.DecodeString(fields[1])
	}
	v.restart()
	v.pushAll()
	v.stepAndCompare()
	v.expectLate(1)

	v.start()
	if err := v.Load(incremental.Entry{Key: []byte{0, 0}, Value: []byte{2}}); !errors.Is(err, incremental.ErrNewerFormat) {
		t.Error(err)
	}
}

// FuzzLoad replaces one entry of a state. The engine may refuse it, but must not crash.
func FuzzLoad(f *testing.F) {
	v, half := storedWorld(f)
	v.push(half)
	v.step()
	for key, value := range v.state {
		f.Add([]byte(key), value)
		f.Add([]byte(key), value[:len(value)-1])
	}
	versions := v.recordsOf("t")
	rest := v.recordsOf("s")[half-len(versions):]
	f.Fuzz(func(t *testing.T, key, value []byte) {
		feed, err := v.query.Feed(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		e, err := incremental.New(feed, v.options)
		if err != nil {
			t.Fatal(err)
		}
		for other, value := range v.state {
			if !bytes.Equal([]byte(other), key) {
				err = errors.Join(err, e.Load(incremental.Entry{Key: []byte(other), Value: value}))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		if e.Load(incremental.Entry{Key: key, Value: value}) != nil {
			return
		}
		_, _ = e.Push(1, versions)
		for _, count := range []int{0, len(rest)} {
			_, _ = e.Push(0, rest[:count])
			if step, err := e.Step(v.now, v.partitions()); err == nil {
				for c := range step.Changes {
					textOf(c.Row)
				}
			}
		}
	})
}

package store

import (
	"context"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

// javaFile is what Apache Kafka's FileOffsetBackingStore wrote for two positions.
const javaFile = "aced0005737200116a6176612e7574696c2e486173684d61700507dac1c31660d103000246000a6c6f6164466163746f724900097468726573686f6c6478703f4000000000000c770800000010000000027572" +
	"00025b42acf317f8060854e0020000787000000017" + "5b2263222c7b2266696c656e616d65223a222f79227d5d" + "7571007e00020000000e" + "7b22706f736974696f6e223a367d" +
	"7571007e000200000017" + "5b2263222c7b2266696c656e616d65223a222f78227d5d" + "7571007e00020000000e" + "7b22706f736974696f6e223a357d" + "78"

func TestFileIsTheOneOfApacheKafka(t *testing.T) {
	b, err := hex.DecodeString(javaFile)
	if err != nil {
		t.Fatal(err)
	}
	name := filepath.Join(t.TempDir(), "offsets")
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	o := NewOffsets()
	if err := OpenFile(name, o); err != nil {
		t.Fatal(err)
	}
	x, y := connect.Fields{"filename": "/x"}, connect.Fields{"filename": "/y"}
	if o.Of("c").Load(x).Int("position") != 5 || o.Of("c").Load(y).Int("position") != 6 {
		t.Errorf("positions: %v", o.Of("c").All())
	}
	err = o.Of("c").Store(context.Background(), map[*connect.Partition]connect.Fields{connect.NewPartition(x, nil): {"position": 70}, connect.NewPartition(y, nil): nil})
	if err != nil {
		t.Fatal(err)
	}
	again := NewOffsets()
	if err := OpenFile(name, again); err != nil {
		t.Fatal(err)
	}
	if all := again.Of("c").All(); len(all) != 1 || all[0].Offset.Int("position") != 70 {
		t.Errorf("after a write: %v", all)
	}
	if left, _ := filepath.Glob(name + ".*"); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func FuzzParseOffsetsFile(f *testing.F) {
	b, _ := hex.DecodeString(javaFile)
	f.Add(b)
	f.Add(b[:100])
	f.Add(formatOffsetsFile(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		data, err := ParseOffsetsFile(b)
		if err != nil {
			return
		}
		again, err := ParseOffsetsFile(formatOffsetsFile(data))
		if err != nil || len(again) != len(data) {
			t.Fatalf("%d entries became %d: %v", len(data), len(again), err)
		}
	})
}

// A worker that takes over must use the keys that it found: compaction goes by bytes.
func TestKeysOfOtherWorkersAreKept(t *testing.T) {
	o := NewOffsets()
	var wrote []Record
	o.Write = func(_ context.Context, r []Record) error { wrote = r; return nil }
	old := `["m",{"topic":"t","partition":1,"cluster":"a"}]`
	if err := o.Apply([]byte(old), []byte(`{"offset":1}`)); err != nil {
		t.Fatal(err)
	}
	p := connect.NewPartition(connect.Fields{"cluster": "a", "partition": 1, "topic": "t"}, nil)
	q := connect.NewPartition(connect.Fields{"cluster": "a", "partition": 2, "topic": "t"}, nil)
	if err := o.Of("m").Store(context.Background(), map[*connect.Partition]connect.Fields{p: {"offset": 2}, q: {"offset": 3}}); err != nil {
		t.Fatal(err)
	}
	if len(wrote) != 2 || string(wrote[1].Key) != old || string(wrote[0].Key) != `["m",{"cluster":"a","partition":2,"topic":"t"}]` {
		t.Errorf("%s", wrote)
	}
	for _, bad := range []string{"", "[]", `["a"]`, `[1,{}]`, `{"a":1}`, `["a",[]]`} {
		if err := o.Apply([]byte(bad), nil); err == nil {
			t.Errorf("the key %q was taken", bad)
		}
	}
}

func TestStatuses(t *testing.T) {
	s := NewStatuses()
	var log []string
	s.Write = func(key string, value []byte) { log = append(log, key+" "+string(value)); s.Apply(key, value) }
	task := Unit{"my-source", 0}
	s.Put(task, Status{State: Running, Worker: "a:8083", Generation: 3, Version: "1"})
	s.PutSafe(task, Status{State: Unassigned, Worker: "b:8083", Generation: 2}) // late
	if st, _ := s.Get(task); st.State != Running || st.Generation != 3 {
		t.Errorf("%+v", st)
	}
	s.PutSafe(task, Status{State: Failed, Worker: "a:8083", Generation: 2, Trace: "x"})
	s.Put(Unit{"my-source", -1}, Status{State: Paused, Worker: "a:8083"})
	s.AddTopic("my-source", "lines", 0, 5)
	s.AddTopic("my-source", "lines", 1, 6)
	want := []string{
		`status-task-my-source-0 {"state":"RUNNING","trace":null,"worker_id":"a:8083","generation":3,"version":"1"}`,
		`status-task-my-source-0 {"state":"FAILED","trace":"x","worker_id":"a:8083","generation":2,"version":null}`,
		`status-connector-my-source {"state":"PAUSED","trace":null,"worker_id":"a:8083","generation":0,"version":null}`,
		`status-topic-lines:connector-my-source {"topic":{"name":"lines","connector":"my-source","task":0,"discoverTimestamp":5}}`,
	}
	if strings.Join(log, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(log, "\n"), strings.Join(want, "\n"))
	}
	if got := s.Topics("my-source"); len(got) != 1 || got[0] != "lines" {
		t.Errorf("topics: %v", got)
	}
	s.ResetTopics("my-source")
	s.Drop(task)
	if len(s.Topics("my-source")) != 0 || len(s.Tasks("my-source")) != 0 || len(s.All()) != 1 {
		t.Errorf("left: %v %v", s.Topics("my-source"), s.All())
	}
}

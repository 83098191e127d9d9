package datagen

import (
	"slices"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
)

func props(kind, count string) map[string]string {
	return map[string]string{"kafka.topic": "t", "quickstart": kind, "max.interval": "0", "iterations": count}
}

func TestSameRecordsAfterACrash(t *testing.T) {
	for _, kind := range kinds {
		var want []string
		s := connecttest.NewSource(t, Source, props(kind, "700"))
		for _, r := range s.Poll(700) {
			if err := r.Value.Schema.Check(r.Value.Value); err != nil {
				t.Fatal(err)
			}
			if err := r.Key.Schema.Check(r.Key.Value); err != nil {
				t.Fatal(err)
			}
			want = append(want, r.Value.Text())
		}
		if more := s.Quiet(); len(more) > 0 {
			t.Errorf("%s: %d records after the last", kind, len(more))
		}
		if all := slices.Compact(slices.Sorted(slices.Values(want))); len(all) < 500 {
			t.Errorf("%s: only %d of 700 records differ", kind, len(all))
		}
		connecttest.NewSource(t, Source, props(kind, "700")).SurvivesCrashes(7, want)
	}
}

func TestOffsets(t *testing.T) {
	c, err := Source.Config.Parse(props("users", "1"))
	if err != nil {
		t.Fatal(err)
	}
	task := connect.NewPartition(connect.Fields{taskID: int64(0)}, nil)
	for _, test := range []struct {
		at   connect.Fields
		fine bool
	}{{connect.Fields{"iteration": int64(5)}, true}, {nil, true}, {connect.Fields{"iteration": "5"}, false}, {connect.Fields{"iteration": int64(-5)}, false}} {
		if err := Source.CheckOffsets(c, map[*connect.Partition]connect.Fields{task: test.at}); (err == nil) != test.fine {
			t.Errorf("%v: %v", test.at, err)
		}
	}
}

func TestKeyField(t *testing.T) {
	p := props("users", "20")
	p["schema.keyfield"] = "regionid"
	for _, r := range connecttest.NewSource(t, Source, p).Poll(20) {
		if want := r.Value.StructFields()[2].Str(); r.Key.Str() != want {
			t.Errorf("the key is %s, want %s", r.Key.Text(), want)
		}
	}
}

func TestRefusals(t *testing.T) {
	for key, value := range map[string]string{"schema.keyfield": "nothing", "schema.string": "{}", "schema.filename": "a.avsc"} {
		p := props("users", "1")
		p[key] = value
		if found := Source.Config.Review(p); len(found) != 1 || !found[0].Refused || found[0].Key != key {
			t.Errorf("%s: %v", key, found)
		}
		if _, err := Source.Config.Parse(p); err != nil {
			t.Errorf("a stored connector with %s does not run: %v", key, err)
		}
	}
}

package completeness

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestTheTextOfAState(t *testing.T) {
	const stored = "v1 topic=shop.public.t table=public.my+t version=3 epoch=2 floor=1 open=changed,dropped column=a%3Db column=c shared=true"
	want := State{Topic: "shop.public.t", Table: "public.my t", Version: 3, Epoch: 2, Floor: 1, Open: Changed | Dropped,
		Columns: []string{"a=b", "c"}, Shared: true}
	if got, err := Parse(stored + " later=1"); err != nil || !reflect.DeepEqual(got, want) || want.String() != stored {
		t.Errorf("the text gives %v (%v), and the state %s", got, err, want)
	}
	if got, _ := Parse("v1 open=later"); got.Open == 0 {
		t.Error("an unknown kind counts as no break")
	}
	for _, text := range []string{"", "v2 topic=t", "v1 floor=x", "v1 table=%"} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestWhichKeysASnapshotHasLacked(t *testing.T) {
	c := NewCheck("eu.shop.t") // of a mirror
	record := func(partition int32, offset int64, s State) {
		s.Topic, s.Table = "shop.t", "t"
		c.Record(partition, offset, s.String())
	}
	record(0, 5, State{Version: 50, Open: Truncated})
	record(0, 7, State{Version: 101, Epoch: 100, Floor: 100})
	record(1, 3, State{Version: 50, Open: Truncated}) // an older state comes later from another partition
	for name, k := range map[string]struct {
		partition         int32
		offset, timestamp int64
		gone              bool
	}{
		"before the break":                     {0, 1, 10, true},
		"after the break, with a late time":    {0, 5, 200, true},
		"of the snapshot, with an early time":  {0, 7, 10, false},
		"later, without a header":              {0, 9, 10, false},
		"in a partition without the snapshot":  {1, 3, 60, true},
		"old, in a partition without a header": {2, 0, 60, true},
		"new, in a partition without a header": {2, 1, 200, false},
	} {
		if got := c.Gone(k.partition, k.offset, k.timestamp); got != k.gone {
			t.Errorf("%s: gone is %v", name, got)
		}
	}
	if problems := c.Problems(nil); problems != nil {
		t.Error(problems)
	}
}

func TestTheFloorOfOneTableDropsNoKeyOfASharedTopic(t *testing.T) {
	c := NewCheck("t")
	c.Learn(State{Topic: "t", Table: "a", Version: 2, Epoch: 1, Floor: 1, Shared: true})
	if problems := c.Problems(nil); c.Gone(0, 0, 0) || len(problems) != 1 || !strings.Contains(problems[0], "share the topic") {
		t.Errorf("the floor is %d, and the problems are %q", c.Floor(), problems)
	}
}

func TestACopiedHeaderSaysNothingAboutAnotherTopic(t *testing.T) {
	c := NewCheck("totals")
	if _, known := c.Record(0, 0, State{Topic: "t", Table: "a", Version: 2, Floor: 1, Open: Missing}.String()); known || c.Problems(nil) != nil {
		t.Error("the header counts")
	}
}

func TestAReaderWithoutAnnouncementsLearnsWhatItLacks(t *testing.T) {
	for _, unannounced := range []bool{false, true} {
		c := NewCheck("t")
		c.unannounced = unannounced
		c.Record(0, 0, State{Topic: "t", Table: "t", Version: 1, Open: Truncated}.String())
		if got := c.Problems(nil); len(got) != 1 || strings.Contains(got[0], Topic) != unannounced {
			t.Errorf("unannounced is %t: %q", unannounced, got)
		}
	}
}

func TestARestoredTopicKeepsTheBreaksOfItsOriginal(t *testing.T) {
	original, restored, recreated := kadm.TopicID{0: 0xff, 15: 7}, kadm.TopicID{0: 1, 15: 7}, kadm.TopicID{0: 1, 15: 8}
	a := Announcement{State{Topic: "t", Table: "t", Version: 3, Epoch: 2, Floor: 2}, original.String()}
	for id, want := range map[kadm.TopicID][2]int{original: {0, 2}, restored: {1, 0}, recreated: {0, 0}} {
		c := NewCheck("t")
		c.learnAnnounced(a, id)
		if got := [2]int{len(c.Problems(nil)), int(c.Floor())}; got != want {
			t.Errorf("%s: the problems and the floor are %v, want %v", id, got, want)
		}
		if c.Record(0, 9, a.State.String()); c.Problems(nil) != nil || c.Floor() != 2 {
			t.Errorf("%s: after the snapshot's last record, the floor is %d, with %q", id, c.Floor(), c.Problems(nil))
		}
	}
}

func TestALaterBreakOfAnotherSourceWithTheSameTable(t *testing.T) {
	ended := State{Topic: "t", Table: "t", Version: 101, Epoch: 100, Floor: 100}
	other := State{Topic: "t", Table: "t", Version: 200, Open: Changed, Columns: []string{"unread"}}
	c := NewCheck("t")
	c.Record(0, 0, ended.String())
	if epoch, _ := c.Record(1, 0, other.String()); epoch < c.Floor() || c.Gone(1, 0, 200) {
		t.Errorf("a row that is newer than the snapshot is gone, with the epoch %d", epoch)
	}

	ended.Shared = true
	for _, states := range [][]State{{ended, other}, {other, ended}} {
		c = NewCheck("t")
		c.Learn(states[0])
		c.Learn(states[1])
		if problems := c.Problems(func(string) bool { return false }); c.Floor() != 0 || len(problems) != 1 {
			t.Errorf("the floor of a shared topic is %d, and the problems are %q", c.Floor(), problems)
		}
	}
}

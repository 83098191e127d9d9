package completeness

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestTheTextOfAState(t *testing.T) {
	const stored = "v1 topic=shop.public.t table=public.my+t writer=o.s.c since=1 version=3 epoch=2 floor=1 heir=true open=changed,dropped " +
		"column=a%3Db column=c shared=true"
	want := State{Topic: "shop.public.t", Table: "public.my t", Writer: "o.s.c", Since: 1, Heir: true, Version: 3, Epoch: 2, Floor: 1, Open: Changed | Dropped,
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

// The writer o.s.c has named itself since the time 50, and its snapshot has begun at 100.
func TestTheFateOfARow(t *testing.T) {
	open := State{Topic: "shop.t", Table: "t", Writer: "o.s.c", Since: 50, Version: 70, Open: Truncated}
	for name, r := range map[string]struct {
		writer, state string
		timestamp     int64
		isNew         bool             // the connector had no offset
		others        map[Writer]int64 // further records
		want          Fate
	}{
		"before the break, with a late time":   {writer: "o.s.c 60", timestamp: 200, want: Gone},
		"after the break, with a late time":    {writer: "o.s.c 60", state: open.String(), timestamp: 200, want: Gone},
		"of a later task, with an early time":  {writer: "o.s.c 110", timestamp: 10, want: Kept},
		"of another server":                    {writer: "o.x.d 10", timestamp: 10, want: Kept},
		"of another table":                     {writer: "p.s.d 10", timestamp: 10, want: Kept},
		"of a stopped predecessor":             {writer: "o.s.d 10", timestamp: 10, isNew: true, want: Gone},
		"of a running twin":                    {writer: "o.s.d 10", timestamp: 10, others: map[Writer]int64{"o.s.d": 60}, want: Unknown},
		"of a twin, after the snapshot":        {writer: "o.s.d 10", timestamp: 100, want: Kept},
		"from before the upgrade":              {writer: "o", timestamp: 10, others: map[Writer]int64{"p": 10, "p.x.d": 60}, want: Gone},
		"of an old source with another prefix": {writer: "p", timestamp: 10, want: Kept},
		"older than a new connector":           {writer: "o", timestamp: 10, isNew: true, want: Unknown},
		"of an old source that still writes":   {writer: "o", timestamp: 10, others: map[Writer]int64{"o": 60}, want: Unknown},
		"of one of two upgraded sources":       {writer: "o", timestamp: 10, others: map[Writer]int64{"o.x.d": 60}, want: Unknown},
		"unwrapped, from before the upgrade":   {writer: string(NoOrigin), timestamp: 10, others: map[Writer]int64{"o.s.c": 60}, want: Gone},
		"unwrapped, beside another source":     {writer: string(NoOrigin), timestamp: 10, others: map[Writer]int64{"p.x.d": 60}, want: Unknown},
		"with an unread origin":                {timestamp: 10, want: Unknown},
	} {
		c := NewCheck("eu.shop.t") // of a mirror
		ended := State{Topic: "shop.t", Table: "t", Writer: "o.s.c", Since: 50, Heir: !r.isNew, Version: 101, Epoch: 100, Floor: 100}
		ofSnapshot := c.Record("o.s.c 60", ended.String())
		m := c.Record(r.writer, r.state) // an older state comes later from another partition
		c.Saw(m.Writer, r.timestamp)
		for w, at := range r.others {
			c.Saw(w, at)
		}
		if got := c.Fate(*m, r.timestamp); got != r.want || c.Fate(*ofSnapshot, 0) != Kept || c.Problems(nil) != nil {
			t.Errorf("%s: the fate is %d, and the problems are %q", name, got, c.Problems(nil))
		}
	}
}

func TestTheFloorOfOneTableDropsNoKeyOfASharedTopic(t *testing.T) {
	c := NewCheck("t")
	c.Learn(State{Topic: "t", Table: "a", Version: 2, Epoch: 1, Floor: 1, Shared: true})
	if problems := c.Problems(nil); c.Fate(Mark{}, 0) != Kept || len(problems) != 1 || !strings.Contains(problems[0], "share the topic") {
		t.Errorf("the fate is %d, and the problems are %q", c.Fate(Mark{}, 0), problems)
	}
}

func TestACopiedHeaderSaysNothingAboutAnotherTopic(t *testing.T) {
	c := NewCheck("totals")
	if m := c.Record("", State{Topic: "t", Table: "a", Version: 2, Floor: 1, Open: Missing}.String()); m.Epoch != 0 || c.Problems(nil) != nil {
		t.Error("the header counts")
	}
}

func TestAReaderWithoutAnnouncementsLearnsWhatItLacks(t *testing.T) {
	for _, unannounced := range []bool{false, true} {
		c := NewCheck("t")
		c.unannounced = unannounced
		c.Record("", State{Topic: "t", Table: "t", Version: 1, Open: Truncated}.String())
		if got := c.Problems(nil); len(got) != 1 || strings.Contains(got[0], Topic) != unannounced {
			t.Errorf("unannounced is %t: %q", unannounced, got)
		}
	}
}

func TestARestoredTopicKeepsTheBreaksOfItsOriginal(t *testing.T) {
	original, restored, recreated := kadm.TopicID{0: 0xff, 15: 7}, kadm.TopicID{0: 1, 15: 7}, kadm.TopicID{0: 1, 15: 8}
	a := Announcement{State{Topic: "t", Table: "t", Version: 3, Epoch: 2, Floor: 2}, original.String()}
	for id, want := range map[kadm.TopicID][2]bool{original: {false, true}, restored: {true, false}, recreated: {}} {
		c := NewCheck("t")
		c.learnAnnounced(a, id)
		if got := [2]bool{c.Problems(nil) != nil, c.HasFloor()}; got != want {
			t.Errorf("%s: the problems and the floor are %v, want %v", id, got, want)
		}
		if c.Record("", a.State.String()); c.Problems(nil) != nil || !c.HasFloor() {
			t.Errorf("%s: after the snapshot's last record, there is a floor: %t, with %q", id, c.HasFloor(), c.Problems(nil))
		}
	}
}

func TestAReplacedConnectorsBreakEndsWithTheSnapshotOfItsSuccessor(t *testing.T) {
	former := State{Topic: "t", Table: "t", Writer: "o.s.old", Version: 5, Open: Truncated}
	for _, c := range []struct {
		next State
		want int
	}{
		{State{Writer: "o.s.new", Since: 10, Version: 21, Epoch: 20, Floor: 20}, 0},
		{State{Writer: "o.s.new", Since: 10, Version: 21, Epoch: 20}, 1},
		{State{Writer: "o.other.new", Since: 10, Version: 21, Epoch: 20, Floor: 20}, 1},
	} {
		check := NewCheck("t")
		c.next.Topic, c.next.Table = "t", "t"
		check.Learn(c.next)
		check.Learn(former)
		if got := check.Problems(nil); len(got) != c.want {
			t.Errorf("%s: the problems are %q", c.next, got)
		}
	}
}

func TestTheTextOfAWriter(t *testing.T) {
	w := Origin("shop", "db", "public.t").Named(ServerPart("7", "localhost:5432"), "abc")
	if got := w.Header(5); got != "dd296bbb.f3838b62455c.abc 5" || w.origin() != Origin("shop", "db", "public", "t") ||
		Origin("shop", "db", "", "t") != Origin("shop", "", "db.t") {
		t.Errorf("the header is %q", got)
	}
}

package finding

import (
	"strconv"
	"testing"
	"time"
)

func lagging(topic string, from, to int) (list []Finding) {
	for p := from; p < to; p++ {
		list = append(list, New(PartitionUnderReplicated, Subject("topic", topic, "partition", strconv.Itoa(p)), "it lags"))
	}
	return list
}

func TestAMuteHoldsUntilItsFindingsGetWorse(t *testing.T) {
	notes := lagging("a", 0, 2)
	notes[0].Severity = Note
	notes[1].Severity = Note
	worse := lagging("a", 0, 2)
	worse[1].Severity = Error
	crowded := func(from, to int) []Finding { return append(lagging("a", from, to), lagging("b", 0, 50)...) }
	for name, c := range map[string]struct {
		subject       string
		before, after []Finding
		later         time.Duration
		muted         int
	}{
		"the same":                    {"", lagging("a", 0, 2), lagging("a", 0, 2), 0, 2},
		"fewer":                       {"", lagging("a", 0, 2), lagging("a", 1, 2), 0, 1},
		"expired":                     {"", lagging("a", 0, 2), lagging("a", 0, 2), time.Hour, 0},
		"more":                        {"", lagging("a", 0, 2), lagging("a", 0, 3), 0, 0},
		"as many, but others":         {"", lagging("a", 0, 2), lagging("a", 2, 3), 0, 0},
		"more severe":                 {"", lagging("a", 0, 2), worse, 0, 0},
		"a note that is over":         {"", notes, lagging("a", 0, 2), 0, 2},
		"in advance":                  {"", nil, lagging("a", 0, 50), 0, 50},
		"one topic":                   {"topic/a", lagging("a", 0, 2), append(lagging("a", 0, 2), lagging("ab", 0, 5)...), 0, 2},
		"another code":                {"", nil, []Finding{New(NodeDown, "node/1", "")}, 0, 0},
		"more than a list names":      {"topic/a", Shorten(lagging("a", 0, 50)), lagging("a", 0, 50), 0, 50},
		"more than a list has summed": {"topic/a", Shorten(lagging("a", 0, 50)), lagging("a", 0, 51), 0, 0},
		"the same among many":         {"topic/a", Shorten(crowded(0, 2)), crowded(0, 2), 0, 2},
		"more among many":             {"topic/a", Shorten(crowded(0, 2)), crowded(0, 3), 0, 0},
		"others among many":           {"topic/a", Shorten(crowded(0, 2)), crowded(1, 3), 0, 0},
		"one that a list only counts": {"topic/b", Shorten(crowded(0, 30)), crowded(0, 30), 0, 50},
	} {
		m := NewMute(PartitionUnderReplicated, c.subject, time.Hour, c.before)
		m.Until = noon.Add(m.For)
		ApplyMutes(c.after, []Mute{m}, noon.Add(c.later))
		if got := Tally(c.after)[Series{c.after[0].Code, Warning, true}]; got != c.muted {
			t.Errorf("%s: %d are muted, want %d", name, got, c.muted)
		}
	}
}

func TestMutedFindingsHideNoOthers(t *testing.T) {
	list := append(lagging("a", 0, 50), lagging("b", 0, 1)...)
	ApplyMutes(list, []Mute{{Code: PartitionUnderReplicated, Subject: "topic/a", Severity: Warning, Until: noon.Add(time.Hour)}}, noon)
	short := ShortenMuted(list)
	counts := Tally(short)
	if len(short) != MaxSubjects+2 || short[0].Subject != "topic/b/partition/0" ||
		counts[Series{PartitionUnderReplicated, Warning, true}] != 50 || counts[Series{PartitionUnderReplicated, Warning, false}] != 1 {
		t.Errorf("the list is %+v", short)
	}
	if zero, ok := counts[Series{NodeDown, Warning, false}]; !ok || zero != 0 {
		t.Errorf("a code without findings has the value %d, %t", zero, ok)
	}
}

func TestTheListsOfSeveralNodesOutgrowAMuteTogether(t *testing.T) {
	first, second := lagging("a", 0, 30), lagging("b", 0, 30)
	m := NewMute(PartitionUnderReplicated, "", time.Hour, first)
	m.Until = noon.Add(m.For)
	ofB := Mute{Code: m.Code, Subject: "topic/b/partition/0", Severity: Warning, Until: noon.Add(time.Minute)}
	mutes := []Mute{ofB, m}
	ApplyMutes(first, mutes, noon)
	ApplyMutes(second, mutes, noon)
	merged := append(ShortenMuted(first), ShortenMuted(second)...)
	ApplyMutes(merged, mutes, noon)
	if loud := Tally(merged)[Series{m.Code, Warning, false}]; loud != 59 {
		t.Errorf("%d findings are not muted, want 59", loud)
	}
}

func TestAMuteThatCanCoverNothingIsRefused(t *testing.T) {
	for subject, valid := range map[string]bool{
		"": true, "node/3": true, "service/registry%2F_schemas": true, "topic/a/partition/1": true,
		"3": false, "node/3/": false, "service/registry/_schemas": false,
	} {
		_, err := ParseSubmission(Submission{Mute: new(NewMute(NodeDown, subject, time.Hour, nil))}.Bytes())
		if (err == nil) != valid {
			t.Errorf("the subject %q gives the error %v", subject, err)
		}
	}
}

func TestAPermanentMuteOutlastsNewFindings(t *testing.T) {
	behind := func(group string) Finding { return New(GroupBehind, Subject("group", group), "") }
	list := []Finding{behind("job-1"), behind("job-2"), behind("shop")}
	m := NewMute(GroupBehind, "group/job-*", MuteForever, list[:1])
	m.Until = time.Now().Add(m.For)
	ApplyMutes(list, []Mute{m}, time.Now().AddDate(5, 0, 0))
	if err := m.check(); err != nil || !Permanent(list[0].Muted) || !Permanent(list[1].Muted) || !list[2].Muted.IsZero() {
		t.Errorf("got %+v, %v", list, err)
	}
	if literal := (Mute{Code: GroupBehind, Subject: Subject("group", "job-*")}); literal.Covers(list[0]) {
		t.Error("the name of a group acts as a pattern")
	}
	if disks := NewMute(DiskFull, "", MuteForever, nil); disks.check() == nil {
		t.Error("a full disk can be muted permanently")
	}
}

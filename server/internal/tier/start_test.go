package tier

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

func TestAStartThatNoObjectConfirmsIsLogged(t *testing.T) {
	all := []string{startSuffix, indexSuffix, logSuffix}
	for name, c := range map[string]struct {
		lost  []int64
		began int64
		want  string
	}{
		"nothing is lost":                  {},
		"the start and the oldest segment": {lost: []int64{0}, want: "start=10"},
		"everything":                       {lost: []int64{0, 10, 20}, want: "start=30"},
		"the topic has just been tiered":   {lost: []int64{0, 10, 20}, began: 30},
	} {
		t.Run(name, func(t *testing.T) {
			l := (&local{began: c.began}).grow(1, 41)
			store := tiered(t, l, 30)
			for _, offset := range c.lost {
				store.take(offset, all...)
			}
			var logged strings.Builder
			tier := open(t, store)
			tier.options.Log = slog.New(slog.NewTextHandler(&logged, nil))
			load(t, tier, l)
			if got := logged.String(); strings.Contains(got, "has no .start") != (c.want != "") || !strings.Contains(got, c.want) {
				t.Errorf("the log has %q, want %q", got, c.want)
			}
		})
	}
}

// A replica that is copied anew knows no epochs before its log, and gets them from the indexes.
func TestTheFirstIndexHasTheEarlierEpochs(t *testing.T) {
	l, store := (&local{}).grow(1, 10).grow(3, 31), NewMemory()
	l.start = 10
	first := l.segment(10, 20, 3)
	first.Local = l.view()
	upload(t, load(t, open(t, store), l), first)
	l.start, l.began = 20, 20
	if epoch, end, _ := load(t, open(t, store), l).EndOffsetForEpoch(2); epoch != 1 || end != 10 {
		t.Errorf("epoch %d ends at %d, want 1 and 10", epoch, end)
	}
}

func TestRecordsThatAreStoredElsewhereAreNotSkipped(t *testing.T) {
	for name, c := range map[string]struct {
		differs, sameStore bool
		began              int64
		wantHoles          []Hole
	}{
		"another prefix":                 {differs: true, wantHoles: []Hole{{0, 30}}},
		"another spelling of the store":  {differs: true, sameStore: true},
		"the topic has just been tiered": {differs: true, began: 30},
		"the same location":              {},
	} {
		t.Run(name, func(t *testing.T) {
			l := (&local{began: c.began}).grow(1, 41)
			store := tiered(t, l, 30)
			tier := open(t, NewMemory())
			if c.sameStore {
				tier = open(t, store)
			}
			tier.options.LocationDiffers = func() bool { return c.differs }
			p := load(t, tier, l)
			if !slices.Equal(p.Holes(), c.wantHoles) {
				t.Fatalf("the holes are %v, want %v", p.Holes(), c.wantHoles)
			}
			if c.wantHoles == nil {
				return
			}
			// Uploads continue, and the refusal outlasts them and a restart.
			upload(t, p, l.segment(30, 40, 1))
			tier.options.LocationDiffers = nil
			p = load(t, tier, l)
			if _, _, err := read(p, 0, 1<<20, true); !errors.Is(err, ErrDamaged) || p.Start() != 0 {
				t.Errorf("the partition begins at %d, and a read at 0 returns %v", p.Start(), err)
			}
			if got := readAll(t, p, 30, 1<<20); !bytes.Equal(got, l.bytes(30, 40)) {
				t.Error("the uploaded segment is not served")
			}
		})
	}
}

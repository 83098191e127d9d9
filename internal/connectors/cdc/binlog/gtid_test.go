package binlog

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var uuids = strings.NewReplacer("@", "3e11fa47-71ca-11e1-9e33-c80aa9429562", "#", "fe11fa47-71ca-11e1-9e33-c80aa9429562")

func setOf(t *testing.T, text string) GTIDSet {
	s, err := ParseGTIDSet(uuids.Replace(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTextsOfSets(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "#:7,\n@:4-5:1-3:9": "@:1-5:9,#:7", "@:B:1:a:2-3,@:1,#:a:1": "@:1:a:2-3:b:1,#:a:1", "2-1-5, 0-9-7,0-1-3": "0-9-7,2-1-5",
	} {
		if got := setOf(t, text).String(); got != uuids.Replace(want) {
			t.Errorf("%q is %q", text, got)
		}
	}
	for _, text := range []string{"@", "@:", "@:0", "@:3-2", "@:1-", "x:1", "@:9223372036854775808", "1-2", "1-2-x", "@:1,0-1-1"} {
		if s, err := ParseGTIDSet(uuids.Replace(text)); err == nil {
			t.Errorf("%q is %q", text, s)
		}
	}
	for text, valid := range map[string]bool{"@:5": true, "@:tag:5": true, "1-2-3": true, "@:1-2": false, "1-2-3,1-2-4": false, "": false} {
		if g, err := ParseGTID(uuids.Replace(text)); valid != (err == nil && g.String() == uuids.Replace(text)) {
			t.Errorf("%q is %q, %v", text, g, err)
		}
	}
}

func TestServerIDsDoNotOrderADomain(t *testing.T) {
	old, now := setOf(t, "0-9-5,1-9-2"), setOf(t, "0-1-6,1-9-2")
	if !now.Contains(old) || old.Contains(now) || now.Minus(old).String() != "0-1-6" || now.Has(GTID{}) {
		t.Errorf("%s is not after %s", now, old)
	}
	now.Merge(old)
	now.Add(GTID{Domain: 1, Server: 3, Number: 1})
	if now.String() != "0-1-6,1-3-1" {
		t.Error(now)
	}
}

func TestSetsAgreeWithMaps(t *testing.T) {
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	var all []GTID
	for _, source := range []string{"@", "@:tag", "#"} {
		for n := range uint64(8) {
			all = append(all, GTID{Source: uuids.Replace(source), Number: n + 1})
		}
	}
	draw := func() (s GTIDSet, twin map[GTID]bool) {
		twin = map[GTID]bool{}
		for range random.IntN(60) {
			g := all[random.IntN(len(all))]
			s.Add(g)
			twin[g] = true
		}
		return s, twin
	}
	for range 1000 {
		a, inA := draw()
		b, inB := draw()
		both, rest := a.Clone(), a.Minus(b)
		both.Merge(b)
		for _, g := range all {
			if a.Has(g) != inA[g] || both.Has(g) != (inA[g] || inB[g]) || rest.Has(g) != (inA[g] && !inB[g]) ||
				b.Contains(a) != rest.IsEmpty() {
				t.Fatalf("%s in %s and %s", g, a, b)
			}
		}
	}
}

func TestFileNumbersOutgrowSixDigits(t *testing.T) {
	ordered := []Position{{}, {"z.999999", 4}, {"z.999999", 5 << 30}, {"a.1000000", 4}}
	for i, p := range ordered[1:] {
		if ordered[i].Compare(p) >= 0 || p.Compare(ordered[i]) <= 0 {
			t.Errorf("%s is not before %s", ordered[i], p)
		}
	}
}

func FuzzGTIDSet(f *testing.F) {
	f.Add(uuids.Replace("@:1-5:9:tag:3,#:1"))
	f.Add("0-1-5,7-2-1")
	f.Fuzz(func(t *testing.T, text string) {
		s, _ := ParseGTIDSet(text)
		if again := setOf(t, s.String()); !again.Contains(s) || !s.Contains(again) {
			t.Errorf("%s is read as %s", s, again)
		}
		c := cursor{rest: s.binary()}
		if again := c.gtidSet(); c.bad || c.more() || len(s.domains) == 0 && again.String() != s.String() {
			t.Errorf("%s is sent as %s", s, again)
		}
	})
}

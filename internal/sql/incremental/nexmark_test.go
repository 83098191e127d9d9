package incremental_test

import (
	_ "embed"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/incremental"
)

//go:embed testdata/nexmark.sql
var nexmark string

// fillNexmark writes people, auctions and bids in the proportion 1 : 3 : 46, ten in a second, across a midnight.
func fillNexmark(w *world, g generator, events int) {
	for _, topic := range []string{"person", "auction", "bid"} {
		w.topic(topic, 1)
	}
	people, auctions := 0, 0
	recent := func(count int) int { return max(0, count-1-g.IntN(4)*g.IntN(4)) }
	for i := range events {
		arrived := epoch.Add(time.Duration(i-events/2) * 100 * time.Millisecond)
		at := arrived.Add(-time.Duration(g.IntN(30)) * 100 * time.Millisecond)
		text := func(t time.Time) string { return t.Format("2006-01-02T15:04:05.000Z") }
		switch price := g.IntN(100) * []int{10, 1000, 100_000}[g.IntN(3)]; {
		case i%50 == 0:
			w.add("person", 0, arrived, "", fmt.Sprintf(`{"id":%d,"name":"person %[1]d","city":%q,"state":%q,"at":%q}`, people,
				g.pick("Bend", "Boise", "Kent"), []string{"OR", "WA", "ID"}[people%3], text(at)))
			people++
		case i%50 < 4:
			w.add("auction", 0, arrived, "", fmt.Sprintf(`{"id":%d,"item":"item %[1]d","reserve":%d,"seller":%d,"category":%d,"at":%q,"expires":%q}`,
				auctions, price, recent(people), 10+auctions%4, text(at), text(at.Add(time.Duration(2+g.IntN(10))*time.Second))))
			auctions++
		default:
			w.add("bid", 0, arrived, "", fmt.Sprintf(`{"auction":%d,"bidder":%d,"price":%d,"channel":%q,"url":%q,"extra":%q,"at":%q}`,
				recent(auctions), recent(people), price, g.pick("Google", "Apple", "channel-7"),
				"https://example.com/a/b/c/item.htm?query=1"+g.pick("", "&channel_id=7"), g.pick("abc", "cc", ""), text(at)))
		}
	}
}

func TestNexmarkEqualsTheRerun(t *testing.T) {
	w, g := newWorld(t), generator{Rand: rand.New(rand.NewPCG(testrun.Seed(t), 0))}
	fillNexmark(w, g, 1000)
	queries := strings.Split(strings.TrimSpace(nexmark), "\n\n")[1:]
	if len(queries) != 22 {
		t.Fatalf("there are %d queries", len(queries))
	}
	for _, text := range queries {
		heading, statement, _ := strings.Cut(text, "\n")
		words := strings.Fields(heading)
		t.Run(words[1], func(t *testing.T) {
			out, own := appended, *w
			if own.TB = t; words[3] != "append" {
				out = incremental.Output{Key: strings.Split(words[3], ",")}
			}
			v := own.follow(statement, out)
			if w.written = own.written; v.Class().Kind.String() != words[2] {
				t.Error(v.Class().Reason)
			}
			for v.next < len(w.history) {
				v.push(min(len(w.history), v.next+1+g.IntN(400)))
				if v.now = time.UnixMilli(w.history[v.next-1].Timestamp); !v.stepAndCompare() {
					t.Fatal(v.step())
				}
				if v.options.Stored && g.IntN(2) == 0 {
					v.restart()
				}
			}
			if len(v.rows) == 0 || len(v.skipped) > 0 || v.HasClosed() != strings.Contains(statement, "lateness") {
				t.Errorf("there are %d rows and the bad records %v; a window has closed: %t", len(v.rows), v.skipped, v.HasClosed())
			}
		})
	}
}

package cli_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// viewStage is a cluster for views. Its worker starts with work.
type viewStage struct{ *stage }

func newViewStage(t *testing.T) viewStage {
	s := newShell(t, kafkatest.Property("offsets.topic.num.partitions", "1"), kafkatest.Property("transaction.state.log.num.partitions", "1"),
		kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
	return viewStage{&stage{withRegistry: withRegistry{shell: s, url: "off", dir: t.TempDir()}, places: strings.NewReplacer()}}
}

func (s viewStage) work() viewStage {
	s.worker = s.watched(s.startWorker())
	return s
}

// says runs a command, which must end with the code and print the text. It returns all that the command has printed.
func (s viewStage) says(code int, text, line string, more ...string) string {
	s.t.Helper()
	got, out, errOut := s.command(line, more...)
	said := strings.Join(strings.Fields(errOut+out), " ")
	if got != code || !strings.Contains(said, text) {
		s.t.Fatalf("%s %s: code %d, want %d and %q: %s", line, more, got, code, text, said)
	}
	return said
}

func (s viewStage) comesToSay(text, line string, more ...string) {
	s.t.Helper()
	var said string
	defer func() {
		if s.t.Failed() {
			s.t.Logf("%s %s: %s", line, more, said)
		}
	}()
	testrun.Await(s.t, time.Minute, text, func() bool {
		_, out, errOut := s.command(line, more...)
		said = strings.Join(strings.Fields(out+errOut), " ")
		return strings.Contains(said, text)
	})
}

// sell writes a record for each sale, which is a day of March 2026, a user and an amount.
func (s viewStage) sell(sales ...string) {
	s.t.Helper()
	var lines string
	for _, sale := range sales {
		words := strings.Fields(sale)
		lines += fmt.Sprintf(`{"paid":"2026-03-0%sT10:00:00Z","uid":%q,"cents":%s}`+"\n", words[0], words[1], words[2])
	}
	s.run(lines, "produce", "sales")
}

const dailyQuery = "select date(paid) as day, sum(cents) as cents from stream(sales) group by 1"

// hasDays waits until the view daily has these amounts, in the order of its days.
func (s viewStage) hasDays(cents string) {
	s.t.Helper()
	s.comesToSay(`{"all":"`+cents+`"}`, "sql -o json", `select string_agg(cents::text, ' ' order by day) as "all" from table(daily)`)
}

// withExpiredInput creates the view daily with three days, of which the source retains the last.
func (s viewStage) withExpiredInput() viewStage {
	s.cluster.CreateTopic("sales", 1)
	s.sell("1 ada 1", "2 ada 2", "2 bob 20", "5 bob 300")
	s.says(0, "Created the stored view daily (day date, cents bigint). The topic daily has 3 rows.", "view create daily --key day", dailyQuery)
	s.says(0, "equals its query: 3 rows", "view verify daily")
	s.says(0, "The view daily reads sales, and keeps values of these records in the topics daily and daily-state", "topic trim sales --before 3")
	return s
}

// dailyManifest returns the file of a view with the name daily.
func (s viewStage) dailyManifest(stored bool, query string) string {
	return s.file("daily.yaml", fmt.Sprintf("{apiVersion: millrace.io/v1, kind: MaterializedView, metadata: {name: daily}, "+
		"spec: {stored: %t, every: 100ms, key: [day], columns: {day: date, cents: bigint}, query: %q}}", stored, query))
}

func TestNoFrontEndGivesUpTotalsUnlessItIsTold(t *testing.T) {
	t.Parallel()
	s := newViewStage(t).work().withExpiredInput()
	s.says(0, "Plan stored", "view status daily")
	s.says(3, "It is unknown for 2 rows, because records of sales that the view has read have expired", "view verify daily")

	doubled := strings.Replace(dailyQuery, "sum(cents)", "sum(2 * cents)", 1)
	bounded := strings.Replace(dailyQuery, " group", " where rowtime > now() - interval '1 day' group", 1)
	apply := "apply --connect " + s.worker + " -f"
	s.says(1, "view rebuild daily", apply, s.dailyManifest(true, doubled))
	s.says(1, "daily", apply, s.dailyManifest(false, bounded))
	s.says(1, "view rebuild daily", "connect set daily", "query="+doubled)
	s.says(1, "was not rebuilt, and runs as before", "view rebuild daily -f", s.dailyManifest(true, doubled))
	s.says(1, "was not rebuilt, and runs as before", "view rebuild daily --since 2026-03-02T00:00Z")
	s.says(1, "deletion.protection.enable", "topic delete daily-state")
	s.says(1, "daily-state", "topic trim daily-state --before end")
	s.says(0, "", "connect stop daily")
	s.comesToSay("stopped", "view status daily")
	s.says(0, "", "connect reset daily")
	s.says(0, "", "connect resume daily")
	s.sell("1 ada 10")
	s.hasDays("11 22 300")

	s.says(0, "so does its state in daily-state", "view delete daily")
	s.says(1, "daily", "view create daily --key day", doubled)
	s.command("view delete daily")
	s.says(1, "daily", "view create daily --key day --stored=false", bounded)
	s.command("view delete daily")
	s.says(0, "The topic daily has 3 rows", "view create daily --key day", dailyQuery)
	s.hasDays("11 22 300")

	s.says(0, "Rebuilt the view daily, which has 3 rows", "view rebuild daily --since 2026-03-04T00:00Z -f", s.dailyManifest(true, doubled))
	s.hasDays("11 22 600")
	s.says(0, "Frozen", "view status daily")
	s.says(0, "which has 2 rows", "view rebuild daily --discard")
	s.hasDays("20 600")
	s.says(0, "equals its query: 2 rows", "view verify daily")

	s.says(0, "and its state", "view delete daily --discard")
	s.says(1, "daily-state", "topic describe daily-state")
}

func TestVerifyTellsWrongRowsFromUnknownOnes(t *testing.T) {
	t.Parallel()
	s := newViewStage(t).work().withExpiredInput()
	s.says(0, "", "connect pause daily")
	s.comesToSay("paused", "view status daily")
	s.sell("5 bob 1", "6 bob 1") // beyond the view's offsets
	s.says(3, `"missing":0,"changed":0,"extra":0,"unknown":2`, "view verify daily -o json")
	s.says(0, "", "topic alter daily --config cleanup.policy=compact,delete --config deletion.protection.enable=false")
	s.says(0, "", "topic trim daily --before end")
	s.says(1, "1 missing, 0 changed, 0 extra", "view verify daily")
}

func TestAnAppendingViewWithRejects(t *testing.T) {
	t.Parallel()
	s := newViewStage(t).work()
	s.cluster.CreateTopic("clicks", 2)
	// The rerun and the view may meet the two clicks with the id 1 in different orders.
	s.run(`{"id":1,"page":"b"}`+"\n", "produce", "clicks", "--partition", "1")
	const firsts = "select distinct on (id) id, page from stream(clicks)"
	s.says(0, "only gains rows", "view explain", firsts)
	s.says(2, "--append needs a query that never changes", "view create v --append", "select page, count(*) as n from stream(clicks) group by 1")
	s.says(2, "--rejects needs a query that can be stored", "view create v --key id --rejects r", "select id from table(clicks)")
	s.says(0, "stored: true output: append rejects: bad every: 250ms", "view create firsts --append --rejects bad --dry-run", firsts)
	s.says(0, "has 1 row", "view create firsts --append --rejects bad", firsts)
	s.run(`{"id":1,"page":"a"}`+"\n"+`{"id":`+"\n"+`{"id":2,"page":"a"}`+"\n", "produce", "clicks", "--partition", "0")
	s.comesToSay("Rejected 1 record, in the topic bad Behind 0 offsets", "view status firsts")
	s.says(0, "equals its query: 2 rows", "view verify firsts")
	s.says(0, "The view firsts copies the records that it rejects to bad", "topic delete bad --dry-run --connect "+s.worker)
}

func TestAPersonIsErasedFromAView(t *testing.T) {
	t.Parallel()
	s := newViewStage(t).work()
	s.cluster.CreateTopic("sales", 1)
	s.sell("1 lovelace 1", "2 bob 2")
	s.says(0, "has 2 rows", "view create spending --key uid", "select uid, sum(cents) as cents from stream(sales) group by 1")
	s.says(1, "keeps values in the topics spending and spending-state", "topic erase sales lovelace")
	s.says(0, "The view spending has 1 row left", "view rebuild spending --forget lovelace")
	s.sell("3 bob 3")
	s.comesToSay(`{"all":"bob 5"}`, "sql -o json", `select string_agg(uid || ' ' || cents, ',') as "all" from table(spending)`)
	response, err := http.Get(s.worker + "/connectors/spending/offsets")
	s.must(err)
	defer response.Body.Close()
	var offsets strings.Builder
	if s.must(response.Write(&offsets)); strings.Contains(offsets.String(), "lovelace") {
		t.Errorf("the worker still names the person: %s", &offsets)
	}
}

func TestAStoredViewContinuesAfterARestoreAndAPromotion(t *testing.T) {
	t.Parallel()
	testrun.NeedsWhole(t)
	source := newViewStage(t).work().withExpiredInput()
	backup := t.TempDir()
	source.says(0, "exact", "backup run --once "+backup)
	for name, move := range map[string]func(to viewStage){
		"restore": func(to viewStage) {
			to.says(0, "only one of daily and daily-state is restored", "backup restore sales daily --plan --from "+backup)
			to.says(0, "", "backup restore sales daily daily-state --from "+backup)
		},
		"link": func(to viewStage) {
			to.says(0, "Linked 3 topics", "link create old --topics sales,daily,daily-state --from "+source.cluster.Addrs()[0])
			source.says(0, "", "connect stop daily")
			source.comesToSay("stopped", "view status daily")
			to.says(0, "", "link promote old --all")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newViewStage(t)
			move(s)
			s.work().sell("1 ada 10")
			s.says(0, "1 created", "apply --connect "+s.worker+" -f", s.dailyManifest(true, dailyQuery))
			s.hasDays("11 22 300")
		})
	}
}

func TestAMirroredViewIsBlockedUntilItIsRebuilt(t *testing.T) {
	t.Parallel()
	testrun.NeedsWhole(t)
	source, s := newViewStage(t).work().withExpiredInput(), newViewStage(t)
	source.says(0, "", "connect stop daily")
	source.comesToSay("stopped", "view status daily")
	text := fmt.Sprintf("clusters=A,B\nA.bootstrap.servers=%s\nB.bootstrap.servers=%s\nA->B.enabled=true\nA->B.topics=sales,daily,daily-state\n"+
		"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy\nreplication.factor=1\n",
		source.cluster.Addrs()[0], s.cluster.Addrs()[0])
	for _, topic := range []string{"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "config.storage", "offset.storage", "status.storage"} {
		text += topic + ".replication.factor=1\n"
	}
	root, out := cli.Root(), commandtest.NewOutput()
	root.SetOut(out)
	root.SetErr(out)
	root.SetArgs([]string{"connect-mirror-maker", mirrorFile(t, text), "--clusters", "B"})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- root.ExecuteContext(ctx) }()
	t.Cleanup(func() { t.Log(out) })
	for _, topic := range []string{"sales", "daily", "daily-state"} {
		count := fmt.Sprintf("select count(*) as n from %q", topic)
		_, want, _ := source.command("sql -o json", count)
		s.comesToSay(strings.TrimSpace(want), "sql -o json", count)
	}
	cancel()
	s.must(<-ended)

	s.work().sell("6 ada 10")
	s.says(0, "1 created", "apply --connect "+s.worker+" -f", s.dailyManifest(true, dailyQuery))
	s.comesToSay("blocked", "view status daily")
	s.hasDays("1 22 300")
	s.says(1, "give --since a later time", "view rebuild daily --since 2026-03-04T00:00Z") // the mirror has no record from before that day
	s.says(0, "which has 4 rows", "view rebuild daily --since 2026-03-06T00:00Z")
	s.hasDays("1 22 300 10")
}

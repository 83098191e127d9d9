package backup_test

import (
	"crypto/rand"
	"fmt"
	random "math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

var small = map[string]string{"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"}

func TestPointsBetweenKillsContinueExactlyOnce(t *testing.T) {
	source, dir := node.StartNodes(t, small), t.TempDir()
	createTopics(t, "-b "+source.Addr)
	stopFeed, app := plain(source.Addr).feed(t), plain(source.Addr).application(t)
	app.awaitCommits(t, 5)
	for range bound("BACKUP_KILLS", 1) {
		running := background(t, "backup run --every 300ms "+dir+" -b "+source.Addr)
		awaitPoint(t, dir)
		source.Kill()
		source.Restart(t)
		app.awaitCommits(t, 5)
		awaitPoint(t, dir)
		running.Kill()
	}
	stopFeed()
	app.stop()
	millrace(t, "", "backup verify --read-data 100% "+dir)
	points, dice := pointsOf(t, dir, format.Exact, time.Time{}), random.New(random.NewPCG(testrun.Seed(t), 0))
	for _, i := range dice.Perm(len(points))[:min(bound("BACKUP_POINTS", 2), len(points))] {
		target := node.Start(t, small)
		millrace(t, "", fmt.Sprintf("backup restore --from %s --at %d -b %s", dir, points[i].UnixMilli(), target.Addr))
		plain(target.Addr).goesOn(t, "-b "+target.Addr)
		target.Kill()
	}
}

// kcat returns the committed records of a topic with their places, in order.
func kcat(t *testing.T, address, topic string) []string {
	t.Helper()
	out, errs, err := process.Run(patience, "kcat", "-C", "-e", "-q", "-b", address, "-t", topic, "-f", `%p/%o/%T/%k/%s\n`)
	if err != nil || out == "" {
		t.Fatalf("kcat at %s: %v\n%s", address, err, errs)
	}
	return slices.Sorted(strings.Lines(out))
}

func TestAKilledRestoreContinuesAndChangesNoRecord(t *testing.T) {
	source, target, dir := node.Start(t, small), node.Start(t, small), t.TempDir()
	millrace(t, "", "topic create load --partitions 4 -b "+source.Addr)
	var lines strings.Builder
	for lines.Len() < 48<<20 {
		lines.WriteString(strings.Repeat(rand.Text(), 100) + "\n")
	}
	millrace(t, lines.String(), "produce load --compression none -b "+source.Addr)
	millrace(t, "", "backup run --once "+dir+" -b "+source.Addr)
	admin := must(kadm.NewOptClient(plain(target.Addr).with()...))
	defer admin.Close()
	copied := func() (n int64) {
		ends, _ := admin.ListEndOffsets(t.Context(), "load") // it does not exist at first
		ends.Each(func(end kadm.ListedOffset) { n += max(end.Offset, 0) })
		return n
	}
	command := "backup restore --from " + dir + " -b " + target.Addr
	running := background(t, command+" --rate 100KiB")
	testrun.Await(t, patience, "the first records", func() bool { return copied() > 0 })
	running.Kill()
	t.Logf("killed after %d of %d records", copied(), strings.Count(lines.String(), "\n"))
	target.Kill()
	target.Restart(t)
	defer func(began time.Time) { t.Logf("continued and compared in %v", time.Since(began)) }(time.Now())
	if out := millrace(t, "", command); !strings.Contains(out, "continues an unfinished restore") {
		t.Errorf("the second run printed\n%s", out)
	}
	if !slices.Equal(kcat(t, source.Addr, "load"), kcat(t, target.Addr, "load")) {
		t.Error("the records differ")
	}
}

func TestApacheKafkaIsServedAndRestored(t *testing.T) {
	source, dir, served := oracle.Start(t, small), t.TempDir(), process.FreeAddr(t)
	createTopics(t, "-b "+source.Addr)
	stopFeed, app := plain(source.Addr).feed(t), plain(source.Addr).application(t)
	app.awaitCommits(t, 12)
	stopFeed()
	admin := must(kadm.NewOptClient(plain(source.Addr).with()...))
	defer admin.Close()
	testrun.Await(t, patience, "the application to finish", func() bool { return finished(t.Context(), admin) })
	app.stop()
	millrace(t, "", "backup run --once "+dir+" -b "+source.Addr)
	want := kcat(t, source.Addr, "app-a")
	source.Kill()

	background(t, "backup serve "+dir+" --listen "+served).AwaitOutput(t, "Serving", patience)
	target := node.Start(t, small)
	t.Log(millrace(t, "", "backup restore --from "+dir+" -b "+target.Addr))
	for _, address := range []string{served, target.Addr} {
		if got := kcat(t, address, "app-a"); !slices.Equal(got, want) {
			t.Errorf("kcat reads %d records at %s, which differ from Apache Kafka's %d", len(got), address, len(want))
		}
	}
	plain(target.Addr).goesOn(t, "-b "+target.Addr)
}

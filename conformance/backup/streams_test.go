package backup_test

import (
	"context"
	"fmt"
	random "math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// The run has a period for each point. At the end of a period, one of its points is restored while the source keeps running.
func TestKafkaStreamsContinuesFromExactPointsBetweenKills(t *testing.T) {
	testrun.NeedsLong(t)
	source, dir, seed := node.StartNodes(t, small), t.ArtifactDir(), testrun.Seed(t)
	w := startWordCount(t, source.Addr, 200*time.Millisecond)
	stopBackup := backUpBetweenKills(t, "--every 3s "+dir+" -b "+source.Addr)
	defer stopBackup()
	kills, outages := 0, random.New(random.NewPCG(seed, 1))
	stopKills := every(t, time.Minute, func(ctx context.Context) {
		source.Kill()
		kills++
		_ = retry.Sleep(ctx, time.Duration(outages.IntN(15))*time.Second) // some outages outlast the broker's session
		source.Restart(t)
	})
	defer stopKills()

	periods, dice := bound("BACKUP_POINTS", 2), random.New(random.NewPCG(seed, 0))
	clock, last := time.Tick(time.Duration(bound("BACKUP_MINUTES", 2))*time.Minute/time.Duration(periods)), time.Now()
	for range periods {
		<-clock
		points := awaitPoints(t, dir, format.Exact, last, 2)
		i := dice.IntN(len(points) - 1)
		w.continueFrom(t, dir, format.Exact, points[i], points[i+1])
		last = points[len(points)-1]
	}
	stopKills()
	stopBackup()
	w.stopFeed()
	t.Logf("%d kills of a broker", kills)
	w.finish(t, "source", source.Addr, format.Exact, time.Now())
	verify(t, dir)
}

func TestKafkaStreamsLosesNothingAfterLoosePointsOfApacheKafka(t *testing.T) {
	testrun.NeedsLong(t)
	source, dir := oracle.Start(t, small), t.ArtifactDir()
	w := startWordCount(t, source.Addr, 50*time.Millisecond)
	plain(source.Addr).leaveAnOffsetUnstable(t)
	stopBackup := backUpBetweenKills(t, "--every 500ms "+dir+" -b "+source.Addr)
	defer stopBackup()
	points := []time.Time{{}}
	for range bound("BACKUP_POINTS", 2) {
		points = append(points, awaitPoints(t, dir, format.Loose, points[len(points)-1], 1)[0])
	}
	stopBackup()
	w.stopFeed()
	w.finish(t, "source", source.Addr, format.Exact, time.Now())
	source.Kill()
	verify(t, dir)
	for i, at := range points[1:] {
		w.continueFrom(t, dir, format.Loose, points[i], at)
	}
}

// leaveAnOffsetUnstable leaves a transaction with an offset of another group open. Apache Kafka then gives only loose points.
func (c connection) leaveAnOffsetUnstable(t *testing.T) {
	const name = "unstable"
	client := must(kgo.NewClient(c.with(kgo.TransactionalID(name), kgo.TransactionTimeout(15*time.Minute),
		kgo.MaxVersions(kversion.V3_9_0()))...))
	defer client.Close()
	check(kadm.NewClient(client).CommitAllOffsets(t.Context(), name, kadm.Offsets{"lines": {0: {Topic: "lines"}}}))
	id, epoch, err := client.ProducerID(t.Context())
	check(err)
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: name}
	check(kerr.ErrorForCode(must(add.RequestWith(t.Context(), client)).ErrorCode))
	commit := kmsg.TxnOffsetCommitRequest{TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: name, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "lines", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}}}}
	check(kerr.ErrorForCode(must(commit.RequestWith(t.Context(), client)).Topics[0].Partitions[0].ErrorCode))
}

// backUpBetweenKills runs a backup, which it kills and starts again every 45 seconds.
func backUpBetweenKills(t *testing.T, flags string) (stop func()) {
	running := background(t, "backup run "+flags)
	stopKills := every(t, 45*time.Second, func(context.Context) {
		if running.Exited() && strings.Contains(running.Output(), "Backing up") { // it does not begin while no broker answers
			t.Errorf("the backup has ended by itself:\n%s", running.Output())
		}
		running.Kill()
		running = background(t, "backup run "+flags)
	})
	return func() {
		stopKills()
		running.Kill()
	}
}

func verify(t *testing.T, dir string) {
	t.Log(millrace(t, "", "backup verify --read-data 100% "+dir))
	for kind := range format.Partial + 1 {
		t.Logf("%d %s points", len(pointsOf(t, dir, kind, time.Time{})), kind)
	}
}

// continueFrom restores a point into a new cluster, and finishes the count there. The cut began after the time of an earlier point.
func (w *wordCount) continueFrom(t *testing.T, dir string, kind format.Kind, earlier, at time.Time) {
	instance := fmt.Sprint("at-", at.UnixMilli())
	t.Run(instance, func(t *testing.T) {
		target := node.Start(t, small)
		out := millrace(t, "", fmt.Sprintf("backup restore --from %s --at %d --accept %s -b %s", dir, at.UnixMilli(), kind, target.Addr))
		if want := fmt.Sprintf("%s, %s", format.Stamp(at), kind); !strings.Contains(out, want) {
			t.Errorf("the restore did not take the point %s:\n%s", want, out)
		}
		w.start(t, instance, "bootstrap.servers="+target.Addr)
		w.finish(t, instance, target.Addr, kind, earlier)
	})
}

package production

import (
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// historyLength is a month with a write every minute.
const historyLength = 30 * 24 * 60

var mirrorTopics = []string{"mm2-provenance.internal", "mm2-provenance-index.internal"}

// startMirror adds a service that replicates the orders and their group to a second cluster.
func (r *rehearsal) startMirror() (standby *site) {
	standby = r.startSecondCluster()
	for _, s := range []*site{r.site, standby} {
		s.pipe(string(must(os.ReadFile("testdata/replication-users.yaml"))), "admin", "apply -f -")
		s.addUsers("mirror")
	}
	replaceFile(r.t, r.path("mm2.properties"), string(must(os.ReadFile("../../docs/examples/mirror/active-passive.properties")))+
		r.connection("primary.", "mirror")+standby.connection("standby.", "mirror")+"topics="+ordersTopic+"\ngroups="+billingGroup)
	mirror := &daemon{site: r.site, name: "mirror", user: "mirror", args: strings.Fields("mirror run mm2.properties")}
	r.services = append(r.services, mirror)
	mirror.start()
	return standby
}

// awaitMirror waits until the mirror has translated the offset that checkRecords has committed, for which it needs its index.
func (r *rehearsal) awaitMirror(standby *site) {
	admin := kadm.NewClient(standby.connect("admin"))
	defer admin.Close()
	r.await("the mirror has moved "+billingGroup, func() error {
		offsets, err := admin.FetchOffsets(r.t.Context(), billingGroup)
		offset, found := offsets.Lookup(ordersTopic, 0)
		if !found {
			return fmt.Errorf("it has no offset: %v", err)
		}
		got, err := standby.try("admin", "consume --registry off --isolation read_committed", ordersTopic, "--from", fmt.Sprint(offset.At))
		if want := strings.Join(r.topics[ordersTopic].values[r.billed:], "\n"); strings.TrimSpace(got) != want {
			return fmt.Errorf("it continues with %q, not %q: %v", got, want, err)
		}
		return nil
	})
}

// writeHistory ages the state of the group coordinators and of the services, which must be stopped. It repeats their latest writes,
// so the state itself stays the same.
func (r *rehearsal) writeHistory(standby *site) {
	for _, topic := range []string{"_schemas", "connect-configs", "connect-offsets", "connect-status"} {
		r.repeatRecords(topic)
	}
	for _, topic := range mirrorTopics {
		standby.repeatRecords(topic)
	}
	r.repeatCommits()
	r.repeatRestorePoint()
}

func (s *site) repeatRecords(topic string) {
	c := s.connect("admin", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer c.Close()
	latest := map[string]*kgo.Record{}
	tail := scan.Tail{Client: c, Topic: topic}
	require(s.t, tail.ReadNew(s.t.Context(), nil, func(r *kgo.Record) {
		if topic == "_schemas" {
			clear(latest) // earlier records may be of a leader that is fenced now
		}
		if topic != "connect-configs" || string(r.Key) == "session-key" { // the order of its other records matters
			latest[string(r.Key)] = r
		}
	}))
	if len(latest) == 0 {
		s.t.Fatalf("%s has nothing to repeat", topic)
	}
	var history []*kgo.Record
	for len(history) < historyLength {
		for _, r := range latest {
			history = append(history, &kgo.Record{Topic: topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers})
		}
	}
	require(s.t, c.ProduceSync(s.t.Context(), history...).FirstErr())
}

func (s *site) repeatCommits() {
	admin := kadm.NewClient(s.connect("admin"))
	defer admin.Close()
	ends := must(admin.ListEndOffsets(s.t.Context())).Offsets()
	for range historyLength / len(ends.Sorted()) {
		require(s.t, admin.CommitAllOffsets(s.t.Context(), "history", ends))
	}
}

// repeatRestorePoint adds the restore points of an idle cluster.
func (s *site) repeatRestorePoint() {
	backup := must(format.Open(s.t.Context(), must(store.Open(s.path("backup")))))
	point := must(backup.Point(s.t.Context(), backup.Points[len(backup.Points)-1].Number))
	point.Packs = nil
	for range historyLength {
		point.Number++
		if point.Kind <= format.Loose {
			point.LastLoose = point.Number
		}
		if point.Kind == format.Exact {
			point.LastExact = point.Number
		}
		require(s.t, os.WriteFile(s.path("backup/"+format.PointKey(point.Number)), must(point.Encode()), 0o600))
	}
}

package nodetest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

// The test uses what the commands use: link create, link status and link promote --all.
func TestALinkOfTenThousandTopicsIsPromoted(t *testing.T) {
	testrun.NeedsLong(t)
	const topics = 10_000
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
	defer cancel()
	begun := time.Now()
	step := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %.2000v", what, err)
		}
		t.Logf("%s: %v", what, time.Since(begun).Round(time.Millisecond))
		begun = time.Now()
	}
	var names []string
	var offsets kadm.Offsets
	for i := range topics {
		names = append(names, fmt.Sprintf("t%05d", i))
		offsets.AddOffset(names[i], 0, 1, -1)
	}
	writeToAll := func(s *site) kgo.ProduceResults {
		var records []*kgo.Record
		for _, name := range names {
			records = append(records, &kgo.Record{Topic: name, Value: []byte(name)})
		}
		producer := s.Client(kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(time.Second))
		defer producer.Close()
		return producer.ProduceSync(ctx, records...)
	}

	source, here := newSite(t, 1), newSite(t, 1)
	for some := range slices.Chunk(names, 2000) {
		if created, err := source.admin.CreateTopics(ctx, 1, 1, nil, some...); err != nil || created.Error() != nil {
			t.Fatal(err, created.Error())
		}
	}
	step("the topics of the source", writeToAll(source).FirstErr())
	source.until("the commit", "<nil>", func() string { return fmt.Sprint(source.admin.CommitAllOffsets(ctx, "app", offsets)) })

	link, err := links.Create(ctx, here.client, "far", map[string]string{
		kafka.LinkServers: strings.Join(source.Addrs(), ","), kafka.LinkTopics: "t.*", kafka.LinkGroups: "app"}, false)
	step("create", err)
	here.until("the copies", fmt.Sprint(topics, "<nil>"), func() string {
		status, err := link.Refresh(ctx)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(len(slices.DeleteFunc(status.Topics, func(t links.Topic) bool { return t.State != links.Copying })), "<nil>")
	})
	step("copy", nil)
	done, err := link.Promote(ctx, links.Choice{}, 10*time.Minute, nil)
	if step("promote", err); len(done.Topics) != topics || done.Groups != 1 {
		t.Errorf("%d topics and %d groups were promoted", len(done.Topics), done.Groups)
	}

	written := writeToAll(here)
	step("the first writes", written.FirstErr())
	committed, err := here.admin.FetchOffsets(ctx, "app")
	step("the offsets", err)
	for _, w := range written { // after the copied record and the opened one
		if o, _ := committed.Lookup(w.Record.Topic, 0); w.Record.Offset != 2 || o.At != 1 {
			t.Fatalf("%s continues at offset %d, and its group at %d", w.Record.Topic, w.Record.Offset, o.At)
		}
	}
}

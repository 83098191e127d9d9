package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestTheEndOffsetsOfAShareGroupStayUntilItHasSubscribed(t *testing.T) {
	t.Parallel()
	q := newRetryQueue(t)
	image := q.node.node.loader.Image
	if image().HasShareEnds("g") {
		t.Error("a group with share.auto.offset.reset has end offsets")
	}
	q.produce("t", kgo.StringRecord("old"))
	for _, value := range []string{"10", "20"} {
		if err := q.tryAlterOf(kmsg.ConfigResourceTypeGroupConfig, "new", metadata.ShareBackoff, value); err != nil {
			t.Fatal(err)
		}
		q.produce("t", kgo.StringRecord("job"))
	}
	if err := q.tryAlterOf(kmsg.ConfigResourceTypeGroupConfig, "g", metadata.ShareEndsKey+"0", " "); err == nil {
		t.Error("a client has set end offsets")
	}
	if ends := image().ShareEnds("new")[image().Topic("t").ID]; len(ends) != 1 || ends[0] != 1 {
		t.Errorf("the end offsets are %v, want [1]", ends)
	}
	q.connect(kgo.ConsumeTopics("t"), kgo.ShareGroup("new"))
	testrun.Await(t, time.Minute, "the notes are deleted", func() bool {
		return !image().HasShareEnds("new") && image().ShareConfiguredMs("new") == 0
	})
}

package metadata

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestASnapshotOfAReleaseWithoutLinksKeepsCopiesLinked(t *testing.T) {
	records := frames(&wire.FeatureLevelRecord{Name: MillraceFeature, FeatureLevel: 1},
		topic("copy", idA), partition(idA, 0, 1), partition(idA, 1, 1), topic("own", idB), partition(idB, 0, 1),
		&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "copy", Name: kafka.TopicLink, Value: new("eu")})
	l := NewLoader()
	err := l.Restore(10, 1, 1, func(yield func([]byte, error) bool) {
		for _, r := range records {
			if !yield(r, nil) {
				return
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	i := l.Image()
	got := [...]LinkState{i.Partition(idA, 0).Link, i.Partition(idA, 1).Link, i.Partition(idB, 0).Link}
	if want := [...]LinkState{LinkCopying, LinkCopying, LinkNone}; got != want {
		t.Errorf("the states are %v, want %v", got, want)
	}
}

package restore

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

func TestTheHolesOfAnyNumberOfTopicsFitOneSetting(t *testing.T) {
	holes := make([]format.Hole, 10*slots)
	for i := range holes {
		holes[i].Topic = fmt.Sprint("topic-", i)
	}
	s := skippedOf(holes)
	value := s.groups()
	if _, err := linkproto.ParsePatterns(value); err != nil || len(value) > math.MaxInt16 || !maps.Equal(skippedIn(value), s) {
		t.Errorf("%d digests take %d bytes, and %d return: %v", len(s), len(value), len(skippedIn(value)), err)
	}
}

func TestTheAdviceListsTopicsAsEachCommandTakesThem(t *testing.T) {
	r := &Restore{point: &format.Point{}}
	r.refuseCopies("%s", []string{"a", "b"})
	if advice := r.Plan.Obstacles[0]; !strings.Contains(advice, " --exclude a,b ") || !strings.Contains(advice, "backup restore a b --") {
		t.Error(advice)
	}
}

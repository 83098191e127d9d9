package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestTheFirstTieredCopyNeedsAllVoters(t *testing.T) {
	const current, earlier, away = 7, 8, 9
	g := newGate(t)
	g.o.AskController = func(_ context.Context, id int32, request wire.Message) (wire.Message, error) {
		asked := *request.(*wire.ApiVersionsRequest)
		switch id {
		case away:
			return nil, errors.New("no route")
		case earlier: // it answers as to any client
			asked.ClientSoftwareName = "other"
		}
		return apiVersions(g.call(asked.Info().MaxVersion), &asked), nil
	}
	for voter, want := range map[int32]string{current: "<nil>", earlier: "node 8 runs a release without", away: "node 9 does not answer"} {
		if got := fmt.Sprint(g.call(1).checkVoters([]int32{current, voter}, tieredCopies)); !strings.Contains(got, want) {
			t.Errorf("voter %d: got %q, want %q in it", voter, got, want)
		}
	}
	g.apply(&wire.FeatureLevelRecord{Name: metadata.MillraceFeature, FeatureLevel: metadata.TieredCopiesLevel})
	if err := g.call(1).checkVoters([]int32{away}, tieredCopies); err != nil {
		t.Errorf("a further copy: %v", err)
	}
}

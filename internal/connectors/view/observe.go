package view

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
)

// ObserveOutput returns the extent of the view's topic, or nil if there is none. A view notices the loss of its topic only at its next
// refresh, and never while it is paused, so the status gets that problem from here.
func (s *Status) ObserveOutput(ctx context.Context, client *kgo.Client) (*Extent, error) {
	extents, err := Extents(ctx, client, s.Name)
	if _, missing := errors.AsType[*scan.Missing](err); missing {
		if s.Refresh != nil {
			s.Problems = append(s.Problems, fmt.Sprintf("The topic %s was deleted after the last refresh.", s.Name))
		}
		return nil, nil
	}
	return new(extents[s.Name]), err
}

// HasBegunRebuild reports whether a shard of a view has carried out the request of this time.
func HasBegunRebuild(ctx context.Context, get Get, name string, at time.Time) (bool, error) {
	offsets, err := storedOffsets(ctx, get, name)
	return slices.ContainsFunc(offsets, func(f connect.Fields) bool {
		r := refreshOf(f)
		return r != nil && r.Rebuilt == at.UnixMilli()
	}), err
}

// WithoutRebuild returns the body of the request PATCH /connectors/NAME/offsets that takes a Rebuild back.
func WithoutRebuild() json.RawMessage {
	return json.RawMessage(`{"offsets":[{"partition":` + string(rebuildPartition.JSON()) + `,"offset":null}]}`)
}

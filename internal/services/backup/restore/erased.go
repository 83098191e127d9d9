package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// omitErased makes the view leave out the values that `topic erase` has removed, also after the point, unless the request wants them.
func (g *Reading) omitErased(ctx context.Context) error {
	if len(g.chosen) == 0 {
		return nil
	}
	erased, err := g.readErased(ctx)
	if err != nil {
		return err
	}
	var counts []string
	for _, t := range g.chosen {
		if n := erased.Count(t); n > 0 {
			g.ErasedKeys += n
			counts = append(counts, amount.Of(int64(n), "erased key")+" of "+t.Name)
		}
	}
	if g.request.WithErased {
		if g.ErasedKeys = 0; len(counts) > 0 {
			g.note("--with-erased returns the values of %s. Compaction removes them again unless --at is before the erasure", kafka.SomeOf(counts))
		}
		return nil
	}
	if len(counts) > 0 {
		g.note("the values of %s are left out; if an erasure was a mistake, --with-erased returns them", kafka.SomeOf(counts))
	}
	g.View.Omit(erased)
	return nil
}

func (g *Reading) readErased(ctx context.Context) (format.Erased, error) {
	stored, err := format.ReadErasures(ctx, g.View.Store)
	if err != nil {
		return nil, err
	}
	var all []format.Erasure
	for _, s := range stored {
		if len(s.Erasures) == 0 && s.Loss != nil && !g.request.WithErased {
			return nil, fmt.Errorf("both objects with some erasures are unavailable, so erased values could return: %v. If they cannot be "+
				"made readable, restore with --with-erased, and repeat all erasures", s.Loss)
		}
		all = append(all, s.Erasures...)
	}
	return format.ErasedIn(g.Point.Number, g.chosen, all), nil
}

// FollowErasures applies the erasures that the backup stores while the view is served. It checks at an interval until ctx ends, and passes
// the errors of the store to failed.
func (g *Reading) FollowErasures(ctx context.Context, every time.Duration, failed func(error)) {
	var applied []store.Object
	for !g.request.WithErased && retry.Sleep(ctx, every) == nil {
		listed, err := format.ErasureObjects(ctx, g.View.Store)
		if err == nil && !slices.EqualFunc(listed, applied, func(x, y store.Object) bool { return x.Ref == y.Ref }) {
			var erased format.Erased
			if erased, err = g.readErased(ctx); err == nil {
				applied = listed
				g.View.Omit(erased)
			}
		}
		if err != nil && ctx.Err() == nil {
			failed(fmt.Errorf("new erasures cannot be read: %w", err))
		}
	}
}

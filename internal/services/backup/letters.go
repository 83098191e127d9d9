package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/services/backup/format"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// The dead letters in Millrace's internal topic cannot be fetched. The writer lists them for each share group, before and after the cut:
//
//   - A letter is stored before its job is archived, so the later list has the letter of each job that the cut's offsets have passed.
//   - A job is resent before its letter is marked, so the cut has the new record of each letter that the earlier list shows as resent.

// letterLists has the dead letters of each group.
type letterLists map[string][]transfer.StoredLetter

func (c *cluster) letters(ctx context.Context, group string) ([]transfer.StoredLetter, error) {
	all, err := transfer.StoredLetters(ctx, c.client, group)
	return all, needing(err, "DESCRIBE on the group", group)
}

// listLetters returns the lists that it can read, of the groups that have share offsets or settings, or had letters.
func (w *writer) listLetters(ctx context.Context) (letterLists, error) {
	groups := slices.Collect(maps.Keys(w.settings.Letters))
	for _, g := range w.groups {
		if g.Share && w.view.hasLetters {
			groups = append(groups, g.Name)
		}
	}
	if w.view.hasLetters {
		groups = slices.AppendSeq(groups, maps.Keys(w.settings.Groups))
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	all, errs := make([][]transfer.StoredLetter, len(groups)), make([]error, len(groups))
	parallel.Do(len(groups), parallel.Requests, func(i int) { all[i], errs[i] = w.source.letters(ctx, groups[i]) })
	lists := letterLists{}
	var failure error
	for i, group := range groups {
		if errs[i] == nil || errors.Is(errs[i], transfer.ErrNoQueue) && !w.view.hasLetters {
			lists[group] = all[i]
		} else {
			failure = errs[i]
		}
	}
	return lists, failure
}

// describeLetters replaces the letters of the settings after a cut. A group whose letters cannot be read keeps the earlier ones.
func (w *writer) describeLetters(ctx context.Context, beforeCut letterLists) {
	lists, err := w.listLetters(ctx)
	if err != nil && ctx.Err() == nil {
		w.clusterWarnings = append(w.clusterWarnings, fmt.Sprintf("the present dead letters are not in the backup: %v", err))
	}
	if w.settings.Letters == nil {
		w.settings.Letters = map[string][]format.Letter{}
	}
	for group, letters := range lists {
		delete(w.settings.Letters, group)
		if open := unhandled(beforeCut[group], letters, w.selects); len(open) > 0 {
			w.settings.Letters[group] = open
		}
	}
}

// unhandled returns the letters of the selected topics whose jobs a restore of the cut would not run.
func unhandled(beforeCut, afterCut []transfer.StoredLetter, selects func(topic string) bool) (open []format.Letter) {
	resent := map[int64]bool{}
	for _, l := range beforeCut {
		resent[l.ID] = l.Resent
	}
	for _, l := range afterCut {
		if selects(l.Topic) && !(l.Resent && resent[l.ID]) {
			open = append(open, format.Letter{Topic: l.Topic, TopicID: l.TopicID, Partition: l.Partition, Offset: l.Offset,
				WrittenMs: l.WrittenMs, Deliveries: l.Deliveries, Rejected: l.Rejected})
		}
	}
	return open
}

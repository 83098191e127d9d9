package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
	"github.com/millrace-io/millrace/mirror/internal/reconcile"
)

// This file checks that each group would resume in the target at the record where it is in the source. It translates the source's offsets
// without committing them, and compares them with the target's. Each group that would skip or repeat records becomes a finding.

// translator returns the offset translator of the flow's mode, for all groups. exact is set for a failover, and allows the translator to
// read records.
func (s *session) translator(ctx context.Context, exact bool) (offsetTranslator, error) {
	if s.provenance {
		return &provenanceTranslator{session: s, exact: exact}, nil
	}
	translator, err := s.newConnectorTranslator(ctx, nil)
	if err != nil {
		return nil, err
	}
	translator.final = exact
	return translator, translator.dropReplaced(ctx)
}

// groups compares the offsets of all groups, and reports those for which no offset sync pass is recorded.
func (c *comparison) groups(ctx context.Context) error {
	offsets, err := c.translator(ctx, false)
	if err != nil {
		return err
	}
	var saved map[offsetmap.CheckpointKey]offsetmap.Checkpoint
	if c.checksConsumerCheckpoints() { // before observe, which adds its own translations to them
		if saved, err = offsets.saved(ctx); err != nil {
			return err
		}
	}
	g := c.groupSync(offsets, readOnly)
	positions, err := g.observe(ctx)
	if c.offsetsInterval() > 0 && !c.partial {
		own := slices.DeleteFunc(slices.Clone(positions), func(p *groupPosition) bool { return !p.from.entry.Local() })
		if _, unrecorded := c.passResultsIn(g.store.target.entries).oldest(own); len(unrecorded) > 0 {
			c.add(unknown, "no synchronization is recorded for %s, such as %q", amount.Of(int64(len(unrecorded)), "group"), unrecorded[0])
		}
	}
	positions = slices.DeleteFunc(positions, func(p *groupPosition) bool { return c.partial && !c.sourceMetadata.topics.Has(p.from.Topic) })
	c.reportMissingCheckpoints(positions, saved, g.shareCheckpoints())
	c.reportPositions(positions)
	return err
}

// checksConsumerCheckpoints reports whether a verdict must look for the checkpoints of consumer groups. In a flow that has an offsetsInterval,
// the recorded sync passes show which groups are covered.
func (c *comparison) checksConsumerCheckpoints() bool {
	return c.verdict && c.offsetsInterval() == 0 && keyCheckpoints.Get(c.config)
}

// reportMissingCheckpoints reports the groups to which a forced failover could give no offset. By default, such a group begins at the end of
// the partition.
func (c *comparison) reportMissingCheckpoints(positions []*groupPosition, ofConsumers, ofShares map[offsetmap.CheckpointKey]offsetmap.Checkpoint) {
	named := map[string]bool{}
	for _, p := range positions {
		kind, stored, expected := copyrules.KindShareGroups, ofShares, true
		if !p.share { // an offset that cannot be translated never gets a checkpoint, and reportPositions names it
			kind, stored, expected = copyrules.KindConsumerGroups, ofConsumers, c.checksConsumerCheckpoints() && p.checkpoint != nil
		}
		last, has := stored[offsetmap.CheckpointKey{Group: p.group, TopicPartition: p.to.partition()}]
		usable := has && !last.TargetID.Differs(offsetmap.TargetID(p.to.TopicID))
		if !expected || usable || p.to.err != nil || p.to.At != reconcile.NoOffset || named[p.group] {
			continue
		}
		named[p.group] = true
		remedy := "wait for the mirror's next checkpoints"
		if !keyCheckpoints.Get(c.config) && !keySyncGroupOffsets.Get(c.config) {
			remedy = "set " + keyCheckpoints.Info().Name + "=true"
		} else if !c.provenance {
			remedy += ", or restart it: it finds new groups only every " + keyGroupsEvery.Info().Name
		}
		c.addAbout(kind, unknown, "%q has neither an offset nor a checkpoint of %s in %s, "+
			"so it may skip waiting records if %s is lost; %s", p.group, p.to.partition(), c.Target, c.Source, remedy)
	}
}

// reportPositions reports, for each group and topic, the first partition in which the group would not resume at the same record as in the
// source. If an operator has to reset the group, the finding also lists the offsets of the other partitions.
func (c *comparison) reportPositions(all []*groupPosition) {
	named := map[[3]string]int{} // indexes of c.found
	for _, p := range all {
		if commit, _ := offsetmap.ParseStreamsCommit(p.from.At, p.from.Metadata); len(commit.Cuts) > 0 && !c.provenance &&
			!keyOffsetIndex.Get(c.config) {
			c.add(blocker, "%q has processed %s out of order, which cannot be translated without the offset index; "+
				"stop its producers, and let it catch up in %s", p.group, p.from.partition(), c.Source)
		}
		if why := p.skipReason(); why != "" && c.isLinkFailback() {
			c.add(blocker, "%q has %s of %s in %s%s: %s", p.group, offsetText(p.to.At), p.to.partition(), c.Target, p.insteadOfText(), why)
			continue
		}
		var why string
		kind, level := copyrules.KindConsumerGroups, note
		if p.share {
			kind = copyrules.KindShareGroups
		}
		switch move := p.move(); {
		case move == reconcile.Apart && p.kinship == reconcile.Unrecorded && p.to.At < p.offer.Resume:
			level = unchecked
			why = "it has run in both regions before the mirror recorded whether they share it, so it is not moved; promote with " +
				"--move-groups if it is one application, or add it to groups.exclude if each region has its own"
		case p.separate && (move == reconcile.Apart || p.to.members):
			c.noteSeparate(p)
			why = "it is a separate application there, by the descent of its offsets, so it is not moved; " +
				"if it is the same application, promote with --move-groups"
		case c.onTheWay && move == reconcile.Ignore && p.to.At == reconcile.NoOffset:
			level = unchecked
			why = fmt.Sprintf("it was deleted in %s, so its offset from %s is not handed over; add it to groups.exclude, or "+
				"accept the difference, and reset the group in the promoted region before you start it", c.Target, c.Source)
		case p.runsBehind() && (c.promoting || !p.from.members):
			level = c.blockerIfFailoverExpected()
			why = "it has members there, so it is not moved, and repeats finished records; " +
				"stop its members there and promote again, or add it to groups.exclude"
		case p.to.members:
		case errors.Is(p.to.err, errOtherGroupType):
			kind, level = copyrules.KindShareGroups, c.blockerIfFailoverExpected() // this kind does not block a forced failover
			why = p.to.err.Error() + ", so it is not moved; delete the group that you no longer use with `millrace group delete` " +
				"before you promote, or add it to groups.exclude"
		case p.share && p.to.err != nil && !errors.Is(p.to.err, errEntryContended) && !errors.Is(p.to.err, errTargetLacksTopic):
			level = c.blockerIfFailoverExpected()
			why = fmt.Sprintf("%v; the mirror needs Read on the group and the topic in %s, or the group in groups.exclude", p.to.err, c.Target)
		case p.share && c.promoting && p.to.At == reconcile.NoOffset:
			level = blocker
			why = "its start offset was not replicated, so the group may skip waiting records; reset the group there"
		case p.to.err != nil:
			why = p.to.err.Error()
		case p.checkpoint == nil && p.to.At == reconcile.NoOffset && !c.provenance:
			why = "its offset is before the first copy; promote commits the start of the partition, if " + c.Source + " is available"
		case p.checkpoint == nil && p.to.At == reconcile.NoOffset:
			why = "its offset cannot be translated, so auto.offset.reset applies"
		case !c.provenance && p.aheadInTarget():
			level = unknown
			why = fmt.Sprintf("its offset in %s has gone back, as after a restore, so a failover skips the records in between; "+
				"to read them again in %s, reset that partition there too", c.Source, c.Target)
		case p.offer.Resume == p.to.At || move == reconcile.Stay:
		case move == reconcile.Ignore:
			why = "a reset or deletion is newer than its offset in " + c.Source
		case move == reconcile.Hold:
			why = fmt.Sprintf("it was reset in %s; to continue the replay in %s, reset that partition there too", c.Source, c.Target)
		default:
			why = "promote moves it"
		}
		key := [3]string{p.group, p.to.Topic, why}
		switch i, ok := named[key]; {
		case ok && (p.move() == reconcile.Hold || level == unknown):
			c.found[i].Text += fmt.Sprintf(", and %s to %d", p.to.partition(), p.offer.Resume)
		case !ok && why != "":
			named[key] = len(c.found)
			c.addAbout(kind, level, "%q has %s of %s in %s%s: %s", p.group, offsetText(p.to.At), p.to.partition(), c.Target, p.insteadOfText(), why)
		}
	}
}

// noteSeparate records a group that is a separate application in the target.
func (c *comparison) noteSeparate(p *groupPosition) {
	c.separate = append(c.separate, p.group)
	if p.checkpoint != nil && p.to.At > p.offer.Resume {
		c.separateAhead = append(c.separateAhead, p.group)
	}
}

func offsetText(at int64) string {
	if at == reconcile.NoOffset {
		return "no offset"
	}
	return fmt.Sprint("offset ", at)
}

func (p *groupPosition) insteadOfText() string {
	if p.checkpoint == nil || p.offer.Resume == p.to.At {
		return ""
	}
	return fmt.Sprint(" instead of ", p.offer.Resume)
}

package links

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Finding is something that blocks a promotion, or that the user should know about it.
type Finding struct {
	Topic  string `json:"topic"` // "" for the link
	Text   string `json:"text"`
	Blocks bool   `json:"blocks"`
	Lasts  bool   `json:"lasts"` // it blocks, and waiting does not help
	// Unknown marks a note about something that could not be compared.
	Unknown bool `json:"unknown,omitempty"`

	// passing marks a finding that matters only at the moment of a promotion, such as lag or running clients.
	passing bool
	// members marks what Choice.IgnoreMembers accepts.
	members bool
	// unready marks a note that makes a standby not ready. It does not stop a promotion, during which neither cluster accepts writes.
	unready bool
	// nameTaken marks a topic that is not copied because this cluster has another of that name.
	nameTaken bool
	// unchecked has the kinds of state that this finding reports as not checked.
	unchecked kindSet
}

func (f Finding) String() string {
	if f.Topic == "" {
		return f.Text
	}
	return f.Topic + ": " + f.Text
}

// findings collects the findings of evaluate.
type findings []Finding

// waitFor adds an obstacle that is transient, or that disappears when clients are stopped.
func (all *findings) waitFor(topic, format string, args ...any) {
	*all = append(*all, Finding{Topic: topic, Text: fmt.Sprintf(format, args...), Blocks: true, passing: true})
}

// refuse adds a loss that needs a decision.
func (all *findings) refuse(topic, format string, args ...any) {
	*all = append(*all, Finding{Topic: topic, Text: fmt.Sprintf(format, args...), Blocks: true, Lasts: true})
}

// note adds something that stays behind or changes, and loses no record or offset.
func (all *findings) note(topic, format string, args ...any) {
	*all = append(*all, Finding{Topic: topic, Text: fmt.Sprintf(format, args...)})
}

// noteUnverified adds a note about something that could not be compared. It blocks nothing, but a standby is not known to be ready.
func (all *findings) noteUnverified(topic, format string, args ...any) {
	*all = append(*all, Finding{Topic: topic, Text: fmt.Sprintf(format, args...), Unknown: true})
}

// fail adds the error of a request. The finding is transient if a retry may help.
func (all *findings) fail(topic, what string, err error) {
	passes := kafkaerr.Starting(err)
	*all = append(*all, Finding{Topic: topic, Text: fmt.Sprintf("%s%v", what, kafkaerr.Explain(err)), Blocks: true, Lasts: !passes, passing: true})
}

func blocking(all []Finding) []Finding {
	return slices.DeleteFunc(slices.Clone(all), func(f Finding) bool { return !f.Blocks })
}

// evidence is the input of evaluate.
type evidence struct {
	Choice
	acting bool        // it is for the promotion itself
	chosen localTopics // copies and promoted topics
	copies localTopics // those of them that are copies, in the order of snapshot.copies
	// before and now are two snapshots, between which the link has run round. They are the same snapshot where no time was spent on a second.
	before, now snapshot
	round       *report
	noRound     error // in place of round
	// offsets are those that groups have here.
	offsets kadm.FetchOffsetsResponses
	// localShares are the topics in which share groups have offsets here.
	localShares map[linkproto.ShareOffsets]bool
	// sharedIDs are the producer ids that are in use on both sides, each with a topic here.
	sharedIDs map[int64]string
	noIDs     error // sharedIDs may lack some
}

// lacksOffsets reports whether a group has no offset in a topic here.
func (e *evidence) lacksOffsets(group, topic string) bool {
	return len(e.offsets[group].Fetched[topic]) == 0
}

// evaluate names all that a promotion would wait for, lose or change. The only other check is checkSchemas.
func (l *Link) evaluate(e *evidence) []Finding {
	all := findings{}
	if e.now.away != nil {
		all.fail("", "the source cannot be asked: ", e.now.away)
	}
	for i, t := range e.copies {
		l.checkCopy(&all, t, e.now.copies[i], e)
	}
	l.checkRound(&all, e)
	checkProducerIDs(&all, e.sharedIDs, e.noIDs, e.Choice)
	checkKinds(&all, exclusions, e.Choice)
	if e.now.away != nil {
		return all
	}
	if err := e.now.noStarts; err != nil {
		all.waitFor("", "it is not known where the copies begin: %v", err)
	}
	l.checkGroups(&all, e)
	l.checkLeftovers(&all, e)
	if !e.acting { // producers have nearly always written in the minute before a promotion
		checkProducers(&all, e.now)
	}
	held := linkproto.PatternsOf(l.Settings, linkproto.HoldKey)
	follows := slices.ContainsFunc(e.copies, func(t localTopic) bool { return !held.Match(t.name) })
	if !e.acting && follows && !l.standby() && linkproto.Syncs(l.Settings, linkproto.SyncACLs) {
		all.note("", "the link copies changes of ACLs; run `millrace link alter %s --set %s=TOPICS` "+
			"before you revoke the producers' permissions at the source", l.Name, linkproto.HoldKey)
	}
	if users := e.now.source.MissingUsers; len(users) > 0 {
		all.note("", "these SCRAM users of the source do not exist here: %s", strings.Join(users, ", "))
	}
	for _, note := range e.now.source.Notes {
		switch share, isShare := linkproto.ParseShareOffsets(note); {
		case isShare:
			checkShareGroup(&all, share, e)
		case strings.HasPrefix(note, linkproto.StandbyGroups), strings.HasPrefix(note, linkproto.PromotionObstacle): // they are for Back
		case strings.HasPrefix(note, linkproto.GroupsUnknown) && !e.IgnoreGroups:
			all.waitFor("", "%s; --ignore-groups accepts that for the groups that the link does not copy", note)
			all.concerns(groupKinds)
		case strings.HasPrefix(note, linkproto.GroupsUnknown):
			all.noteUnverified("", "%s", note)
			all.concerns(groupKinds)
		case note == linkproto.GroupsHidden:
			if e.IgnoreGroups || e.FromBackup {
				all.note("", "%s", note)
			} else {
				all.refuse("", "%s; --ignore-groups accepts that", note)
			}
			all.concerns(groupKinds | kindsOf(copyrules.KindTopicConfigs, copyrules.KindUsers)) // the view has only the offsets then
		case strings.HasPrefix(note, linkproto.Uncommitted):
			all.waitFor("", "%s", note)
		case strings.HasPrefix(note, linkproto.UncommittedLate):
			all.refuse("", "%s", note)
		case strings.HasPrefix(note, linkproto.Chained):
			text := note + "; `millrace link promote` there comes first, or --force leaves behind what has not arrived"
			all = append(all, Finding{Text: text, Blocks: true, Lasts: true, passing: true})
		case strings.HasPrefix(note, linkproto.Unreported):
			l.checkUnreported(&all, e, note)
		case strings.HasSuffix(note, linkproto.MaybeChained):
			all.unchecked(copyrules.KindRecords, e.Choice, note)
			all[len(all)-1].Lasts = all[len(all)-1].Blocks
		case strings.Contains(note, linkproto.SettingsUnknown):
			all.unchecked(copyrules.KindTopicConfigs, e.Choice, note)
		default:
			all.note("", "%s", note)
		}
	}
	return all
}

func (l *Link) checkCopy(all *findings, t localTopic, ours Topic, e *evidence) {
	switch {
	case ours.State == Paused:
		text := fmt.Sprintf("the copy is paused; `millrace link resume %s` resumes it", l.Name)
		*all = append(*all, Finding{Topic: t.name, Text: text, Blocks: true, Lasts: true, passing: true})
		if e.Force && e.now.away == nil { // it will not catch up
			checkEnds(all, t, ours, e.before.source, e.now.source)
		}
	case ours.State == Stopped:
		all.refuse(t.name, "the copy has stopped: %s", ours.Note)
	case ours.State == Restarting, ours.State == Closing:
		all.waitFor(t.name, "the copy is %s", ours.State)
	case e.now.away == nil:
		checkEnds(all, t, ours, e.before.source, e.now.source)
		l.checkStarts(all, t, e.now)
	case ours.Behind != nil && *ours.Behind > 0:
		all.waitFor(t.name, "the copy was %s behind when the source last answered", amount.Of(*ours.Behind, "record"))
	}
	if ours.Lost > 0 {
		all.refuse(t.name, "%s", l.lostNote(ours))
	}
	if ours.Missed > 0 {
		all.note(t.name, "%s", missedNote(ours))
	}
}

func checkEnds(all *findings, local localTopic, ours Topic, before, now *sourceView) {
	name := local.name
	theirs, err := now.topic(name)
	switch {
	case err != nil:
		all.fail(name, "", err)
		return
	case theirs.TopicID != local.id && theirs.TopicID != (kafka.UUID{}):
		all.refuse(name, "the source has another topic of this name")
		return
	case len(theirs.SourcePartitions) != len(ours.Partitions):
		all.waitFor(name, "it has %s here and %d at the source", amount.Of(int64(len(ours.Partitions)), "partition"), len(theirs.SourcePartitions))
		return
	}
	var behind, open, unknown, unchecked int64
	for i, p := range theirs.SourcePartitions {
		switch here := ours.Partitions[i]; {
		case here.End == nil || *here.End > p.EndOffset:
			unknown++
		case *here.End == p.EndOffset && p.EndOffset > 0 && (here.SourceEnd == nil || here.State == Waiting):
			unchecked++ // logs that have diverged can have the same length
		default:
			behind += p.EndOffset - *here.End
		}
		if p.StableOffset >= 0 && p.StableOffset < p.EndOffset {
			open++
		}
	}
	if n := written(before, now, name); n > 0 {
		all.waitFor(name, "producers write to it at the source (%s in a second)", amount.Of(n, "record"))
	} else if unknown > 0 {
		all.waitFor(name, "%s here and at the source did not agree on their end", amount.Of(unknown, "partition"))
	}
	if unchecked > 0 {
		all.waitFor(name, "%s", cmp.Or(ours.Note, "the copy has not compared its log with the source's yet"))
	}
	if behind > 0 {
		all.waitFor(name, "the copy is %s behind", amount.Of(behind, "record"))
	}
	if open > 0 {
		all.waitFor(name, "a transaction is open in %s at the source", amount.Of(open, "partition"))
	}
}

// checkStarts refuses a copy that begins after its source. Object storage has lost its oldest objects then, or the topic has deleted
// those records before it was linked back.
func (l *Link) checkStarts(all *findings, t localTopic, now snapshot) {
	theirs, err := now.source.topic(t.name)
	if err != nil || theirs.TopicID != t.id && !theirs.TopicID.IsZero() { // checkEnds reports it
		return
	}
	if lost := lacking(now.starts, theirs)[here]; lost > 0 {
		all.refuse(t.name, "the copy lacks the first %s that the source has; `millrace link restart %s %s` copies the topic anew",
			amount.Of(lost, "record"), l.Name, t.name)
	}
}

// lacking counts for each side the offsets below its log starts that the other side has. Read the starts of that side first.
func lacking(ours map[kafka.TopicPartition]int64, theirs *sourceTopic) (n [2]int64) {
	for _, p := range theirs.SourcePartitions {
		if start, known := ours[kafka.TopicPartition{Topic: theirs.Name, Partition: p.PartitionIndex}]; known && p.StartOffset >= 0 {
			n[here] += max(0, start-p.StartOffset)
			n[there] += max(0, p.StartOffset-start)
		}
	}
	return n
}

// written returns by how many offsets a topic of the source has grown between two snapshots.
func written(before, now *sourceView, topic string) int64 {
	sum := func(t *sourceTopic) (n int64) {
		for _, p := range t.SourcePartitions {
			n += p.EndOffset
		}
		return n
	}
	was, err := before.topic(topic)
	is, errNow := now.topic(topic)
	if err != nil || errNow != nil {
		return 0
	}
	return sum(is) - sum(was)
}

// ranInBoth is in the note of a group that the link does not move forward, even while it has no members here.
const ranInBoth = "it has run in both clusters at once"

// checkRound names the topics and offsets that the link should have copied, and has not.
func (l *Link) checkRound(all *findings, e *evidence) {
	const stale = "the link has not looked for new topics and offsets once more: "
	if l.paused() && len(e.Topics) == 0 {
		all.note("", "the link is paused, and does not look for new topics")
	}
	switch {
	case e.noRound != nil && (e.now.away == nil || e.Force):
		all.fail("", stale, e.noRound)
	case e.round != nil && strings.Contains(e.round.Trouble, linkproto.GroupsUnknown) && e.now.away == nil:
		all.waitFor("", "%s%s; `millrace link alter %s --unset %s` and --ignore-groups promote with the offsets that were copied last. "+
			"Set it again for the other topics", stale, e.round.Trouble, l.Name, kafka.LinkGroups)
	case e.round != nil && e.round.Trouble != "" && e.now.away == nil:
		all.waitFor("", "%s%s", stale, e.round.Trouble)
	}
	if e.round == nil {
		return
	}
	for _, text := range notesOf(e.round, linkproto.Unready) {
		*all = append(*all, Finding{Text: text, unready: true})
	}
	for _, text := range notesOf(e.round, linkproto.Unverified) {
		if strings.HasPrefix(text, linkproto.TopicsUnlisted) && e.now.away == nil {
			all.unchecked(copyrules.KindTopics, e.Choice, text)
		}
	}
	names := e.chosen.names()
	chosen := func(topic string) bool {
		_, is := slices.BinarySearch(names, topic)
		return is
	}
	for _, t := range e.round.LinkedTopics {
		switch why := strings.TrimPrefix(t.Note, string(NotCopied)+": "); {
		case chosen(t.Name) && strings.Contains(why, linkproto.TieredUnfit):
			all.refuse(t.Name, "%s", why)
		case chosen(t.Name) && why != "":
			all.note(t.Name, "%s", why)
		case chosen(t.Name), len(e.Topics) > 0:
		case strings.HasPrefix(why, linkproto.Writable): // it is promoted already
			all.note(t.Name, "%s", why)
		case why == "":
			const text = "it is new at the source, and its copy has only begun; run the command again"
			*all = append(*all, Finding{Topic: t.Name, Text: text, Blocks: true, Lasts: true, passing: true})
		default:
			all.refuse(t.Name, "it is not copied: %s; `millrace link alter %s --set %s%s=true` leaves it behind", why, l.Name, kafka.LinkLeft, t.Name)
			(*all)[len(*all)-1].nameTaken = why == linkproto.NameTaken
		}
	}
	for _, g := range e.round.CopiedGroups {
		text, alone := "the group "+g.GroupID+" lacks its offsets here", strings.HasPrefix(g.Note, linkproto.LeftAlone)
		if g.Pending > 0 {
			text = fmt.Sprintf("the group %s lacks the source's offset in %s", g.GroupID, amount.Of(int64(g.Pending), "partition"))
		}
		// Pending leaves out a group that is a share group here, and under an earlier release any that is left alone.
		lacks := g.Pending > 0 || e.offsets != nil &&
			slices.ContainsFunc(g.Topics, func(topic string) bool { return chosen(topic) && e.lacksOffsets(g.GroupID, topic) })
		marked := strings.Contains(g.Note, ranInBoth)
		switch {
		case len(g.Topics) > 0 && !slices.ContainsFunc(g.Topics, chosen):
		case alone && lacks && marked && e.IgnoreGroups:
			all.note("", "%s, and is %s; after the promotion, `millrace group reset` (with --share for a share group) moves it past the "+
				"records that are finished, and deleting it may skip those that are waiting", text, g.Note)
		case alone && lacks && marked:
			all.refuse("", "%s, and is %s; leave it out of --groups, or stop its members and delete the group here before the promotion "+
				"to have it copied again, or leave the offsets behind with --ignore-groups", text, g.Note)
		case alone && lacks && e.IgnoreGroups:
			all.note("", "%s, and is %s", text, g.Note)
		case alone && lacks:
			all.refuse("", "%s, and is %s; stop its clients here, or leave the offsets behind with --ignore-groups", text, g.Note)
		case g.Pending > 0:
			all.waitFor("", "%s", strings.TrimSuffix(text+": "+g.Note, ": "))
		case linkproto.LacksGroupConfigs(g.Note):
			checkGroupConfigs(all, g, e.Choice)
		case g.Note != "":
			all.note("", "the group %s: %s", g.GroupID, g.Note)
		}
	}
}

// checkGroups names the groups whose offsets stay behind, and those that read at the source: what they commit later is not copied.
func (l *Link) checkGroups(all *findings, e *evidence) {
	copied := linkproto.PatternsOf(l.Settings, kafka.LinkGroups)
	for _, g := range e.now.source.SourceGroups {
		text := fmt.Sprintf("the group %s has offsets in %s at the source, and the link does not copy them", g.GroupID, kafka.SomeOf(g.Topics))
		switch members := g.State != "Empty" && g.State != "Dead"; {
		case copied.Match(g.GroupID):
			if members {
				text = fmt.Sprintf("the group %s has members at the source", g.GroupID)
				if g.State == "" {
					text = "it is not known whether " + text
				}
				*all = append(*all, Finding{Text: text, Blocks: !e.IgnoreMembers, passing: true, members: true})
			}
		case !slices.ContainsFunc(g.Topics, func(topic string) bool { return e.lacksOffsets(g.GroupID, topic) }):
			all.note("", "%s; it continues at the offsets that it has here", text)
		case e.IgnoreGroups:
			all.note("", "%s", text)
		default:
			all.refuse("", "%s; add it with `millrace link alter %s --groups`, or leave it behind with --ignore-groups", text, l.Name)
		}
	}
}

// checkLeftovers names the topics in which copied groups have offsets only here. A link keeps them, so a group that has run only in a drill,
// or was deleted there in order to read from the start, would skip records here.
func (l *Link) checkLeftovers(all *findings, e *evidence) {
	if e.FromBackup || !e.now.source.hasAllGroups() {
		return
	}
	copied, ours, theirs := linkproto.PatternsOf(l.Settings, kafka.LinkGroups), e.localGroupTopics(), e.now.source.allGroupTopics()
	linkedBack := make(map[string]bool) // it has an entry for each copy that is compared
	for i, t := range e.copies {        // a source that hides a topic, or has lost its records, says nothing about its offsets
		if _, err := e.now.source.topic(t.name); err == nil && e.now.copies[i].State != Stopped {
			linkedBack[t.name] = t.settings[kafka.TopicLinkSince] != ""
		}
	}
	for _, id := range slices.Sorted(maps.Keys(ours)) {
		topics := slices.DeleteFunc(ours[id], func(topic string) bool {
			_, compared := linkedBack[topic]
			return !compared || slices.Contains(theirs[id], topic) || e.copiesOffsets(id, topic) // the round is newer than the view
		})
		if len(topics) == 0 || !copied.Match(id) {
			continue
		}
		f := Finding{Text: fmt.Sprintf("the group %s has offsets in %s here, and none at the source; it continues at them",
			id, kafka.SomeOf(topics))}
		if l.standby() && !e.acting {
			f.Text += fmt.Sprintf(", and may skip records; run `millrace group delete %s` here, after which the link copies any offsets that "+
				"the source has, or leave the group out of --groups if it is this cluster's own", id)
			// If no drill or failover has touched the topics, a group that the source lacks is this cluster's own, or out of use.
			f.unready = len(theirs[id]) > 0 || slices.ContainsFunc(topics, func(topic string) bool { return linkedBack[topic] })
			f.Unknown = !f.unready
		}
		*all = append(*all, f)
	}
}

// localGroupTopics returns the sorted topics in which each group has offsets here, share groups included.
func (e *evidence) localGroupTopics() map[string][]string {
	topics := make(map[string][]string)
	for id, o := range e.offsets {
		topics[id] = slices.Collect(maps.Keys(o.Fetched))
	}
	for s := range e.localShares {
		topics[s.Group] = append(topics[s.Group], s.Topic)
	}
	for _, names := range topics {
		slices.Sort(names)
	}
	return topics
}

// recently is how old the last record of a producer that is mentioned may be.
const recently = time.Minute

func checkProducers(all *findings, now snapshot) {
	for _, t := range now.source.SourceTopics {
		producers := make(map[int64]bool)
		for _, p := range t.SourcePartitions {
			for _, producer := range p.Producers {
				if t.Link == "" && now.at.Sub(time.UnixMilli(producer.LastTimestamp)) < recently {
					producers[producer.ProducerID] = true
				}
			}
		}
		if len(producers) > 0 {
			text := amount.Of(int64(len(producers)), "producer") + " wrote to it at the source in the last minute"
			*all = append(*all, Finding{Topic: t.Name, Text: text, passing: true})
		}
	}
}

// groups counts the groups whose offsets in the chosen topics the round has copied.
func (e *evidence) groups() (n int) {
	if e.round == nil {
		return 0
	}
	for _, g := range e.round.CopiedGroups {
		chosen := slices.ContainsFunc(e.copies, func(t localTopic) bool { return slices.Contains(g.Topics, t.name) })
		if chosen && g.Pending == 0 && !strings.HasPrefix(g.Note, linkproto.LeftAlone) {
			n++
		}
	}
	return n
}

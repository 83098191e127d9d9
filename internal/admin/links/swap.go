package links

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// A planned swap makes this cluster's topics read-only before the other cluster is promoted. So it first checks what would block that
// promotion.

// followersTimeout is how long the other side of a planned swap may take to notice a new topic or leader.
const followersTimeout = 15 * time.Second

// awaitFollowers returns a view of the source in which a planned swap of some topics can be completed.
func (l *Link) awaitFollowers(ctx context.Context, topics localTopics, named bool) (*sourceView, error) {
	readers := sync.OnceValue(func() []*groups.Group { return l.localGroups(ctx) }) // once, or new groups could keep it waiting
	for deadline := time.Now().Add(followersTimeout); ; {
		source, err := l.describeSource(ctx, topics.names())
		if err != nil {
			return nil, err
		}
		err = checkFollowers(source)
		if err == nil && !named && l.standby() {
			err = cmp.Or(l.checkAllCopied(topics, source), l.checkStandby(source), l.checkGroupsCopied(readers(), source))
		}
		if err == nil || time.Now().After(deadline) || retry.Sleep(ctx, 5*pollEvery) != nil {
			return source, err
		}
	}
}

func checkFollowers(source *sourceView) error {
	if note := source.note(linkproto.NotFollowing); note != "" {
		return refusef("%s, so neither cluster would accept writes; `millrace link status` there shows why", note)
	}
	return nil
}

// checkAllCopied refuses a planned swap of a whole cluster that would leave topics of the link behind.
func (l *Link) checkAllCopied(topics localTopics, source *sourceView) error {
	wanted, swap := linkproto.PatternsOf(l.Settings, kafka.LinkTopics), false
	var uncopied []string
	for _, t := range topics {
		excluded := l.Settings[kafka.LinkLeft+t.name] != "" && !l.promoted(t)
		if theirs := source.topics[t.name]; !source.lacks(t.name) && l.related(t, theirs) {
			swap = swap || theirs.Link != ""
		} else if wanted.Match(t.name) && !excluded && !copyrules.OfCanary(t.name) {
			uncopied = append(uncopied, t.name)
		}
	}
	if !swap || len(uncopied) == 0 {
		return nil
	}
	return refusef("the other cluster has no copy of %s; `millrace link status` there shows why, and "+
		"`millrace link alter %s --set %sTOPIC=true` leaves a topic here", kafka.SomeOf(uncopied), l.Name, kafka.LinkLeft)
}

// checkStandby refuses a planned swap of a whole cluster if the standby's own link reports an obstacle.
func (l *Link) checkStandby(source *sourceView) error {
	note := source.note(linkproto.SwapBlocked)
	accepted := l.IgnoreGroups && strings.Contains(note, linkproto.LeftAlone) || (l.IgnoreGroups || l.Force) && linkproto.LacksGroupConfigs(note)
	if note != "" && !accepted {
		return refusef("%s. Nothing was changed; `millrace link status` there lists each cause", note)
	}
	return nil
}

// localGroups returns the groups of this cluster with their offsets, as far as the user may see them.
func (l *Link) localGroups(ctx context.Context) []*groups.Group {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	all, _ := groups.List(ctx, l.client, nil, nil) // the promotion checks them again, with the link's permissions
	if len(all) > 0 {
		groups.FetchOffsets(ctx, l.client, all...)
	}
	return all
}

// checkGroupsCopied refuses a planned swap if the standby lacks the offsets of a group that both links match. The promotion would not
// notice a group that is hidden from its link. A group that a link excludes is left to the promotion.
func (l *Link) checkGroupsCopied(ours []*groups.Group, source *sourceView) error {
	wantedHere := linkproto.PatternsOf(l.Settings, kafka.LinkGroups)
	wantedThere, _ := linkproto.ParsePatterns(strings.TrimPrefix(source.note(linkproto.StandbyGroups), linkproto.StandbyGroups))
	uncopied := slices.DeleteFunc(l.uncopiedGroups(ours, source), func(group string) bool {
		return !wantedHere.Match(group) || !wantedThere.Match(group)
	})
	if len(uncopied) == 0 {
		return nil
	}
	return refusef("the standby lacks the offsets of the groups %s; `millrace link status` there shows why, "+
		"and --ignore-groups leaves them behind", kafka.SomeOf(uncopied))
}

// uncopiedGroups returns the groups that are known to have offsets in a topic here, and none in its copy, unless the user accepts that.
func (l *Link) uncopiedGroups(ours []*groups.Group, source *sourceView) (uncopied []string) {
	if l.IgnoreGroups || source.note(linkproto.Unreported) != "" || source.note(linkproto.GroupsHidden) != "" {
		return nil
	}
	theirs := source.allGroupTopics()
	for _, g := range ours {
		for tp, offset := range g.Offsets {
			swapped := !source.lacks(tp.Topic) && source.topics[tp.Topic].Link != ""
			if swapped && offset.At != nil && !slices.Contains(theirs[g.Name], tp.Topic) {
				uncopied = append(uncopied, g.Name)
				break
			}
		}
	}
	return uncopied
}

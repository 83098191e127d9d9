package links

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// Coverage says whether the checks of a promotion have examined a kind of state.
type Coverage string

// The values of Coverage.
const (
	NotChecked Coverage = "not checked" // it blocks, unless the user accepts that
	Checked    Coverage = "checked"     // each difference is a finding
	Excluded   Coverage = "excluded"    // the link or the command leaves it out, so it blocks nothing
)

// KindResult is the result of a promotion's checks for one of copyrules.Kinds.
type KindResult struct {
	Kind     string   `json:"kind"`
	Coverage Coverage `json:"coverage"`
	Reason   string   `json:"reason,omitempty"`
}

// kindSet has one bit for each kind.
type kindSet uint32

func kindsOf(kinds ...copyrules.Kind) (set kindSet) {
	for _, k := range kinds {
		set |= 1 << k
	}
	return set
}

// groupKinds are the kinds that the checks cannot see without the groups of the source.
var groupKinds = kindsOf(copyrules.KindConsumerGroups, copyrules.KindShareGroups, copyrules.KindSinkOffsets, copyrules.KindGroupConfigs)

// exclusion returns why a promotion leaves a kind out, or "" if the checks examine it.
type exclusion func(*Link, *evidence) string

// exclusions has an entry for each kind that a promotion knows of. A kind without one is not checked, and blocks.
var exclusions = [copyrules.NumKinds]exclusion{
	copyrules.KindRecords:        never,
	copyrules.KindTopics:         never,
	copyrules.KindTopicConfigs:   never,
	copyrules.KindConsumerGroups: withoutGroups,
	copyrules.KindShareGroups:    withoutGroups,
	copyrules.KindGroupConfigs:   withoutGroups,
	copyrules.KindSinkOffsets:    withoutGroups,
	copyrules.KindSourceOffsets: func(_ *Link, e *evidence) string {
		ofConnect := func(t localTopic) bool { return len(copyrules.ConnectStores(t.name)) > 0 }
		return reasonIf(!slices.ContainsFunc(e.chosen, ofConnect), "they move with the topics of Connect, and no chosen topic has such a name")
	},
	copyrules.KindSchemas:     func(_ *Link, e *evidence) string { return reasonIf(e.IgnoreSchemas, "--ignore-schemas") },
	copyrules.KindProducerIDs: func(_ *Link, e *evidence) string { return reasonIf(e.IgnoreProducerIDs, "--ignore-producer-ids") },
	copyrules.KindACLs:        unlessSynced(linkproto.SyncACLs),
	copyrules.KindUsers:       unlessSynced(linkproto.SyncACLs),
	copyrules.KindQuotas:      unlessSynced(linkproto.SyncQuotas),
	copyrules.KindClusterConfigs: func(*Link, *evidence) string {
		return "each cluster has its own; the brokers' defaults for topics are compared with the topics"
	},
}

func never(*Link, *evidence) string { return "" }

func withoutGroups(l *Link, e *evidence) string {
	return reasonIf(e.IgnoreGroups && !e.Force && l.Settings[kafka.LinkGroups] == "", "--ignore-groups, and the link has no --groups")
}

func unlessSynced(word string) exclusion {
	return func(l *Link, _ *evidence) string {
		return reasonIf(!linkproto.Syncs(l.Settings, word), "the link has no --sync "+word)
	}
}

func reasonIf(excluded bool, reason string) string {
	if excluded {
		return reason
	}
	return ""
}

// unchecked adds a check that could not be made. It blocks until a later attempt succeeds, or the user accepts it.
func (all *findings) unchecked(kind copyrules.Kind, c Choice, text string) {
	f := Finding{Text: text, Unknown: true, unchecked: kindsOf(kind)}
	if !c.IgnoreUnchecked && !c.FromBackup {
		f.Text, f.Blocks = text+"; `millrace link promote --ignore-unchecked` accepts that", true
	}
	*all = append(*all, f)
}

// concerns records that the last finding leaves some kinds unchecked.
func (all findings) concerns(kinds kindSet) { all[len(all)-1].unchecked = kinds }

// checkKinds blocks for the kinds that no check knows of.
func checkKinds(all *findings, known [copyrules.NumKinds]exclusion, c Choice) {
	for kind := range copyrules.Kinds() {
		if known[kind] == nil {
			all.unchecked(kind, c, fmt.Sprintf("a link does not check %s", kind))
		}
	}
}

// results returns a result for every kind, given all findings about the evidence.
func (l *Link) results(e *evidence, all []Finding) (results []KindResult) {
	for kind := range copyrules.Kinds() {
		r := KindResult{Kind: kind.String(), Coverage: Checked}
		if exclusions[kind] != nil {
			r.Reason = exclusions[kind](l, e)
		}
		switch i := slices.IndexFunc(all, func(f Finding) bool { return f.unchecked&kindsOf(kind) != 0 }); {
		case r.Reason != "":
			r.Coverage = Excluded
		case i >= 0:
			r.Coverage, r.Reason = NotChecked, all[i].String()
		case e.now.away != nil && kind != copyrules.KindProducerIDs: // those are read from the copies
			r.Coverage, r.Reason = NotChecked, "the source cannot be asked"
		}
		results = append(results, r)
	}
	return results
}

// KindsWith returns the names of the kinds that have a coverage, separated by commas.
func KindsWith(results []KindResult, coverage Coverage) string {
	var names []string
	for _, r := range results {
		if r.Coverage == coverage {
			names = append(names, r.Kind)
		}
	}
	return strings.Join(names, ", ")
}

// checkUnreported decides about a part that the source has not reported. Parts that belong to no kind, such as the names of
// transactional ids, only explain other findings.
func (l *Link) checkUnreported(all *findings, e *evidence, note string) {
	for part, kind := range map[string]copyrules.Kind{
		linkproto.UnreportedTopics: copyrules.KindTopics,
		linkproto.UnreportedUsers:  copyrules.KindUsers,
		linkproto.UnreportedACLs:   copyrules.KindACLs,
		linkproto.UnreportedQuotas: copyrules.KindQuotas,
	} {
		if strings.HasPrefix(note, part) && exclusions[kind](l, e) == "" {
			all.unchecked(kind, e.Choice, note)
			return
		}
	}
	all.noteUnverified("", "%s", note)
}

package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/mirror/handler"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// A flow is one direction of replication, such as A->B in MirrorMaker 2's properties. This file defines it, and derives from its settings
// alone which topics it copies and what they are called in the target. It contacts no cluster.

// Flow is one direction between two clusters.
type Flow struct {
	Source, Target string           // the aliases of the clusters
	config         connect.Config   // the configuration of the flow's connectors, which provenance mode uses too
	layout         *Layout          // the parsed properties file; nil inside a connector
	topics         filter           // selects by topics and topics.exclude
	policy         policy           // names the remote topics
	provenance     bool             // provenance mode: topics keep their names, and a header with each record's origin prevents cycles
	handler        *handler.Handler // filters or changes records; nil for none
	rerouted       bool             // a transform chooses the topics of the copies, so their names are not known
}

func (f Flow) String() string { return f.Source + "->" + f.Target }

// flowOf builds a flow from the configuration of one of its connectors.
func flowOf(c connect.Config) (Flow, error) { return newFlow(c, handler.Parse) }

func newFlow(c connect.Config, parseHandler func(names, args string) (*handler.Handler, error)) (f Flow, err error) {
	f.config = c
	f.Source, f.Target = keySource.Get(c), keyTarget.Get(c)
	var topics error
	f.policy, err = newPolicy(keyPolicy.Get(c), f.Source, keySeparator.Get(c), keyInternalSep.Get(c))
	f.topics, topics = newFilter(keyTopics.Get(c), keyTopicsExclude.Get(c))
	var handling error
	f.handler, handling = parseHandler(keyHandler.Get(c), keyHandlerArgs.Get(c))
	return f, errors.Join(err, topics, handling, checkFailback(c))
}

// runnable returns an error if this program lacks a handler of the flow.
func (f Flow) runnable() error {
	if absent := f.handler.Absent(); len(absent) > 0 {
		return fmt.Errorf("this program has no handler %s, and cannot know what it does to the records: "+
			"use mirror.Runner in the program that registers it", strings.Join(absent, ", "))
	}
	return nil
}

// meantForFailover reports whether the flow's settings provide for a failover: it runs in provenance mode, or it has
// sync.group.offsets.enabled.
func (f Flow) meantForFailover() bool { return f.provenance || keySyncGroupOffsets.Get(f.config) }

// targetIsPrimary reports whether the flow's target is the primary region, which provenance.initial.source names.
func (f Flow) targetIsPrimary() bool {
	return f.provenance && keyInitialSource.Get(f.config) == f.Target
}

// isLinkFailback reports whether the flow copies records back to the original source of a cluster link (a broker's own replication of topics).
func (f Flow) isLinkFailback() bool { return keyFailback.Get(f.config) }

// checkFailback refuses the settings with which a failback's copies would not continue the target's original topics.
func checkFailback(c connect.Config) error {
	var need string
	names, _ := newPolicy(keyPolicy.Get(c), "", ".", true) // the caller reports a wrong class
	transforms, _ := c.Lookup("transforms")
	switch {
	case !keyFailback.Get(c):
		return nil
	case keyProvenance.Get(c):
		need = "provenance.header.enable=false"
	case !names.identity:
		need = "replication.policy.class=" + identityPolicy
	case !keyOffsetIndex.Get(c):
		need = "emit.offset-index.enabled=true"
	case keyHandler.Get(c) != "" || transforms != "":
		need = "a flow without message.handler and transforms"
	default:
		return nil
	}
	return fmt.Errorf("%s needs %s", keyFailback.Info().Name, need)
}

// positionsTopic returns the target's topic in which the flow stores how far it has copied. The flow must have a layout.
func (f Flow) positionsTopic() string {
	if f.provenance {
		return stateTopic
	}
	return f.layout.worker(f.Source, f.Target)["offset.storage.topic"]
}

// indexTopic returns the topic of the flow's offset index in the target.
func (f Flow) indexTopic() string {
	if f.provenance {
		return offsetmap.ProvenanceTopic
	}
	return f.policy.offsetIndex(f.Source)
}

// flushInterval parses a worker's offset.flush.interval.ms, which may be unset.
func flushInterval(text string) time.Duration {
	ms, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64) // the worker refuses a wrong value
	return cmp.Or(amount.Millis(ms), time.Minute)
}

// selectsTopic reports whether the flow's settings select a topic for copying. With includeHeartbeats, connector mode also selects the
// heartbeat topics that the setting topics does not match.
func (f Flow) selectsTopic(topic string, includeHeartbeats bool) bool {
	beats := f.policy.isHeartbeats(topic) && !f.provenance
	return (f.topics.has(topic) || includeHeartbeats && beats) && !f.policy.internal(topic) && !f.policy.wouldCycle(topic, f.Target)
}

// remote returns the name that a source topic has in the target.
func (f Flow) remote(topic string) string { return f.remotes(topic)[0] }

// remotes returns the name that a source topic has in the target, followed by the other topics to which a handler may route its records.
func (f Flow) remotes(topic string) []string {
	if f.policy.isHeartbeats(topic) && f.provenance {
		return []string{topic}
	}
	if f.policy.isHeartbeats(topic) {
		return []string{f.policy.remote(f.Source, topic)}
	}
	names := f.handler.Topics(topic)
	for i, name := range names {
		names[i] = f.policy.remote(f.Source, name)
	}
	return names
}

// excludes reports whether the flow's settings leave out the topic that has this name in the target. It returns false if that is unknown, as
// with a handler, which may rename topics.
func (f Flow) excludes(topicInTarget string) bool {
	if !f.policy.identity {
		topicInTarget = strings.TrimPrefix(topicInTarget, f.Source+f.policy.separator)
	}
	selected, err := f.topics.decide(topicInTarget)
	return f.handler == nil && err == nil && !selected
}

// originalInTarget returns the target's topic of which a source topic is a copy, or "" if the topic did not come from the target. A group
// that has consumed the copy can fail back to that original.
func (f Flow) originalInTarget(topic string) string {
	if alias, upstream := f.policy.split(topic); !f.policy.identity && alias == f.Target && f.topics.has(upstream) && !f.policy.isHeartbeats(topic) {
		return upstream
	}
	return ""
}

// topicInTarget returns the target's topic that corresponds to a source topic, which is either its remote topic or its original. It returns
// "" if there is none.
func (f Flow) topicInTarget(topic string) string {
	if own := f.originalInTarget(topic); own != "" || !f.selectsTopic(topic, false) {
		return own
	}
	return f.remote(topic)
}

package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/effects"
)

// topicOfService matches the usual names of the topics that a registry and a Connect worker create in a new cluster.
var topicOfService = regexp.MustCompile(`^_|[-._](configs?|offsets?|status(es)?)$`)

// clusterDefaults plans a ClusterDefaults. An export has OnlyIfEmpty, because a cluster in use may have other defaults on purpose.
func (r *run) clusterDefaults(ctx context.Context, v *view, d *manifest.ClusterDefaults) (plan, error) {
	p, err := r.editDefaults(ctx, v, d)
	if !d.OnlyIfEmpty || err == nil && len(p.steps) == 0 || isUnreachable(err) {
		return p, err
	}
	topics, failure := r.admin.ListTopics(ctx)
	if failure != nil || len(slices.DeleteFunc(topics.Names(), topicOfService.MatchString)) == 0 {
		return p, cmp.Or(err, failure)
	}
	return keptDefaults("the cluster has topics", p, err), nil
}

var errAwaitsDefaults = errors.New("not applied, because the ClusterDefaults with onlyIfEmpty has failed; correct it, or remove it from the files")

// keepEmpty fails the remaining resources of the brokers and the worker. Without it: 1. the defaults fail, 2. the run creates topics,
// 3. the next run skips the defaults and succeeds, 4. the topics delete records that the exported cluster keeps.
func (r *run) keepEmpty() {
	r.away.set(manifest.KindTopic, errAwaitsDefaults)
	r.away.set(manifest.KindConnector, errAwaitsDefaults)
}

// keptDefaults replaces a plan, or the error that has prevented it, with one that only names the differences.
func keptDefaults(why string, p plan, err error) plan {
	notes := []string{why + ", so it keeps its defaults; remove onlyIfEmpty to change them"}
	if err != nil {
		notes = append(notes, "they were not compared: "+err.Error())
	}
	for _, s := range p.steps {
		for _, c := range s.changes {
			notes = append(notes, c.String())
		}
	}
	return plan{skipped: true, notes: notes}
}

// editDefaults leaves the settings that are not listed alone: they belong to policies, to other commands
// or to other administrators, and their removal may delete the records of any topic.
func (r *run) editDefaults(ctx context.Context, v *view, d *manifest.ClusterDefaults) (p plan, err error) {
	dynamic, err := configs.ClusterDefaults(ctx, v.from)
	if err != nil {
		return p, err
	}
	brokers, err := r.brokerSettings(ctx)
	if err != nil {
		return p, err
	}
	static := staticDefaults(brokers)
	var edits []edit
	for _, key := range slices.Sorted(maps.Keys(d.Config)) {
		now, isSet := dynamic[key]
		if inFiles, has := static[key]; has && !isSet && d.Config[key] != nil {
			now, isSet = inFiles, true
		}
		switch value := d.Config[key]; {
		case value == nil && isSet:
			edits = append(edits, edit{Change{key, shown(now), "default"}, nil})
		case value != nil && !(isSet && sameSetting(now, *value)):
			edits = append(edits, edit{Change{key, now, shown(*value)}, value})
		}
	}
	if len(edits) == 0 {
		return p, nil
	}
	preview, alter := effects.OfSettings(ctx, r.Kafka, configs.Broker, "", changesOf(edits)), r.alter(configs.Broker, "", edits)
	if p.notes = preview.Warnings; preview.KeepsLess {
		p.notes = append(p.notes, "existing topics inherit this, and then keep fewer records")
		alter.do = r.confirmed(alter.do)
	}
	p.steps = []step{alter}
	return p, nil
}

// confirmed performs a change of the defaults only if the user accepts that it deletes records of topics that no resource names.
func (r *run) confirmed(do action) action {
	return func(ctx context.Context) error {
		if r.ConfirmRetention == nil || !r.ConfirmRetention() {
			return errors.New("the defaults are unchanged, because existing topics would keep fewer records; " +
				"give those topics their own retention, or accept that with --yes")
		}
		return do(ctx)
	}
}

// brokerSettings returns the settings of each running broker.
func (r *run) brokerSettings(ctx context.Context) ([]configs.Entries, error) {
	brokers, err := r.admin.ListBrokers(ctx)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, b := range brokers {
		ids = append(ids, strconv.Itoa(int(b.NodeID)))
	}
	described, err := configs.Query{Kind: configs.Broker}.Describe(ctx, r.Kafka, ids...)
	var all []configs.Entries
	for _, id := range ids {
		all, err = append(all, described[id].Entries), cmp.Or(err, described[id].Err)
	}
	return all, err
}

// coarseKey is a static setting that applies unless a dynamic key in milliseconds is set.
type coarseKey struct {
	name, inMillis string
	unit           time.Duration
}

// coarseKeys are in the order of their precedence.
var coarseKeys = []coarseKey{
	{"log.retention.minutes", "log.retention.ms", time.Minute},
	{"log.retention.hours", "log.retention.ms", time.Hour},
	{"log.roll.hours", "log.roll.ms", time.Hour},
	{"log.roll.jitter.hours", "log.roll.jitter.ms", time.Hour},
}

// staticDefaults returns the settings on which the files of all brokers agree, and that a dynamic default can express.
func staticDefaults(brokers []configs.Entries) (agreed map[string]string) {
	for _, entries := range brokers {
		own, static := map[string]string{}, map[string]string{}
		for _, e := range entries {
			if e.Source == kmsg.ConfigSourceStaticBrokerConfig && e.Value != nil {
				if static[e.Name] = *e.Value; !e.ReadOnly {
					own[e.Name] = *e.Value
				}
			}
		}
		for _, k := range coarseKeys {
			if n, err := config.ParseInt64(static[k.name]); err == nil && own[k.inMillis] == "" {
				own[k.inMillis] = strconv.FormatInt(max(n*k.unit.Milliseconds(), -1), 10)
			}
		}
		if agreed == nil {
			agreed = own
		}
		maps.DeleteFunc(agreed, func(key, value string) bool {
			other, has := own[key]
			return !has || !sameSetting(other, value)
		})
	}
	return agreed
}

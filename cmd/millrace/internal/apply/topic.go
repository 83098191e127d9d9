package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/effects"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/kafka"
)

type partitions = []kmsg.MetadataResponseTopicPartition

const minInSync = "min.insync.replicas"

func (r *run) topic(ctx context.Context, v *view, t *manifest.Topic) (p plan, err error) {
	have, err := v.topic(ctx, t.Name)
	switch {
	case err != nil, t.Absent && len(have) == 0:
		return p, err
	case t.Absent:
		var all []kafka.TopicPartition
		for _, p := range have {
			all = append(all, kafka.TopicPartition{Topic: t.Name, Partition: p.Partition})
		}
		return plan{steps: []step{r.deleteTopic(t.Name)}, notes: effects.OfTopicDeletion(ctx, r.Kafka, all)}, nil
	case len(have) == 0:
		edits, _ := editsOf(t.Config, nil)
		return plan{creates: true, steps: []step{r.createTopic(t)}, notes: effects.OfUnits(changesOf(edits))}, nil
	case t.Partitions > 0 && t.Partitions < len(have):
		return p, fmt.Errorf("spec.partitions is %d, but the topic has %d, and partitions cannot be removed", t.Partitions, len(have))
	}
	from, err := r.otherFactor(ctx, t, have)
	if err != nil {
		return p, err
	}
	var settings map[string]setting
	if t.Config != nil || from > t.Replicas {
		if settings, err = v.settings(ctx, t.Name); err != nil {
			return p, err
		}
	}
	edits, notes := editsOf(t.Config, settings)
	if minISR := inSyncAfter(edits, settings); from > t.Replicas && t.Replicas < minISR {
		return p, fmt.Errorf("the replication factor is %d, but %s is %d; lower that as well", t.Replicas, minInSync, minISR)
	}
	edits, later := holdBack(edits, have, cmp.Or(t.Replicas, len(have[0].Replicas)))
	p.notes = notes
	if len(edits) > 0 {
		p.notes = append(p.notes, effects.OfSettings(ctx, r.Kafka, configs.Topic, t.Name, changesOf(edits)).Warnings...)
		p.steps = append(p.steps, r.alter(configs.Topic, t.Name, edits))
	}
	if t.Partitions > len(have) {
		p.steps = append(p.steps, r.addPartitions(t.Name, len(have), t.Partitions))
	}
	if from > 0 {
		p.ordered = true
		p.steps = append(p.steps, r.reassign(t, from))
	}
	p.steps = append(p.steps, later...)
	return p, nil
}

func (r *run) createTopic(t *manifest.Topic) step {
	var s step
	if t.Partitions > 0 {
		s.changes = append(s.changes, Change{What: "partitions", To: strconv.Itoa(t.Partitions)})
	}
	if t.Replicas > 0 {
		s.changes = append(s.changes, Change{What: "replicas", To: strconv.Itoa(t.Replicas)})
	}
	spec := topics.Spec{Name: t.Name, Partitions: int32(cmp.Or(t.Partitions, topics.Default)),
		Replicas: int16(cmp.Or(t.Replicas, topics.Default)), Configs: make(map[string]*string)}
	for _, key := range slices.Sorted(maps.Keys(t.Config)) {
		if value := t.Config[key]; value != nil {
			spec.Configs[key], s.changes = value, append(s.changes, Change{What: key, To: shown(*value)})
		}
	}
	return checked(s.changes, func(ctx context.Context, checkOnly bool) error {
		return topics.One(topics.Create(ctx, r.Kafka, checkOnly, spec))
	})
}

// checked returns a step that the cluster can check before it is taken.
func checked(changes []Change, do func(ctx context.Context, checkOnly bool) error) step {
	return step{changes, func(ctx context.Context) error { return do(ctx, false) }, func(ctx context.Context) error { return do(ctx, true) }}
}

func (r *run) deleteTopic(name string) step {
	check := func(ctx context.Context) error {
		policy, err := effects.PolicyOf(ctx, r.Kafka, name)
		if err != nil {
			r.warnings = append(r.warnings, "its deletion protection was not checked: "+err.Error())
		}
		return policy.CheckDelete()
	}
	return step{check: check, do: func(ctx context.Context) error {
		if r.Confirm != nil {
			if err := r.Confirm(name); err != nil {
				return err
			}
		}
		if err := topics.One(topics.Delete(ctx, r.Kafka, name)); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
		return nil
	}}
}

func (r *run) addPartitions(name string, from, to int) step {
	return checked(differs("partitions", from, to), func(ctx context.Context, checkOnly bool) error {
		return topics.One(topics.Grow(ctx, r.Kafka, checkOnly, topics.Growth{Name: name, Total: int32(to)}))
	})
}

func changesOf(edits []edit) (changes []configs.Change) {
	for _, e := range edits {
		changes = append(changes, configs.To(e.What, e.value))
	}
	return changes
}

func (r *run) alter(kind kmsg.ConfigResourceType, name string, edits []edit) (s step) {
	changes := changesOf(edits)
	for _, e := range edits {
		s.changes = append(s.changes, e.Change)
	}
	return checked(s.changes, func(ctx context.Context, checkOnly bool) error {
		return configs.Editor{To: r.Kafka, Kind: kind, CheckOnly: checkOnly}.Alter(ctx, name, changes...)
	})
}

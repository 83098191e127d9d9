package view

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// Configs returns the configurations of a worker's views, in the order of their names.
func Configs(ctx context.Context, get Get) (all []map[string]string, _ error) {
	var connectors map[string]struct {
		Info struct{ Config map[string]string }
	}
	err := get(ctx, "/connectors?expand=info", &connectors)
	for _, name := range slices.Sorted(maps.Keys(connectors)) {
		if props := connectors[name].Info.Config; Is(props) {
			all = append(all, props)
		}
	}
	return all, err
}

// ParseAll returns the views among some connectors, without those that a worker would refuse.
func ParseAll(connectors []map[string]string) (all []*View) {
	for _, props := range connectors {
		if !Is(props) {
			continue
		}
		if v, err := Parse(props); err == nil {
			all = append(all, v)
		}
	}
	return all
}

// FindStored returns the stored views whose topic and state a client may read, whether or not a worker still has them. They have only what a
// checkpoint says: their names, their queries and their kind of output.
func FindStored(ctx context.Context, client *kgo.Client) ([]*View, error) {
	topics, err := kadm.NewClient(client).ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(topics.Names(), func(name string) bool { return !topics.Has(Spec{Name: name}.StateTopic()) })
	all, err := parallel.Map(ctx, names, parallel.Requests, func(ctx context.Context, name string) (*View, error) {
		c, _ := Spec{Name: name}.ownCheckpoint(ctx, client) // any application may name a topic like that
		if c == nil {
			return nil, nil
		}
		v := &View{Spec: Spec{Name: name, Query: c.Query, Stored: true, Append: c.Append}}
		if v.checkQuery() != nil {
			return nil, nil
		}
		return v, nil
	})
	return slices.DeleteFunc(all, func(v *View) bool { return v == nil }), err
}

// OwnsStateTopic reports whether the view's state topic exists, and has a checkpoint of a view with this name.
func (s Spec) OwnsStateTopic(ctx context.Context, client *kgo.Client) (bool, error) {
	c, err := s.ownCheckpoint(ctx, client)
	if errors.Is(err, state.ErrForeign) {
		return false, nil
	}
	return c != nil, err
}

// ownCheckpoint returns the checkpoint of one of the view's shards, or nil.
func (s Spec) ownCheckpoint(ctx context.Context, client *kgo.Client) (*state.Checkpoint, error) {
	all, err := s.Checkpoints(ctx, client)
	if i := slices.IndexFunc(all, func(c *state.Checkpoint) bool { return c != nil && c.View == s.Name }); i >= 0 {
		return all[i], nil
	}
	return nil, err
}

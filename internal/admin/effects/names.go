package effects

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/groups"
)

// Absence describes a name that does not exist. The zero value means that it exists, or that this is unknown.
type Absence struct {
	Warning string
	// Misspelled says that an existing name is very similar. ACLs and group settings are often created before their resources, so
	// only this case deserves a warning there.
	Misspelled bool
}

// minMisspelled is the length below which all names are similar.
const minMisspelled = 3

func absence(kind, name string, existing []string) Absence {
	if slices.Contains(existing, name) {
		return Absence{}
	}
	warning := fmt.Sprintf("the cluster lists no %s %q", kind, name)
	near := config.Nearest(name, slices.Values(existing))
	if near == "" || len(name) < minMisspelled || !config.Mistyped(name, near) {
		return Absence{Warning: warning}
	}
	return Absence{Warning: warning + ", but it lists " + near, Misspelled: true}
}

// GroupAmong looks for a group in a list.
func GroupAmong(all []*groups.Group, name string) Absence {
	names := make([]string, len(all))
	for i, g := range all {
		names[i] = g.Name
	}
	return absence("group", name, names)
}

// Group looks for a group, if the user may see all groups.
func Group(ctx context.Context, client *kgo.Client, name string) Absence {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !SeesAllGroups(ctx, client) {
		return Absence{}
	}
	all, err := groups.List(ctx, client, nil, nil)
	if err != nil {
		return Absence{}
	}
	return GroupAmong(all, name)
}

// Resource looks for the topic or group that an ACL names literally.
func Resource(ctx context.Context, client *kgo.Client, r access.Resource) Absence {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch {
	case r.Pattern != kmsg.ACLResourcePatternTypeLiteral || r.Name == "*":
	case r.Kind == kmsg.ACLResourceTypeGroup:
		return Group(ctx, client, r.Name)
	case r.Kind == kmsg.ACLResourceTypeTopic:
		if all, err := kadm.NewClient(client).ListTopicsWithInternal(ctx); err == nil {
			return absence("topic", r.Name, all.Names())
		}
	}
	return Absence{}
}

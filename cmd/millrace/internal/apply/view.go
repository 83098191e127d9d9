package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// view, which is unrelated to materialized views, caches the topics and users that a broker has described. Each part is read for all resources
// at once, and only when a plan needs it: each part requires a different permission.
type view struct {
	from       kmsg.Requestor
	address    string   // of the broker; "" for any
	names      []string // of the topics
	groupNames []string

	topics      sharedResponse[kmsg.MetadataResponseTopic]
	configs     sharedResponse[configs.Described]
	groups      sharedResponse[configs.Described]
	defaults    sharedResponse[string]
	rules       sharedResponse[[]access.Rule]
	credentials sharedResponse[[]kadm.ScramMechanism]
	quotas      sharedResponse[map[string]float64]
}

func newView(from kmsg.Requestor, address string, jobs []job) *view {
	v := &view{from: from, address: address}
	for _, j := range jobs {
		switch j.Kind {
		case manifest.KindTopic:
			v.names = append(v.names, j.Name)
		case manifest.KindClientGroup:
			v.groupNames = append(v.groupNames, j.Name)
		}
	}
	return v
}

func address(b kadm.BrokerDetail) string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }

// sharedResponse holds the response to one request, by resource name. The first job that needs it sends the request, and the others wait.
type sharedResponse[T any] struct {
	loaded atomic.Pointer[chan struct{}] // is closed when the answer is there
	byName map[string]T
	err    error
}

func (p *sharedResponse[T]) get(name string, read func(into map[string]T) error) (T, error) {
	loaded := make(chan struct{})
	if p.loaded.CompareAndSwap(nil, &loaded) {
		p.byName = make(map[string]T)
		p.err = read(p.byName)
		close(loaded)
	}
	<-*p.loaded.Load()
	return p.byName[name], p.err
}

// topic returns the partitions of a topic; none if it does not exist.
func (v *view) topic(ctx context.Context, name string) ([]kmsg.MetadataResponseTopicPartition, error) {
	t, err := v.topics.get(name, func(into map[string]kmsg.MetadataResponseTopic) error {
		request := kmsg.NewPtrMetadataRequest() // it creates no topic
		for i := range v.names {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &v.names[i]})
		}
		response, err := request.RequestWith(ctx, v.from)
		if err != nil {
			return err
		}
		for _, t := range response.Topics {
			if t.Topic != nil {
				into[*t.Topic] = t
			}
		}
		return nil
	})
	if err == nil && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
		err = kerr.ErrorForCode(t.ErrorCode)
	}
	return t.Partitions, err
}

// setting is a setting of a topic or a group.
type setting struct {
	value string
	own   bool // it was set for that one
}

// settings returns all settings of a topic.
func (v *view) settings(ctx context.Context, name string) (map[string]setting, error) {
	return v.describe(ctx, &v.configs, configs.Topic, v.names, name)
}

// groupSettings returns all settings of a group.
func (v *view) groupSettings(ctx context.Context, name string) (map[string]setting, error) {
	return v.describe(ctx, &v.groups, configs.Group, v.groupNames, name)
}

func (v *view) describe(ctx context.Context, p *sharedResponse[configs.Described], kind kmsg.ConfigResourceType, names []string,
	name string) (map[string]setting, error) {
	described, err := p.get(name, func(into map[string]configs.Described) error {
		all, err := configs.Query{Kind: kind}.Describe(ctx, v.from, names...)
		maps.Copy(into, all)
		return err
	})
	err = cmp.Or(err, described.Err)
	all := make(map[string]setting)
	for _, c := range described.Entries {
		s := setting{own: c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == kmsg.ConfigSourceGroupConfig}
		if c.Value != nil {
			s.value = *c.Value
		}
		all[c.Name] = s
	}
	return all, err
}

// rulesOf returns the rules of a user.
func (v *view) rulesOf(ctx context.Context, user string) ([]access.Rule, error) {
	return v.rules.get("User:"+user, func(into map[string][]access.Rule) error {
		all, err := access.Rules(ctx, v.from, nil)
		for _, r := range all {
			into[r.Principal] = append(into[r.Principal], r)
		}
		return err
	})
}

// mechanismsOf returns the mechanisms that a user has a password for, SCRAM-SHA-256 first.
func (v *view) mechanismsOf(ctx context.Context, user string) ([]kadm.ScramMechanism, error) {
	return v.credentials.get(user, func(into map[string][]kadm.ScramMechanism) error {
		response, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, v.from)
		if err != nil {
			return err
		}
		for _, u := range response.Results {
			for _, info := range u.CredentialInfos {
				into[u.User] = append(into[u.User], kadm.ScramMechanism(info.Mechanism))
			}
			slices.Sort(into[u.User])
		}
		return kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
	})
}

// quotasOf returns the quotas of a user, without those of its client ids.
func (v *view) quotasOf(ctx context.Context, user string) (map[string]float64, error) {
	return v.quotas.get(user, func(into map[string]map[string]float64) error {
		all, err := access.Quotas(ctx, v.from)
		for _, e := range all {
			if len(e.Entity) != 1 || e.Entity[0].Type != "user" || e.Entity[0].Name == nil {
				continue
			}
			limits := make(map[string]float64)
			for _, q := range e.Values {
				limits[q.Key] = q.Value
			}
			into[*e.Entity[0].Name] = limits
		}
		return err
	})
}

// differs returns the change of a number.
func differs(what string, from, to int) []Change {
	return []Change{{what, fmt.Sprint(from), fmt.Sprint(to)}}
}

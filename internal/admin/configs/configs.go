// Package configs reads and changes the settings of topics, groups and brokers.
package configs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// The kinds of resources that have settings. The defaults of a cluster belong to the broker with an empty name.
const (
	Topic  = kmsg.ConfigResourceTypeTopic
	Broker = kmsg.ConfigResourceTypeBroker
	Group  = kmsg.ConfigResourceTypeGroupConfig
)

// Entry is one setting.
type Entry = kmsg.DescribeConfigsResponseResourceConfig

// Entries are the settings of a resource.
type Entries []Entry

// Value returns the value of a key, or nil.
func (all Entries) Value(key string) *string {
	if i := slices.IndexFunc(all, func(e Entry) bool { return e.Name == key }); i >= 0 {
		return all[i].Value
	}
	return nil
}

// Query says which settings to read.
type Query struct {
	Kind           kmsg.ConfigResourceType
	Keys           []string // nil for all
	Synonyms, Docs bool
}

// Described is the response about one resource. Its entries are in the broker's order.
type Described struct {
	Entries
	Err error
}

// describedAtOnce bounds a response, which has about 2 KiB for each topic.
const describedAtOnce = 1000

var errLeftOut = errors.New("the broker's response leaves the resource out")

// Describe returns a response for each name.
func (q Query) Describe(ctx context.Context, from kmsg.Requestor, names ...string) (map[string]Described, error) {
	all := make(map[string]Described, len(names))
	for some := range slices.Chunk(names, describedAtOnce) {
		request := kmsg.NewPtrDescribeConfigsRequest()
		request.IncludeSynonyms, request.IncludeDocumentation = q.Synonyms, q.Docs
		for _, name := range some {
			all[name] = Described{Err: errLeftOut}
			request.Resources = append(request.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: q.Kind, ResourceName: name, ConfigNames: q.Keys})
		}
		response, err := request.RequestWith(ctx, from)
		if err != nil {
			return nil, kafkaerr.Explain(err)
		}
		for _, r := range response.Resources {
			all[r.ResourceName] = Described{r.Configs, kafkaerr.Code(r.ErrorCode, r.ErrorMessage)}
		}
	}
	return all, nil
}

// Of returns the settings of one resource, sorted.
func (q Query) Of(ctx context.Context, from kmsg.Requestor, name string) (Entries, error) {
	all, err := q.Describe(ctx, from, name)
	return all[name].Sorted(), cmp.Or(err, all[name].Err)
}

// Sorted returns the entries in the order of their keys.
func (all Entries) Sorted() Entries {
	return slices.SortedFunc(slices.Values(all), func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
}

// Change is an operation on one key.
type Change = kmsg.IncrementalAlterConfigsRequestResourceConfig

// To returns the change that sets a key, or that deletes it if the value is nil.
func To(key string, value *string) Change {
	if value == nil {
		return Change{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}
	}
	return Change{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: value}
}

// Changes returns the changes that delete some keys and set others.
func Changes(set map[string]string, deleted []string) (all []Change) {
	for _, key := range deleted {
		all = append(all, To(key, nil))
	}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		all = append(all, To(key, new(set[key])))
	}
	return all
}

// Editor changes the settings of one kind of resource. The changes of a resource take effect together or not at all.
type Editor struct {
	To        kmsg.Requestor
	Kind      kmsg.ConfigResourceType
	CheckOnly bool // the cluster checks the changes, and makes none
}

// Alter changes one resource.
func (e Editor) Alter(ctx context.Context, name string, changes ...Change) error {
	refused, err := e.AlterEach(ctx, map[string][]Change{name: changes})
	return cmp.Or(err, refused[name])
}

// AlterEach changes several resources, and returns the errors of those that were refused.
func (e Editor) AlterEach(ctx context.Context, changes map[string][]Change) (map[string]error, error) {
	request, refused := kmsg.NewPtrIncrementalAlterConfigsRequest(), make(map[string]error)
	request.ValidateOnly = e.CheckOnly
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		refused[name] = errLeftOut
		request.Resources = append(request.Resources,
			kmsg.IncrementalAlterConfigsRequestResource{ResourceType: e.Kind, ResourceName: name, Configs: changes[name]})
	}
	if len(changes) == 0 {
		return nil, nil
	}
	response, err := request.RequestWith(ctx, e.To)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	for _, r := range response.Resources {
		if refused[r.ResourceName] = kafkaerr.Code(r.ErrorCode, r.ErrorMessage); r.ErrorCode == 0 {
			delete(refused, r.ResourceName)
		}
	}
	return refused, nil
}

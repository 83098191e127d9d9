package moves

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/configs"
)

// ErrUnsupported is the error of a cluster that would store a setting of the balancer and not act on it.
var ErrUnsupported = errors.New("the cluster has no balancer: it is Apache Kafka, or not all of its nodes run a Millrace that has one")

// SetMode sets balance.mode of the cluster. With checkOnly the cluster checks the request and changes nothing.
func SetMode(ctx context.Context, client *kgo.Client, mode string, checkOnly bool) error {
	return set(ctx, client, "", "balance.mode", mode, checkOnly)
}

// SetBroker sets balance.broker of one broker, which may be down. An empty value deletes the setting.
func SetBroker(ctx context.Context, client *kgo.Client, id int32, value string) error {
	return set(ctx, client, strconv.Itoa(int(id)), "balance.broker", value, false)
}

// CheckBroker has the cluster check the request of SetBroker, and changes nothing.
func CheckBroker(ctx context.Context, client *kgo.Client, id int32, value string) error {
	return set(ctx, client, strconv.Itoa(int(id)), "balance.broker", value, true)
}

// set changes one setting through the first broker that answers. The client library would send it to the broker that it is about.
func set(ctx context.Context, client *kgo.Client, resource, key, value string, checkOnly bool) error {
	status, err := Read(ctx, client)
	if err != nil {
		return err
	}
	if !status.Supported {
		return ErrUnsupported
	}
	change := configs.To(key, nil)
	if value != "" {
		change = configs.To(key, &value)
	}
	err = errors.New("no broker is up")
	// The broker in question may be sick, so it is asked last.
	next := 1 + slices.IndexFunc(status.Brokers, func(b Broker) bool { return strconv.Itoa(int(b.ID)) == resource })
	for _, b := range slices.Concat(status.Brokers[next:], status.Brokers[:next]) {
		if !b.Registered || b.Fenced {
			continue
		}
		var refused map[string]error
		editor := configs.Editor{To: client.Broker(int(b.ID)), Kind: configs.Broker, CheckOnly: checkOnly}
		if refused, err = editor.AlterEach(ctx, map[string][]configs.Change{resource: {change}}); err == nil {
			return refused[resource]
		}
	}
	return err
}

package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client/faults"
)

// advertised is where a broker says that it is.
type advertised struct {
	broker  int32
	address string
}

func advertisedBy(b kmsg.MetadataResponseBroker) advertised {
	return advertised{b.NodeID, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))}
}

// reachNew connects to each broker whose advertised address has not been tried yet.
func (e *examination) reachNew(ctx context.Context) {
	findings := make([]finding, len(e.meta.Brokers))
	var all sync.WaitGroup
	for i, b := range e.meta.Brokers {
		if findings[i] = e.reached[advertisedBy(b)]; findings[i].Level == "" {
			all.Go(func() { findings[i] = reach(ctx, e.properties, e.meta.ClusterID, b) })
		}
	}
	all.Wait()
	for i, b := range e.meta.Brokers {
		e.reached[advertisedBy(b)] = findings[i]
	}
}

func (e *examination) answers(b kmsg.MetadataResponseBroker) bool {
	return e.reached[advertisedBy(b)].Level == isFine
}

func (e *examination) allAnswer() bool {
	return len(e.meta.Brokers) > 0 && !slices.ContainsFunc(e.meta.Brokers, func(b kmsg.MetadataResponseBroker) bool { return !e.answers(b) })
}

// judgeAddresses reports on the brokers that the cluster lists now. One that was killed drops out of the list within seconds.
func (e *examination) judgeAddresses() (findings []finding) {
	if len(e.meta.Brokers) == 0 {
		return []finding{{isBroken, "brokers", "the cluster lists no broker that is up", "start the brokers; if they run, their logs say why they cannot join"}}
	}
	first := make(map[string]int32)
	for _, b := range e.meta.Brokers {
		at := advertisedBy(b)
		f := e.reached[at]
		other, shared := first[at.address]
		switch {
		case f.Level == isBroken && len(e.meta.Brokers) > 1: // a single broker has just answered as the bootstrap server
			f.Advice = fmt.Sprintf("start broker %d if it is down; if it runs, %s", b.NodeID, f.Advice)
		case shared:
			f = finding{isRisky, "brokers",
				fmt.Sprintf("brokers %d and %d both advertise the address %s, so clients reach only one of them", other, b.NodeID, at.address),
				"give each broker its own address in advertised.listeners, unless a proxy there routes the requests"}
		default:
			first[at.address] = b.NodeID
		}
		findings = append(findings, f)
	}
	return findings
}

// reach connects to a broker, and checks that it belongs to the same cluster: on another machine, an advertised localhost
// can be any broker.
func reach(ctx context.Context, properties dial.Properties, clusterID *string, b kmsg.MetadataResponseBroker) finding {
	address := advertisedBy(b).address
	advice := fmt.Sprintf("set advertised.listeners of broker %d to an address that its clients can reach, or let them reach this one", b.NodeID)
	f := func(format string, args ...any) finding {
		text := fmt.Sprintf("broker %d advertises the address %s, ", b.NodeID, address) + fmt.Sprintf(format, args...)
		return finding{isBroken, "brokers", text, advice}
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.ReachTime)
	defer cancel()
	began := time.Now()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		if unknown, ok := errors.AsType[*net.DNSError](err); ok {
			return f("and that name is not known here: %s", unknown.Err)
		}
		if network, ok := errors.AsType[*net.OpError](err); ok && network.Err != nil {
			err = network.Err
		}
		return f("where nothing answers: %s", strings.TrimPrefix(err.Error(), "connect: "))
	}
	took := time.Since(began)
	conn.Close()

	there := maps.Clone(properties)
	there["bootstrap.servers"] = address
	client, err := dial.Open(ctx, there)
	if err != nil {
		return f("and does not serve clients there: %v", err)
	}
	defer client.Close()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{}
	if other, err := request.RequestWith(ctx, client.SeedBrokers()[0]); err != nil { // any other broker could be down
		return f("and does not serve clients there: %v", faults.Explain(err))
	} else if clusterID != nil && other.ClusterID != nil && *other.ClusterID != *clusterID {
		return f("where another cluster answers, %s", *other.ClusterID)
	}
	return finding{Level: isFine, About: "brokers",
		Text: fmt.Sprintf("broker %d answers at its advertised address %s in %s", b.NodeID, address, took.Round(10*time.Microsecond))}
}

package usage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Identity tells clients apart. The client chooses ID, so it may be any text.
type Identity struct {
	Address  string `json:"address"` // without a port
	User     string `json:"user"`    // the principal, such as User:ada
	ID       string `json:"clientId"`
	Software string `json:"software"` // empty if the client does not name itself (KIP-511)
	Version  string `json:"version"`
	Listener string `json:"listener"`
}

// Client is all connections with one identity, to all brokers. Rates are bytes of record batches a second, in the last 15 to 20 seconds.
type Client struct {
	Identity
	Node        bool      `json:"node"`        // it is another node of the cluster
	Connections int       `json:"connections"` // 0: it has left
	Brokers     []int32   `json:"brokers"`     // that know it
	FirstSeen   time.Time `json:"firstSeen"`
	LastUse     time.Time `json:"lastUse"` // its last request of any kind
	WriteRate   int64     `json:"writeRate"`
	ReadRate    int64     `json:"readRate"`
	// ThrottledMs is how long quotas have delayed its connections in total.
	ThrottledMs   int64     `json:"throttledMs,omitzero"`
	LastThrottled time.Time `json:"lastThrottled,omitzero"`
	// Topics are sorted by name. MoreTopics says that a broker had no capacity for some; the rates of the client include those.
	Topics      []ClientTopic `json:"topics"`
	MoreTopics  bool          `json:"moreTopics"`
	OldVersions []OldVersion  `json:"oldVersions"`
}

// ClientTopic is what a client does with a topic. A time is zero if the client has not done that.
type ClientTopic struct {
	Topic     string    `json:"topic"`
	LastWrite time.Time `json:"lastWrite,omitzero"`
	LastRead  time.Time `json:"lastRead,omitzero"` // it got records
	LastPoll  time.Time `json:"lastPoll,omitzero"` // it asked for records
	WriteRate int64     `json:"writeRate"`
	ReadRate  int64     `json:"readRate"`
}

// Writes reports whether the client has written to the topic.
func (t ClientTopic) Writes() bool { return !t.LastWrite.IsZero() }

// Reads reports whether the client has asked for records of the topic.
func (t ClientTopic) Reads() bool { return !t.LastPoll.IsZero() || !t.LastRead.IsZero() }

// Census is the clients of a cluster.
type Census struct {
	// Clients are sorted by client id, address and user.
	Clients []Client
	// Since is the start of the broker that started last: it does not know the clients that left it before then.
	Since time.Time
	// Gaps are sentences for the user that say which clients may be missing from the list.
	Gaps []string
}

// Clients asks all brokers. It returns an error only if none has listed its clients.
func Clients(ctx context.Context, client *kgo.Client) (*Census, error) {
	all, err := describeBrokers(ctx, client, func(int32) bool { return true }, wire.DescribeClusterRequest{Clients: true, IncludeFencedBrokers: true})
	if err != nil {
		return nil, err
	}
	return all.census()
}

func censusPart(r *wire.DescribeClusterResponse) (kafka.ErrorCode, bool) {
	if r.Census == nil {
		return kafka.None, false
	}
	return r.Census.ErrorCode, true
}

func (all descriptions) census() (*Census, error) {
	census, merged := &Census{}, map[Identity]*tally{}
	var failure error
	for _, broker := range all.registered() {
		if err := all.failure(broker, censusPart); err != nil {
			census.Gaps = append(census.Gaps, "Some clients may be missing: "+explain(broker, err)+".")
			if err != errDown {
				failure = cmp.Or(failure, err)
			}
			continue
		}
		own := all[broker].Response.Census
		census.Since = later(census.Since, own.SinceMs)
		census.Gaps = append(census.Gaps, leftOut(broker, own)...)
		for i := range own.Clients {
			c := &own.Clients[i]
			id := Identity{Address: c.Host, User: c.Principal, ID: c.ClientID, Software: c.SoftwareName, Version: c.SoftwareVersion, Listener: c.Listener}
			if merged[id] == nil {
				merged[id] = newTally(id, c)
			}
			merged[id].add(broker, c)
		}
	}
	if census.Since.IsZero() {
		return nil, cmp.Or(failure, errors.New("no broker is up"))
	}
	census.Clients = make([]Client, 0, len(merged))
	for _, t := range merged {
		census.Clients = append(census.Clients, t.result())
	}
	slices.SortFunc(census.Clients, func(a, b Client) int { return a.compare(b.Identity) })
	return census, nil
}

func (a Identity) compare(b Identity) int {
	return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Address, b.Address), strings.Compare(a.User, b.User),
		strings.Compare(a.Software, b.Software), strings.Compare(a.Version, b.Version), strings.Compare(a.Listener, b.Listener))
}

// registered returns the brokers that were asked, and those that the responses name.
func (all descriptions) registered() []int32 {
	ids := map[int32]bool{}
	for id, d := range all {
		ids[id] = true
		for _, b := range d.Response.Brokers {
			ids[b.BrokerID] = true
		}
	}
	return slices.Sorted(maps.Keys(ids))
}

// leftOut says what the bounds of a broker have cost.
func leftOut(broker int32, c *wire.DescribeClusterResponseCensus) (gaps []string) {
	if c.UnlistedConnections > 0 {
		gaps = append(gaps, fmt.Sprintf("Broker %d has more clients than it lists: it leaves out %s.", broker, amount.Of(c.UnlistedConnections, "connection")))
	}
	if c.Forgotten > 0 {
		gaps = append(gaps, fmt.Sprintf("Broker %d has forgotten %s that had disconnected, to make room.", broker, amount.Of(c.Forgotten, "client")))
	}
	var incomplete int64
	for i := range c.Clients {
		if c.Clients[i].MoreTopics {
			incomplete++
		}
	}
	if incomplete > 0 {
		gaps = append(gaps, fmt.Sprintf("Broker %d has no room for some topics of %s.", broker, amount.Of(incomplete, "client")))
	}
	return gaps
}

// tally sums up what several brokers know of a client.
type tally struct {
	client Client
	topics map[string]ClientTopic
	old    map[OldVersion]bool
}

func newTally(id Identity, first *wire.DescribeClusterResponseClients) *tally {
	return &tally{client: Client{Identity: id, Node: true, FirstSeen: at(first.FirstMs)}, topics: map[string]ClientTopic{}, old: map[OldVersion]bool{}}
}

func (t *tally) add(broker int32, from *wire.DescribeClusterResponseClients) {
	c := &t.client
	c.Node = c.Node && from.Node
	c.Connections += int(from.Connections)
	c.Brokers = append(c.Brokers, broker)
	if first := at(from.FirstMs); first.Before(c.FirstSeen) {
		c.FirstSeen = first
	}
	c.LastUse = later(c.LastUse, from.LastMs)
	c.WriteRate += from.WrittenRate
	c.ReadRate += from.ReadRate
	c.ThrottledMs += from.ThrottledMs
	c.LastThrottled = later(c.LastThrottled, from.LastThrottledMs)
	c.MoreTopics = c.MoreTopics || from.MoreTopics
	for _, one := range from.ClientTopics {
		sum := t.topics[one.Name]
		t.topics[one.Name] = ClientTopic{
			Topic: one.Name, LastWrite: later(sum.LastWrite, one.WrittenMs), LastRead: later(sum.LastRead, one.ReadMs),
			LastPoll:  later(sum.LastPoll, one.PolledMs),
			WriteRate: sum.WriteRate + one.WrittenRate, ReadRate: sum.ReadRate + one.ReadRate,
		}
	}
	for _, sent := range from.Versions {
		if v, old := oldVersion(sent); old {
			t.old[v] = true
		}
	}
}

// result has empty lists rather than nil ones, for JSON.
func (t *tally) result() Client {
	c := t.client
	c.Topics = slices.AppendSeq([]ClientTopic{}, maps.Values(t.topics))
	slices.SortFunc(c.Topics, func(a, b ClientTopic) int { return strings.Compare(a.Topic, b.Topic) })
	c.OldVersions = slices.AppendSeq([]OldVersion{}, maps.Keys(t.old))
	slices.SortFunc(c.OldVersions, func(a, b OldVersion) int {
		return cmp.Or(strings.Compare(a.API, b.API), cmp.Compare(a.Version, b.Version))
	})
	return c
}

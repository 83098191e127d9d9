package restproxy

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// resource has the fields with which all resources of version 3 begin.
type resource struct {
	Kind     string   `json:"kind"`
	Metadata metadata `json:"metadata"`
}

type metadata struct {
	Self string `json:"self"`
	Name string `json:"resource_name,omitempty"`
}

// collection is a list of resources.
type collection struct {
	Kind     string `json:"kind"`
	Metadata struct {
		Self string  `json:"self"`
		Next *string `json:"next"`
	} `json:"metadata"`
	Data any `json:"data"`
}

// related is a link to another resource.
type related struct {
	URL string `json:"related"`
}

// resourceLinks makes the links and names of resources of the cluster that a request names.
type resourceLinks struct {
	*Proxy
	r       *http.Request
	cluster string
}

// at returns the resourceLinks of a request, or an error if its path names another cluster.
func (p *Proxy) at(c *call) (resourceLinks, error) {
	cluster := c.PathValue("cluster")
	return resourceLinks{p, c.Request, cluster}, p.isCluster(c.ctx, cluster)
}

// isCluster returns an error for the id of another cluster.
func (p *Proxy) isCluster(ctx context.Context, id string) error {
	known := p.cluster.Load()
	if known == nil {
		m, err := p.admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		known = &m.Cluster
		p.cluster.Store(known)
	}
	if id != *known {
		return errNotFound.with("Cluster %s cannot be found.", id)
	}
	return nil
}

func (l resourceLinks) url(segments ...string) string {
	return l.link(l.r, append([]string{"v3", "clusters", l.cluster}, segments...)...)
}

func (l resourceLinks) to(segments ...string) related { return related{l.url(segments...)} }

// resource describes a resource by its path. names are alternately types and names.
func (l resourceLinks) resource(kind string, segments []string, names ...string) resource {
	var b strings.Builder
	b.WriteString("crn:///kafka=" + l.cluster)
	for i := 0; i < len(names); i += 2 {
		b.WriteString("/" + names[i])
		if i+1 < len(names) {
			b.WriteString("=" + names[i+1])
		}
	}
	return resource{kind, metadata{l.url(segments...), b.String()}}
}

func (l resourceLinks) collection(kind string, data any, segments ...string) collection {
	out := collection{Kind: kind, Data: data}
	out.Metadata.Self = l.url(segments...)
	return out
}

// under is the path of a resource under its cluster.
func under(segments ...string) []string { return segments }

type clusterV3 struct {
	resource
	ID            string   `json:"cluster_id"`
	Controller    *related `json:"controller"`
	ACLs          related  `json:"acls"`
	Brokers       related  `json:"brokers"`
	BrokerConfigs related  `json:"broker_configs"`
	Groups        related  `json:"consumer_groups"`
	Topics        related  `json:"topics"`
	Reassignments related  `json:"partition_reassignments"`
}

func (l resourceLinks) ofCluster(m kadm.Metadata) clusterV3 {
	out := clusterV3{resource: l.resource("KafkaCluster", nil), ID: l.cluster, ACLs: l.to("acls"), Brokers: l.to("brokers"), BrokerConfigs: l.to("broker-configs"),
		Groups: l.to("consumer-groups"), Topics: l.to("topics"), Reassignments: l.to("topics", "-", "partitions", "-", "reassignment")}
	if m.Controller >= 0 {
		controller := l.to("brokers", decimal(m.Controller))
		out.Controller = &controller
	}
	return out
}

func (p *Proxy) listClusters(c *call) (any, error) {
	m, err := p.admin.BrokerMetadata(c.ctx)
	if err != nil {
		return nil, err
	}
	l := resourceLinks{p, c.Request, m.Cluster}
	out := collection{Kind: "KafkaClusterList", Data: []clusterV3{l.ofCluster(m)}}
	out.Metadata.Self = p.link(c.Request, "v3", "clusters")
	return out, nil
}

func (p *Proxy) showCluster(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	m, err := p.admin.BrokerMetadata(c.ctx)
	return l.ofCluster(m), err
}

type brokerV3 struct {
	resource
	Cluster  string  `json:"cluster_id"`
	ID       int32   `json:"broker_id"`
	Host     string  `json:"host"`
	Port     int32   `json:"port"`
	Rack     *string `json:"rack"`
	Configs  related `json:"configs"`
	Replicas related `json:"partition_replicas"`
}

func (l resourceLinks) ofBroker(b kgo.BrokerMetadata) brokerV3 {
	id := decimal(b.NodeID)
	return brokerV3{l.resource("KafkaBroker", under("brokers", id), "broker", id), l.cluster, b.NodeID, b.Host, b.Port, b.Rack,
		l.to("brokers", id, "configs"), l.to("brokers", id, "partition-replicas")}
}

func (p *Proxy) listBrokers(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	m, err := p.admin.BrokerMetadata(c.ctx)
	all := []brokerV3{}
	for _, b := range m.Brokers {
		all = append(all, l.ofBroker(b))
	}
	return l.collection("KafkaBrokerList", all, "brokers"), err
}

// broker finds the broker of the path.
func (p *Proxy) broker(c *call) (kgo.BrokerMetadata, error) {
	id, err := c.number("broker")
	if err != nil {
		return kgo.BrokerMetadata{}, err
	}
	m, err := p.admin.BrokerMetadata(c.ctx)
	if err != nil {
		return kgo.BrokerMetadata{}, err
	}
	if i := slices.IndexFunc(m.Brokers, func(b kgo.BrokerMetadata) bool { return b.NodeID == id }); i >= 0 {
		return m.Brokers[i], nil
	}
	return kgo.BrokerMetadata{}, notFound()
}

func (p *Proxy) showBroker(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	b, err := p.broker(c)
	return l.ofBroker(b), err
}

func (p *Proxy) replicasOfBroker(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	b, err := p.broker(c)
	if err != nil {
		return nil, err
	}
	m, err := p.metadata(c.ctx)
	all := []replicaV3{}
	for _, t := range m.Topics.Sorted() {
		for _, d := range t.Partitions.Sorted() {
			if slices.Contains(d.Replicas, b.NodeID) {
				all = append(all, l.ofReplica(d, b.NodeID))
			}
		}
	}
	return l.collection("KafkaReplicaList", all, "brokers", decimal(b.NodeID), "partition-replicas"), err
}

package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cluster"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/client/configs"
	"github.com/millrace-io/millrace/internal/retry"
)

// A healthy cluster shows faults for a moment: during an election, after a topic was created, and on a broker whose metadata is behind.
// So the doctor looks again, at another broker each time, until a look is clean or the fault has lasted.
const (
	warningLasts = time.Second
	errorLasts   = 3 * time.Second
	lookEvery    = 200 * time.Millisecond
)

// examination is what the doctor knows about the parts of a cluster that change by themselves.
type examination struct {
	*command.Cluster
	properties dial.Properties

	meta       *kmsg.MetadataResponse
	reached    map[advertised]finding // each address is tried once
	status     *cluster.Status        // nil for old brokers, and where none answers
	voters     []finding
	partitions partitionWatch
	minInSync  map[string]int // of the topics that lack replicas
}

// watch looks at the cluster until its state is settled.
func (e *examination) watch(ctx context.Context) error {
	e.reached, e.minInSync = make(map[advertised]finding), make(map[string]int)
	began := time.Now()
	for n := 0; ; n++ {
		lasted := time.Since(began) // at the start of the look, because a slow look must not count as a lasting fault
		if err := e.look(ctx, n); err != nil {
			return err
		}
		alone := len(e.meta.Brokers) == 1 && !e.allAnswer() // its address is wrong, and nothing else can be asked
		if alone && n > 0 || settled(e.findings(), lasted) {
			return nil
		}
		if err := retry.Sleep(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// settled reports whether findings can be shown after they have lasted so long.
func settled(findings []finding, lasted time.Duration) bool {
	return lasted >= errorLasts || !hasLevel(findings, isBroken) && (lasted >= warningLasts || !hasLevel(findings, isRisky))
}

func (e *examination) look(ctx context.Context, n int) error {
	if err := e.readMetadata(ctx, n); err != nil {
		return err
	}
	e.reachNew(ctx)
	if slices.ContainsFunc(e.meta.Brokers, e.answers) {
		e.readNodes(ctx)
	}
	if slices.ContainsFunc(e.meta.Topics, lacksReplicas) {
		e.explainReplicas(ctx)
	}
	e.partitions.see(e.meta.Topics, e.minInSync)
	return nil
}

// readMetadata asks a bootstrap server in the first look, and then the brokers that answer in turn. It never leaves the choice to the
// client, which could ask at an advertised address that is the fault.
func (e *examination) readMetadata(ctx context.Context, n int) error {
	sources := e.Client.SeedBrokers()
	if n > 0 {
		if up := slices.DeleteFunc(slices.Clone(e.meta.Brokers), func(b kmsg.MetadataResponseBroker) bool { return !e.answers(b) }); len(up) > 0 {
			sources = append([]*kgo.Broker{e.Client.Broker(int(up[n%len(up)].NodeID))}, sources...)
		}
	}
	err := errors.New("there is no bootstrap server")
	for _, source := range sources {
		bounded, cancel := context.WithTimeout(ctx, cluster.LookTime)
		var meta *kmsg.MetadataResponse
		meta, err = kmsg.NewPtrMetadataRequest().RequestWith(bounded, source) // nil topics are all
		cancel()
		if err == nil {
			cluster.SortMetadata(meta)
			slices.SortFunc(meta.Brokers, func(a, b kmsg.MetadataResponseBroker) int { return int(a.NodeID) - int(b.NodeID) })
			e.meta = meta
			return nil
		}
	}
	return err
}

// readNodes reads which nodes are down. Old brokers and missing permissions leave parts out.
func (e *examination) readNodes(ctx context.Context) {
	status, _ := cluster.ReadStatus(ctx, e.Cluster)
	if status == nil {
		return
	}
	e.status, e.voters = status, judgeLostVotes(status, e.From.Called, e.From.Address)
	if e.quorate() {
		if q, err := cluster.DescribeQuorum(ctx, e.Cluster); err == nil {
			e.voters = append(e.voters, judgeVoters(q, e.From.Called, e.From.Address)...)
		}
	}
}

func (e *examination) quorate() bool {
	return e.status != nil && e.status.Leader >= 0 && e.status.Stale == ""
}

func lacksReplicas(t kmsg.MetadataResponseTopic) bool {
	return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < len(p.Replicas) })
}

// explainReplicas leaves out the replicas that a reassignment still copies, and reads min.insync.replicas where others are missing.
// Each takes a permission of its own; without it the partitions count as not in sync.
func (e *examination) explainReplicas(ctx context.Context) {
	if !slices.ContainsFunc(e.meta.Brokers, e.answers) {
		return
	}
	var arriving cluster.Arrivals
	if e.status == nil || e.status.Stale == "" { // else no controller would answer
		arriving, _ = cluster.ReadArrivals(ctx, e.Cluster)
	}
	var lacking []string
	for _, t := range e.meta.Topics {
		for i, p := range t.Partitions {
			t.Partitions[i].Replicas = arriving.Settled(*t.Topic, p.Partition, p.Replicas, p.ISR)
		}
		if _, known := e.minInSync[*t.Topic]; !known && lacksReplicas(t) {
			lacking = append(lacking, *t.Topic)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.ReachTime)
	defer cancel()
	broker := e.Client.Broker(int(e.meta.Brokers[slices.IndexFunc(e.meta.Brokers, e.answers)].NodeID))
	described, _ := configs.Query{Kind: configs.Topic, Keys: []string{"min.insync.replicas"}}.Describe(ctx, broker, lacking...)
	for name, d := range described {
		e.minInSync[name] = numberOf(d.Entries, "min.insync.replicas")
	}
}

// findings judges the brokers, the controllers and the partitions.
func (e *examination) findings() []finding {
	findings := e.judgeAddresses()
	if e.status != nil {
		findings = append(findings, judgeNodes(e.status, e.From.Called)...)
	}
	return slices.Concat(findings, e.voters, e.partitions.findings())
}

// brokers counts the brokers, including those that are down: new topics get replicas there, too. Apache Kafka lists those only from
// release 4.0 on; before, their replicas reveal them.
func (e *examination) brokers() int {
	ids := make(map[int32]bool)
	for _, b := range e.meta.Brokers {
		ids[b.NodeID] = true
	}
	for _, t := range e.meta.Topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				ids[id] = true
			}
		}
	}
	if e.status != nil {
		for _, n := range e.status.Nodes {
			if slices.Contains(n.Roles, "broker") {
				ids[n.ID] = true
			}
		}
	}
	return len(ids)
}

// judgeNodes names the nodes that are down, and reports a quorum that does not work.
func judgeNodes(s *cluster.Status, called string) (findings []finding) {
	for _, n := range s.Nodes {
		if n.State != cluster.NodeFenced && n.State != cluster.NodeDown {
			continue
		}
		role := n.Roles[0]
		text := fmt.Sprintf("%s %d is down", role, n.ID)
		if n.Address != "" {
			text = fmt.Sprintf("%s %d at %s is down or fenced", role, n.ID, n.Address)
		}
		if n.LastHeard != nil {
			text += "; it was last heard at " + cluster.Clock(n.LastHeard)
		}
		advice := fmt.Sprintf("start node %d; if it runs, its log says why it cannot join", n.ID)
		if n.State == cluster.NodeFenced && n.Copies == 0 && !n.Voter {
			advice += fmt.Sprintf("; if it has left for good, `%s kafka-cluster unregister` removes it", called)
		}
		findings = append(findings, finding{isRisky, role + "s", text, advice})
	}
	if s.Stale != "" {
		findings = append(findings, finding{isBroken, "controllers", strings.ToLower(s.Stale[:1]) + s.Stale[1:],
			"start the controllers that are down: until then no leader is elected and no topic is created"})
	}
	return findings
}

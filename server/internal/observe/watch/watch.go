// Package watch produces the findings of a node. It watches the node's work, and puts what it sees on the node's board:
//
//	start.go       the start
//	disks.go       log directories, and the disk of the metadata
//	volumes.go     whether the volume of a log directory is the bottleneck
//	partitions.go  leaders, followers, compaction, object storage, transactions, coordinators
//	followers.go   brokers that follow this one slowly, or cannot reach it
//	links.go       links
//	groups.go      groups
//	dead_letters.go the failed records of share groups
//	lags.go        the lags of those groups
//	share_losses.go records that share groups without members have lost
//	assessments.go whether those groups keep up, for metrics and clients
//	connections.go connection limits, and connections to other nodes
//	schemas.go     invalid records, and contracts whose schemas cannot be loaded
//	settings.go    values of the properties file that dynamic configs override
//	warnings.go    the warnings in the log that need an operator
//	errors.go      the errors in the log that have no code of their own
//
// The watches only read. Those of each round read memory; one that needs a disk or another node has an interval of its own.
package watch

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/network/expiry"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/server/internal/observe"
)

// WatchWork adds the watches of a node that has started. It passes the function that ends each of them to onClose.
func (f *Watcher) WatchWork(onClose func(what string, end func(context.Context) error)) {
	n := f.node.Parts()
	disks := newDiskWatch(n)
	sources := []finding.Source{
		{Name: "the node", Check: f.checkNode},
		{Name: "the connections", Check: f.checkConnections},
		{Name: "the clients", Check: f.checkClients},
		{Name: "the settings", Check: f.checkSettings},
		{Name: "the disks", Check: disks.check},
		{Name: "the free space of the disks", Every: spaceEvery, Check: disks.measure},
		{Name: "the certificates", Every: certificatesEvery, Check: f.checkCertificates},
	}
	if f.IsBroker {
		groups, endGroups := endable((&groupWatch{n: n, assessments: &f.assessments}).check) // it sends requests, which the stop waits for
		onClose("the questions about groups", endGroups)
		f.assessments.refreshWith(groups)
		losses, endLosses := endable(f.checkShareLosses)
		onClose("the questions about share groups", endLosses)
		letters, endLetters := endable(f.checkUnhandledLetters)
		onClose("the reads of dead letters", endLetters)
		sources = append(sources,
			finding.Source{Name: "the dead letters", Every: lettersEvery, Check: letters},
			finding.Source{Name: "the share groups without members", Every: shareLossesEvery, Check: losses},
			finding.Source{Name: "the schemas of topics", Check: f.checkSchemas},
			finding.Source{Name: "the partitions", Check: (&partitionWatch{n: n, board: f.Board}).check},
			finding.Source{Name: "the followers", Check: newFollowerWatch(n).check},
			finding.Source{Name: "the groups", Every: groupsEvery, Check: groups})
	}
	for _, source := range sources {
		remove := f.Board.Add(source)
		onClose("the check of "+source.Name, func(context.Context) error {
			remove()
			return nil
		})
	}
}

type checkFunc = func(context.Context, *finding.Round) error

// endable returns a check that end cancels. end waits for a running one, but not for long: a disk that hangs may hold it.
func endable(check checkFunc) (guarded checkFunc, end func(context.Context) error) {
	ended, cancel := context.WithCancel(context.Background())
	turn := make(chan struct{}, 1)
	guarded = func(_ context.Context, r *finding.Round) error {
		turn <- struct{}{}
		defer func() { <-turn }()
		if err := ended.Err(); err != nil {
			return err
		}
		return check(ended, r)
	}
	return guarded, func(context.Context) error {
		cancel()
		select {
		case turn <- struct{}{}:
			<-turn
		case <-time.After(time.Second):
		}
		return nil
	}
}

// checkNode checks the memory, the metadata, and the settings of dead letters.
func (f *Watcher) checkNode(_ context.Context, r *finding.Round) error {
	n := f.node.Parts()
	subject := finding.NodeSubject(n.NodeID)
	if memory := n.Budget.Stats(); memory.InUse > memory.Limit/10*9 {
		r.See(finding.NodeMemoryUsedUp, subject,
			fmt.Sprintf("node %d uses %s of its memory budget of %s", n.NodeID, amount.Bytes(memory.InUse), amount.Bytes(memory.Limit)))
	}
	if obstacle := n.Quorum.Obstacle(); obstacle != "" {
		r.Due(finding.NodeMetadataStalled, subject, n.Loader.Image().Offset(), fmt.Sprintf("node %d is not applying metadata: %s", n.NodeID, obstacle))
	}
	if n.Broker == nil {
		return nil
	}
	if published, announced := n.Broker.MetadataOffsets(); published < announced {
		waitsFor := "its metadata log"
		if n.Loader.Image().Offset() > published {
			waitsFor = "its replicas and coordinators to apply a change"
		}
		r.Due(finding.NodeMetadataStalled, subject, published, fmt.Sprintf(
			"node %d has the metadata up to offset %d, and the controller up to %d; it waits for %s", n.NodeID, published, announced, waitsFor))
	}
	checkDeadLetters(n, r)
	return nil
}

// certificatesEvery is the time between two checks of the TLS files.
const certificatesEvery = 10 * time.Second

// checkCertificates checks the keystores and truststores of the listeners, of the node's own connections, and of the links.
func (f *Watcher) checkCertificates(_ context.Context, r *finding.Round) error {
	n, subject := f.node.Parts(), finding.NodeSubject(f.NodeID)
	var stores, presented []expiry.Stores
	for _, k := range n.Certificates {
		s := k.TLS.Stores(fmt.Sprintf("the listener %s of node %d", k.Name, n.NodeID))
		stores = append(stores, s)
		presented = append(presented, expiry.Stores{Owner: s.Owner, Chain: s.Chain})
		if refusal := k.TLS.Refusal(); refusal != nil {
			r.See(finding.NodeTLSUnusable, subject,
				fmt.Sprintf("node %d cannot use the new TLS settings of the listener %s: %s", n.NodeID, k.Name, cause(refusal)))
		}
	}
	if problems := expiry.Problems(presented, time.Now()); len(problems) > 0 {
		r.See(finding.AccessCertificateExpires, subject, problems[0].Text)
	} else {
		expiry.Report(r, subject, append(stores, f.node.HTTPStores(fmt.Sprint("node ", n.NodeID))...)...)
	}
	if n.Links != nil {
		for name, settings := range n.Links.TLS() {
			expiry.Report(r, finding.Subject("link", name), settings.Stores("the link "+name))
		}
	}
	return nil
}

// cause words an error for the sentence of a finding: its first line, without secrets.
func cause(err error) string {
	line, _, _ := strings.Cut(redact.Text(err.Error()), "\n")
	return line
}

func minutes(d time.Duration) string { return amount.Of(int64(d/time.Minute), "minute") }

func partitionSubject(tp kafka.TopicPartition, more ...string) string {
	return finding.Subject(append([]string{"topic", tp.Topic, "partition", strconv.Itoa(int(tp.Partition))}, more...)...)
}

// replicaSubject names this node's replica of a partition.
func replicaSubject(n *observe.Parts, tp kafka.TopicPartition) string {
	return partitionSubject(tp) + "/" + finding.NodeSubject(n.NodeID)
}

package server

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/internal/redact"
	"github.com/millrace-io/millrace/kafka"
)

// A node watches its own work, and puts what it sees on its board:
//
//	watch_start.go       the start
//	watch_disks.go       log directories, and the disk of the metadata
//	watch_partitions.go  leaders, followers, compaction, object storage, transactions, coordinators
//	watch_links.go       links
//	watch_groups.go      groups and their dead letters
//	watch_lags.go        the lags of those groups
//	watch_errors.go      the errors in the log that have no code of their own
//
// The watches only read. Those of each round read memory; one that needs a disk or another node has an interval of its own.

// watchWork adds the watches of a node that has started. They end when its stop begins.
func (s *Server) watchWork(n *node) {
	disks := newDiskWatch(s, n)
	sources := []finding.Source{
		{Name: "the node", Look: n.lookAtNode},
		{Name: "the disks", Look: disks.look},
		{Name: "the free space of the disks", Every: spaceEvery, Look: disks.measure},
		{Name: "the certificates", Every: certificatesEvery, Look: s.lookAtCertificates},
	}
	if s.cfg.Broker {
		groups, endGroups := endable((&groupWatch{n: n}).look) // it sends requests, which the stop waits for
		s.onClose("the questions about groups", endGroups)
		sources = append(sources,
			finding.Source{Name: "the partitions", Look: (&partitionWatch{n: n, board: s.board}).look},
			finding.Source{Name: "the groups", Every: groupsEvery, Look: groups})
	}
	for _, source := range sources {
		remove := s.board.Add(source)
		s.onClose("the check of "+source.Name, func(context.Context) error {
			remove()
			return nil
		})
	}
}

type lookFunc = func(context.Context, *finding.Round) error

// endable returns a look that end cancels. end waits for a running one, but not for long: a disk that hangs may hold it.
func endable(look lookFunc) (guarded lookFunc, end func(context.Context) error) {
	ended, cancel := context.WithCancel(context.Background())
	turn := make(chan struct{}, 1)
	guarded = func(_ context.Context, r *finding.Round) error {
		turn <- struct{}{}
		defer func() { <-turn }()
		if err := ended.Err(); err != nil {
			return err
		}
		return look(ended, r)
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

// lookAtNode checks the memory, the metadata, and the settings of dead letters.
func (n *node) lookAtNode(_ context.Context, r *finding.Round) error {
	subject := finding.NodeSubject(n.nodeID)
	if memory := n.budget.Stats(); memory.InUse > memory.Limit/10*9 {
		r.See(finding.NodeMemoryUsedUp, subject,
			fmt.Sprintf("node %d uses %s of its memory budget of %s", n.nodeID, amount.Bytes(memory.InUse), amount.Bytes(memory.Limit)))
	}
	if obstacle := n.quorum.Obstacle(); obstacle != "" {
		r.Due(finding.NodeMetadataStalled, subject, n.loader.Image().Offset(), fmt.Sprintf("node %d takes no metadata: %s", n.nodeID, obstacle))
	}
	if n.broker == nil {
		return nil
	}
	if published, announced := n.broker.MetadataOffsets(); published < announced {
		waitsFor := "its metadata log"
		if n.loader.Image().Offset() > published {
			waitsFor = "its replicas and coordinators to take a change"
		}
		r.Due(finding.NodeMetadataStalled, subject, published, fmt.Sprintf(
			"node %d has the metadata up to offset %d, and the controller up to %d; it waits for %s", n.nodeID, published, announced, waitsFor))
	}
	n.lookAtDeadLetters(r)
	return nil
}

// certificatesEvery is the time between two looks at the TLS files.
const certificatesEvery = 10 * time.Second

// lookAtCertificates checks the TLS of every listener, also of those that only other nodes use.
func (s *Server) lookAtCertificates(_ context.Context, r *finding.Round) error {
	id, now := s.cfg.NodeID, time.Now()
	for _, k := range *s.bound.Load() {
		if k.tls == nil {
			continue
		}
		chain, refusal := k.tls.Health()
		if refusal != nil {
			r.See(finding.NodeTLSUnusable, finding.NodeSubject(id),
				fmt.Sprintf("node %d cannot use the new TLS settings of the listener %s: %s", id, k.cfg.Name, cause(refusal)))
		}
		if len(chain) == 0 {
			continue
		}
		if first, soon := finding.FirstToExpire(chain, now); soon {
			ends := "is good until"
			if now.After(first.NotAfter) {
				ends = "expired on"
			}
			r.See(finding.AccessCertificateExpires, finding.NodeSubject(id),
				fmt.Sprintf("the certificate of the listener %s of node %d %s %s", k.cfg.Name, id, ends, first.NotAfter.Format(time.DateOnly)))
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
func (n *node) replicaSubject(tp kafka.TopicPartition) string {
	return partitionSubject(tp) + "/" + finding.NodeSubject(n.nodeID)
}

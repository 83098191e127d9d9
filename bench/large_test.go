package main

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/admin/moves"
)

var (
	largeFrom       = flag.Int("large.from", 10, "brokers with which the cluster begins, at least 3")
	largeBrokers    = flag.Int("large.brokers", 100, "brokers to which it grows")
	largePartitions = flag.Int("large.partitions", 100_000, "partitions of the second cluster, which has -large.from brokers")
	largeReplicas   = flag.Int("large.replicas", 1, "replicas of each of these partitions")
	largeTimeout    = flag.Duration("large.timeout", 15*time.Minute, "how long one step may take")
)

// BenchmarkLargeCluster runs a cluster with many brokers, and then one with many partitions, and prints what each step costs. A client
// writes all the time. The run fails if a record is lost or doubled, if replicas differ, or if the cluster does not recover.
func BenchmarkLargeCluster(b *testing.B) {
	if *largeFrom < fleetRacks || *largeBrokers < *largeFrom {
		b.Fatalf("-large.from must be at least %d, and at most -large.brokers", fleetRacks)
	}
	b.Run("brokers", func(b *testing.B) {
		const leadersEach = 4
		r := beginLargeRun(b)
		r.step(fmt.Sprintf("%d partitions are created", leadersEach**largeBrokers), func() {
			r.create("wide", leadersEach**largeBrokers, replicas)
		})
		r.step(fmt.Sprintf("it grows to %d brokers", *largeBrokers), func() {
			r.grow(*largeBrokers)
			r.await(r.serves)
			r.await(r.filled)
			r.await(func() error { return r.leadsEvenly("wide", leadersEach) })
		})
		r.failAndRecover()
	})
	b.Run("partitions", func(b *testing.B) {
		const ofATopic = 5000
		r := beginLargeRun(b)
		r.step(fmt.Sprintf("%d partitions × %d are created", *largePartitions, *largeReplicas), func() {
			for made := 0; made < *largePartitions; made += ofATopic {
				r.create(fmt.Sprint("idle", made), min(ofATopic, *largePartitions-made), int16(*largeReplicas))
			}
		})
		r.failAndRecover()
	})
}

// largeRun is a fleet under a light load.
type largeRun struct {
	*fleet
	admin      *kadm.Client
	load       *node.Load
	partitions int // that were created
}

func beginLargeRun(b *testing.B) *largeRun {
	r := &largeRun{fleet: startFleet(b, *largeFrom)}
	r.admin = kadm.NewClient(r.client)
	fmt.Print("\n| step | s | CPU s: controllers; brokers | MB of the largest: controller; broker |\n|---|---|---|---|\n")
	r.step(fmt.Sprintf("3 controllers and %d brokers start", *largeFrom), func() {
		r.await(r.serves)
		r.load = node.StartLoad(b, r.seeds()...)
		r.partitions += node.LoadPartitions
	})
	return r
}

// step does something, waits until the cluster serves all that it can, and prints a row.
func (r *largeRun) step(name string, do func()) {
	began := time.Now()
	do()
	r.await(r.serves)
	r.load.Flows()
	controllersCPU, controllerMemory := r.cost(r.controllers)
	brokersCPU, brokerMemory := r.cost(r.brokers)
	fmt.Printf("| %s | %.0f | %.1f; %.1f | %d; %d |\n", name, time.Since(began).Seconds(), controllersCPU.Seconds(), brokersCPU.Seconds(),
		controllerMemory/1e6, brokerMemory/1e6)
}

func (r *largeRun) failAndRecover() {
	r.step("only the light load runs", func() { time.Sleep(10 * time.Second) })
	rack := r.rack(1)
	r.step(fmt.Sprintf("a rack of %d is killed", len(rack)), func() { r.kill(rack) })
	r.step("it returns", func() { r.start(rack) })
	r.step("all nodes are killed, and start at once", func() {
		r.kill(r.nodes())
		r.start(r.nodes())
	})
	r.load.Check()
	node.Verify(r.b, node.Binary(r.b), strings.Join(r.seeds(), ","))
	r.b.ReportMetric(0, "ns/op")
}

func (r *largeRun) create(topic string, partitions int, factor int16) {
	r.await(func() error {
		_, err := r.admin.CreateTopic(r.b.Context(), int32(partitions), factor, nil, topic)
		if errors.Is(err, kerr.TopicAlreadyExists) { // by an attempt that timed out
			return nil
		}
		return err
	})
	r.partitions += partitions
}

// serves checks that exactly the running brokers are in the cluster, and their replicas in sync. When all run, every leader must answer.
func (r *largeRun) serves() error {
	m, err := r.admin.Metadata(r.b.Context())
	if err != nil {
		return err
	}
	up := len(running(r.brokers))
	if len(m.Brokers) != up {
		return fmt.Errorf("%d brokers are in the cluster, and %d run", len(m.Brokers), up)
	}
	seen := 0
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		seen++
		alive := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return r.brokers[id].Process == nil })
		if len(alive) > 0 && (len(p.ISR) != len(alive) || !slices.Contains(alive, p.Leader)) {
			err = fmt.Errorf("%s-%d has the leader %d and the ISR %v, and %v run", p.Topic, p.Partition, p.Leader, p.ISR, alive)
		}
	})
	if seen < r.partitions {
		return fmt.Errorf("%d of %d partitions are there", seen, r.partitions)
	}
	if err != nil || up < len(r.brokers) || seen == 0 {
		return err
	}
	ends, err := r.admin.ListEndOffsets(r.b.Context(), m.Topics.Names()...)
	return errors.Join(err, ends.Error())
}

// filled checks that the balancer is done with the new brokers.
func (r *largeRun) filled() error {
	status, err := moves.Read(r.b.Context(), r.client)
	if err != nil {
		return err
	}
	if len(status.Moving) > 0 || slices.ContainsFunc(status.Brokers, func(b moves.Broker) bool { return b.Setting != "" }) {
		return fmt.Errorf("the fill has not ended: %d replicas move, %d are blocked. %s", len(status.Moving), status.Blocked, status.Note)
	}
	return nil
}

// leadsEvenly checks that each broker leads its share of a topic, to within two partitions.
func (r *largeRun) leadsEvenly(topic string, share int) error {
	topics, err := r.admin.ListTopics(r.b.Context(), topic)
	if err != nil {
		return err
	}
	leads := make([]int, len(r.brokers))
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if p.Leader >= 0 {
			leads[p.Leader]++
		}
	})
	if slices.Min(leads) < share-2 || slices.Max(leads) > share+2 {
		return fmt.Errorf("of the topic %s the brokers lead %v", topic, leads)
	}
	r.b.Logf("each broker leads %d to %d partitions of the topic %s", slices.Min(leads), slices.Max(leads), topic)
	return nil
}

package broker

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// publisher passes metadata images to the broker's components. They get none while the replicas are being loaded, and none that is older
// than this broker's registration, because an old image lacks topics whose logs would then be mistaken for those of deleted topics. The
// delta of the first image has all of its contents.
type publisher struct {
	image atomic.Pointer[metadata.Image] // the newest that all components have

	mu     sync.Mutex
	loaded bool
	begun  bool            // the components have an image
	newest *metadata.Image // the newest that was published

	store ObjectStorage // set by Loaded, before the first heartbeat
}

// Publish is a metadata.Publisher. It is called from one goroutine, in the order of the log, and hands the image
// to every component that acts on metadata, always in this order:
//
//  1. the replicas: partitions appear, change and go, with their configurations;
//  2. the coordinators, which lead where their partition's replica leads;
//  3. requests, which see the image from now on and find the partitions it promises, unless very many are being created;
//  4. the lifecycle and the lease: the next heartbeat reports how far this broker has come.
func (b *Broker) Publish(image *metadata.Image, delta *metadata.Delta) {
	p := &b.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = image
	if p.loaded && p.begun {
		b.hand(image, delta)
	} else {
		b.begin()
	}
}

// begin passes on the first image, once the replicas are loaded and the image includes this broker's registration. The caller holds
// publisher.mu.
func (b *Broker) begin() {
	p := &b.publisher
	if epoch := b.Epoch(); p.loaded && !p.begun && p.newest != nil && epoch >= 0 && p.newest.Offset() >= epoch {
		if p.store != nil {
			if err := p.store.Admit(p.newest); err != nil {
				p.loaded = false // the broker stays fenced, and its replicas get no image
				b.o.Failed(err)
				return
			}
		}
		p.begun = true
		b.hand(p.newest, metadata.Between(metadata.Empty(), p.newest))
	}
}

// Logs is the part of replica.Manager that tells the controller which records the replicas have. No method waits for a disk.
type Logs interface {
	// Tailless returns the replicas that may lack acknowledged records, sorted.
	Tailless() []kafka.TopicIDPartition
	// RegistersDistrusted reports whether the broker has crashed with unclean.shutdown.trust.enable=false.
	RegistersDistrusted() bool
	// Stamps returns the stamps of the log directories.
	Stamps() []metadata.DirectoryStamp
	// FillHeartbeat adds what a heartbeat says of the logs.
	FillHeartbeat(*wire.BrokerHeartbeatRequest)
	// TakeStarts begins to advance the log start offsets that the response to a heartbeat asks for.
	TakeStarts([]wire.BrokerHeartbeatResponseLogStarts)
	// PromptElections takes the log ends of a heartbeat that a controller of 0.10.0 has ignored.
	PromptElections([]wire.BrokerHeartbeatRequestWitnessLogs)
}

var _ Logs = (*replica.Manager)(nil)

// ObjectStorage compares where this broker and the cluster keep tiered segments.
type ObjectStorage interface {
	// Admit gets the first current image, before the replicas do. An error stops the node. It may wait for the store.
	Admit(*metadata.Image) error
	// Announce returns the location that a heartbeat reports, or "". It reads memory only.
	Announce(*metadata.Image) string
}

// Recovered is what came of loading the replicas.
type Recovered struct {
	Replicas     Replicas
	Coordinators []Coordinator
	// Load measures the replicas for the balancer; nil: the broker sends no reports.
	Load Load
	// Store is nil without tiered storage.
	Store ObjectStorage
	// Online are the log directories that can be used.
	Online []kafka.DirectoryID
	// PreviousEpoch is the broker epoch of a clean stop before this start, -1 when it was not clean (KIP-966), or
	// replication.UntrustedBrokerEpoch.
	PreviousEpoch int64
}

// Loaded says that the replicas have been loaded: once the broker has registered they are given the newest image, whole, and every
// later one.
func (b *Broker) Loaded(r Recovered) {
	p := &b.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	b.replicas, b.coordinators, b.reporter.load = r.Replicas, r.Coordinators, r.Load
	b.mu.Lock()
	b.lifecycle.giveUp = time.Now().Add(b.o.Config.RegistrationTimeout) // the first election and the recovery of logs do not count
	b.lifecycle.registration.LogDirs, b.lifecycle.registration.PreviousBrokerEpoch = r.Online, r.PreviousEpoch
	if logs, ok := r.Replicas.(Logs); ok {
		b.lifecycle.registration.Tailless = tailless(logs.Tailless())
		b.lifecycle.registration.Distrusted = logs.RegistersDistrusted()
		b.lifecycle.registration.Stamps = metadata.ConvertStamps[wire.BrokerRegistrationRequestStamps](logs.Stamps())
	}
	b.mu.Unlock()
	p.store = r.Store
	p.loaded = true
	b.begin()
}

// tailless puts partitions that are sorted into the form of the request.
func tailless(parts []kafka.TopicIDPartition) (all []wire.BrokerRegistrationRequestTailless) {
	for _, p := range parts {
		if n := len(all); n == 0 || all[n-1].TopicID != p.TopicID {
			all = append(all, wire.BrokerRegistrationRequestTailless{TopicID: p.TopicID})
		}
		last := &all[len(all)-1]
		last.Partitions = append(last.Partitions, p.Partition)
	}
	return all
}

// hand gives an image to every component, in order. Called with the publisher's mu held.
func (b *Broker) hand(image *metadata.Image, delta *metadata.Delta) {
	b.replicas.ApplyPromptly(image, delta)
	for _, c := range b.coordinators {
		c.Publish(image, delta)
	}
	b.publisher.image.Store(image)

	b.mu.Lock()
	defer b.mu.Unlock()
	recovering := b.lifecycle.state == Recovering
	now := time.Now()
	b.lifecycle.published(image.Offset(), now)
	b.lease.Applied(image.Offset())
	b.publishLease(now)
	close(b.handed)
	b.handed = make(chan struct{})
	b.checkReady(image)
	b.reportStalls()
	if recovering || len(b.stalls) > 0 {
		b.nudge()
	}
}

// Image returns the newest image that all components have, nil before the first.
func (b *Broker) Image() *metadata.Image { return b.publisher.image.Load() }

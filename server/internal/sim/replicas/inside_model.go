package replicas

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// RunInsideModel is RunDrawn within the fault model of the manual: three replicas, min.insync.replicas=2, acks=all, durability=disk and no
// unclean elections. Every invariant holds without an exception. Disks also fill up, and tiering may be enabled on a topic with records.
func RunInsideModel(seed uint64, o Options) (Report, error) {
	w := newInsideModel(seed, o)
	w.after(w.sideBetween(time.Second, 5*time.Second), w.fillDisks)
	if w.mix.tieredLater {
		w.after(w.sideBetween(2*time.Second, 6*time.Second), w.enableTiering)
	}
	return w.outcome(seed, w.drawnStory)
}

func newInsideModel(seed uint64, o Options) *world {
	w := newWorld(new(timeline), seed, o.ofMix())
	w.drawMix()
	m := w.mix
	w.Brokers += 3 - m.factor
	m.inside, m.factor, m.minISR, m.acksOne, m.unclean, m.cache = true, 3, 2, 0, false, false
	m.wary, m.tieredLater = w.one(4), m.tiered && w.one(2)
	w.report.Mix = m.String()
	w.note("the fault model makes that: %s", w.report.Mix)
	return w
}

// hasRunningPeers reports whether all partitions have gone on without a broker. Only then does the model allow it an unnoticed older disk.
func (w *world) hasRunningPeers(n *node) bool {
	return !slices.ContainsFunc(w.head.image.Topic(topic).Partitions, func(p *metadata.Partition) bool { return electable(p.ISR, p.ELR, n.id) })
}

// enableTiering asks until the controller accepts.
func (w *world) enableTiering() {
	if !w.rest && !w.set(topicResource, topic, "remote.storage.enable", "true") {
		w.after(500*time.Millisecond, w.enableTiering)
	}
}

// fillDisks fills a disk for a while, again and again until the faults end. Several may be full at once.
func (w *world) fillDisks() {
	if !w.chaos {
		return
	}
	if n := w.nodes[w.side.IntN(len(w.nodes))]; !n.full {
		n.setFull(true)
		w.report.FullDisks++
		w.after(w.sideBetween(100*time.Millisecond, 3*time.Second), func() { n.setFull(false) })
	}
	w.after(w.sideBetween(time.Second, 6*time.Second), w.fillDisks)
}

func (n *node) setFull(full bool) {
	n.w.note("the disk of broker %d is full: %t", n.id, full)
	n.full = full
	n.limitDisk()
	if n.m != nil {
		n.m.MeasureDisks()
	}
}

// limitDisk leaves a full disk less space than a log directory keeps free. Package logdir tests the calls that find no space at all.
func (n *node) limitDisk() {
	n.disk.SetCapacity(0)
	if usage, err := n.disk.Usage(logDir); err == nil && n.full {
		n.disk.SetCapacity(usage.Total - usage.Free + 512<<10)
	}
}

// recoveryState says how far the last start of a broker has got with its logs.
type recoveryState uint8

const (
	recovering recoveryState = iota
	recovered
	// outOfSpace means that the indexes and producer snapshots which a power failure has cost need more than the free space and
	// log.reserve.bytes. The start fails, as in Kafka, and a later one must find every record.
	outOfSpace
)

// hasExhaustedDisk reports whether an error is that of a full disk, on which the broker has already used its reserve.
func (n *node) hasExhaustedDisk(cause error) bool {
	_, err := n.disk.Stat(logDir + "/millrace-reserve")
	return n.full && commitlog.IsFull(cause) && errors.Is(err, fs.ErrNotExist)
}

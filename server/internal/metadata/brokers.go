package metadata

import (
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// This file replays the metadata records of brokers and controllers. Delta.next is the image that is being built. It shares each
// tree with the previous image until the first write, for which Successor makes a copy-on-write clone. markTouched records which
// keys the delta has written.

// DirectoryStamp is a time in milliseconds that a broker stores in a log directory, and raises while the directory is in use
// (logdir/stamp.go). A lower stamp than the controller knows shows that the directory was restored from an older copy.
type DirectoryStamp struct {
	Directory kafka.DirectoryID
	Stamp     int64
}

// AwaitsComparison reports whether a partition has no leader, and an eligible replica on a broker that is distrusted.
func (i *Image) AwaitsComparison(p *Partition) bool {
	distrusted := func(id int32) bool {
		b := i.Broker(id)
		return b != nil && b.Distrusted
	}
	return p.Leader == kafka.NoNode && len(p.Replicas) > 1 && (slices.ContainsFunc(p.ISR, distrusted) || slices.ContainsFunc(p.ELR, distrusted))
}

// stampType matches DirectoryStamp and the generated types that carry a stamp in requests and records.
type stampType interface {
	~struct {
		Directory kafka.DirectoryID
		Stamp     int64
	}
}

// ConvertStamps copies a list of directory stamps from one of their types to another.
func ConvertStamps[To, From stampType](from []From) (to []To) {
	for _, s := range from {
		to = append(to, To(s))
	}
	return to
}

func (d *Delta) setBroker(b *Broker) {
	d.copyBrokersOnWrite()
	d.next.brokers.ReplaceOrInsert(b)
	markTouched(&d.touched.brokers, b.ID)
}

// copyBrokersOnWrite gives the delta its own copy-on-write tree of brokers before the first change, so that the base image stays as it is.
func (d *Delta) copyBrokersOnWrite() {
	if !d.copied.brokers {
		d.copied.brokers = true
		d.next.brokers = d.next.brokers.Successor()
	}
}

func (d *Delta) replayRegisterBroker(m *wire.RegisterBrokerRecord) error {
	b := &Broker{
		ID: m.BrokerID, Epoch: m.BrokerEpoch, Incarnation: m.IncarnationID, Rack: m.Rack, Fenced: m.Fenced,
		InControlledShutdown: m.InControlledShutdown, LogDirs: slices.Clip(m.LogDirs), CordonedDirs: m.CordonedLogDirs,
		Endpoints: make([]Endpoint, len(m.EndPoints)), Features: make(map[string]FeatureRange, len(m.Features)),
		migratingZk: m.IsMigratingZkBroker, Stamps: ConvertStamps[DirectoryStamp](m.Stamps), Distrusted: m.Distrusted, Crashed: m.Crashed,
	}
	for i, e := range m.EndPoints {
		b.Endpoints[i] = Endpoint{e.Name, e.Host, e.Port, e.SecurityProtocol}
	}
	for _, f := range m.Features {
		b.Features[f.Name] = FeatureRange{f.MinSupportedVersion, f.MaxSupportedVersion}
	}
	d.setBroker(b)
	return nil
}

// changeBroker replaces a broker's registration by a copy to which change was applied. It returns an error for a record with another
// broker epoch than the registered one. A valid log has no such record, because the controller checks the epoch before it writes.
func (d *Delta) changeBroker(m wire.Message, id int32, epoch int64, change func(b *Broker)) error {
	old := d.next.Broker(id)
	switch {
	case old == nil:
		return replayErrorf(m, "broker %d is not registered", id)
	case old.Epoch != epoch:
		return replayErrorf(m, "broker %d is registered with the epoch %d, not %d", id, old.Epoch, epoch)
	}
	b := *old
	change(&b)
	d.setBroker(&b)
	return nil
}

func (d *Delta) replayBrokerChange(m *wire.BrokerRegistrationChangeRecord) error {
	if m.Fenced < -1 || m.Fenced > 1 || m.InControlledShutdown < 0 || m.InControlledShutdown > 1 {
		return replayErrorf(m, "broker %d: fenced %d, in controlled shutdown %d; this version does not know what that means",
			m.BrokerID, m.Fenced, m.InControlledShutdown)
	}
	return d.changeBroker(m, m.BrokerID, m.BrokerEpoch, func(b *Broker) {
		if m.Fenced != 0 { // -1 unfences, 0 leaves it, 1 fences
			b.Fenced = m.Fenced > 0
		}
		if m.InControlledShutdown != 0 { // only a new registration ends a controlled shutdown
			b.InControlledShutdown = true
		}
		if len(m.LogDirs) > 0 {
			b.LogDirs = slices.Clip(m.LogDirs)
		}
		if m.CordonedLogDirs != nil {
			b.CordonedDirs = slices.Clip(m.CordonedLogDirs)
		}
		if len(m.Stamps) > 0 {
			b.Stamps = ConvertStamps[DirectoryStamp](m.Stamps)
		}
		if m.Trusted {
			b.Distrusted, b.Crashed = false, false
		}
	})
}

func (d *Delta) replayUnregisterBroker(m *wire.UnregisterBrokerRecord) error {
	if err := d.changeBroker(m, m.BrokerID, m.BrokerEpoch, func(*Broker) {}); err != nil {
		return err
	}
	d.next.brokers.Delete(&Broker{ID: m.BrokerID})
	return nil
}

func (d *Delta) copyControllersOnWrite() {
	if !d.copied.controllers {
		d.copied.controllers = true
		d.next.controllers = d.next.controllers.Successor()
	}
}

func (d *Delta) replayRegisterController(m *wire.RegisterControllerRecord) error {
	c := &Controller{
		ID: m.ControllerID, Incarnation: m.IncarnationID, zkReady: m.ZkMigrationReady,
		Endpoints: make([]Endpoint, len(m.EndPoints)), Features: make(map[string]FeatureRange, len(m.Features)),
	}
	for i, e := range m.EndPoints {
		c.Endpoints[i] = Endpoint{e.Name, e.Host, e.Port, e.SecurityProtocol}
	}
	for _, f := range m.Features {
		c.Features[f.Name] = FeatureRange{f.MinSupportedVersion, f.MaxSupportedVersion}
	}
	d.copyControllersOnWrite()
	d.next.controllers.ReplaceOrInsert(c)
	markTouched(&d.touched.controllers, c.ID)
	return nil
}

func (d *Delta) replayUnregisterController(m *wire.UnregisterControllerRecord) error {
	if d.next.Controller(m.ControllerID) == nil {
		return replayErrorf(m, "controller %d is not registered", m.ControllerID)
	}
	d.copyControllersOnWrite()
	d.next.controllers.Delete(&Controller{ID: m.ControllerID})
	markTouched(&d.touched.controllers, m.ControllerID)
	return nil
}

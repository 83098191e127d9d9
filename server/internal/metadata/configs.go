package metadata

import (
	"maps"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// This file replays the metadata records of configs. Delta.next is the image that is being built. It shares each tree with the
// previous image until the first write, for which Successor makes a copy-on-write clone. markTouched records which keys the delta
// has written.

// copyConfigsOnWrite gives the delta its own copy-on-write tree of configs before the first change, so that the base image stays as it is.
func (d *Delta) copyConfigsOnWrite() {
	if !d.copied.configs {
		d.copied.configs = true
		d.next.configs = d.next.configs.Successor()
	}
}

func (d *Delta) replayConfig(m *wire.ConfigRecord) error {
	resource := ConfigResource{kafka.ResourceType(m.ResourceType), m.ResourceName}
	values := d.next.Config(resource.Type, resource.Name)
	if _, own := d.touched.configs[resource]; !own { // otherwise this delta has cloned the map already
		values = maps.Clone(values)
	}
	if m.Value == nil {
		delete(values, m.Name)
	} else {
		setEntry(&values, m.Name, *m.Value)
	}
	if len(values) == 0 {
		d.removeConfigs(resource)
		return nil
	}
	d.copyConfigsOnWrite()
	put(d.next.configs, resource, values)
	markTouched(&d.touched.configs, resource)
	return nil
}

func (d *Delta) removeConfigs(resource ConfigResource) {
	if d.next.Config(resource.Type, resource.Name) == nil {
		return
	}
	d.copyConfigsOnWrite()
	remove(d.next.configs, resource)
	markTouched(&d.touched.configs, resource)
}

package metadata

// restoreLinkStates repairs a snapshot that was written by a controller of a release without links, as after a rollback. A link keeps
// read-only copies of topics of another cluster. Such a controller preserves the settings of linked topics, but drops the LinkState
// of their partitions, so the copies would count as ordinary, writable partitions.
//
// The snapshot is recognized by having linked topics, and no partition with a LinkState. The partitions of those topics
// are then set to LinkCopying.
func (d *Delta) restoreLinkStates() error {
	if d.next.Feature(MillraceFeature) == 0 {
		return nil
	}
	var copies []*Topic
	for t := range d.next.Topics() {
		for _, p := range t.Partitions {
			if p.Link != LinkNone {
				return nil
			}
		}
		if d.next.LinkOf(t.Name) != "" {
			copies = append(copies, t)
		}
	}
	for _, t := range copies {
		for number, p := range t.Partitions {
			record := p.Record(t.ID, int32(number))
			record.Link = int8(LinkCopying)
			if err := d.Replay(&record); err != nil {
				return err
			}
		}
	}
	return nil
}

package metadata

// restoreLinkStates repairs a snapshot that a controller of a release without links has written, as after a rollback. Such a
// controller keeps the settings of linked topics and drops the states of their partitions, so the copies would count as ordinary
// partitions. The snapshot has linked topics then, and no state at all.
func (d *Delta) restoreLinkStates() error {
	if d.next.Feature(LinkFeature) == 0 {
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

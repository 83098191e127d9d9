package binlog

import "fmt"

// readMarker reads an event that begins or ends a transaction, or lies between transactions.
func (r *Reader) readMarker(f *frame) error {
	c, err := r.load(f, f.left)
	if err != nil {
		return err
	}
	switch e := &r.event; f.eventType {
	case gtidEvent, anonymousEvent:
		r.readGTID(&c)
	case taggedGTIDEvent:
		r.readTaggedGTID(&c)
	case domainGTIDEvent:
		r.readDomainGTID(&c)
	case previousGTIDsEvent:
		e.Kind, e.Previous = PreviousGTIDs, c.gtidSet()
	case gtidListEvent:
		e.Kind, e.Previous = PreviousGTIDs, c.gtidList()
	case prepareEvent: // one phase (1) │ XID
		e.Kind = Prepare
		e.OnePhase = c.uint(1) != 0
		e.XID = c.xid(4)
	case incidentEvent: // number (2) │ length (1) │ text
		e.Kind, e.Reason = Incident, fmt.Sprintf("the server has logged incident %d, %q", c.uint(2), c.take(c.int(1)))
	}
	return c.err()
}

func (r *Reader) begin(g GTID) {
	r.event.Kind, r.event.GTID = Begin, g
	r.event.Index, r.index = 0, 1
	clear(r.tables.byID)
}

func (r *Reader) gtid(uuid, tag []byte, number uint64) GTID {
	if number == 0 {
		return GTID{}
	}
	return GTID{Source: intern(&r.source, appendSource(r.discarded[:0], uuid, tag)), Number: number}
}

// readGTID reads MySQL's event. The highest bit of this server's time says that the first server's time follows.
//
//	flags (1) │ UUID (16) │ number (8) │ logical clock (17) │ commit time (7) │ optional commit time (7) │ ...
func (r *Reader) readGTID(c *cursor) {
	const clockSize, timeSize = 17, 7
	c.take(1)
	r.begin(r.gtid(c.take(uuidSize), nil, c.uint(8)))
	if len(c.rest) < clockSize+timeSize { // a file from before an upgrade to 8.0
		return
	}
	c.take(clockSize)
	r.event.Committed = c.signed(timeSize)
	if r.event.Committed < 0 {
		r.event.Committed = c.signed(timeSize)
	}
}

// readTaggedGTID reads the event of MySQL 8.3. All numbers, and even the bytes of the UUID, have a varying length.
//
//	version │ length │ last required field │ for each field, in order: id │ value
func (r *Reader) readTaggedGTID(c *cursor) {
	const uuidField, numberField, tagField, timeField, firstTimeField = 1, 2, 3, 6, 7
	var (
		uuid   [uuidSize]byte
		tag    []byte
		number uint64
	)
	for range 3 {
		c.varying()
	}
	for field := c.varying(); field <= firstTimeField && !c.bad; field = c.varying() {
		switch field {
		case uuidField:
			for i := range uuid {
				uuid[i] = byte(c.varying())
			}
		case numberField:
			number = c.varying() >> 1 // the lowest bit is the sign
		case tagField:
			tag = c.take(int(c.varying()))
		case timeField, firstTimeField:
			r.event.Committed = int64(c.varying())
		default:
			c.varying()
		}
	}
	r.begin(r.gtid(uuid[:], tag, number))
}

// readDomainGTID reads MariaDB's event.
//
//	number (8) │ domain (4) │ flags (1) │ optional id of a group commit (8) │ optional XID │ ...
func (r *Reader) readDomainGTID(c *cursor) {
	const standalone, grouped, preparesXA, completesXA = 1, 2, 64, 128
	r.begin(GTID{Number: c.uint(8), Domain: uint32(c.uint(4)), Server: r.event.ServerID})
	flags := c.uint(1)
	r.event.Standalone = flags&standalone != 0
	if flags&grouped != 0 {
		c.take(8)
	}
	if flags&(preparesXA|completesXA) != 0 {
		r.event.XID = c.xid(1)
	}
}

// xid reads the name of an XA transaction.
//
//	format (4) │ length of the id │ length of the branch │ id │ branch
func (c *cursor) xid(lengthSize int) string {
	format, id, branch := c.uint(4), c.int(lengthSize), c.int(lengthSize)
	return fmt.Sprintf("X'%x',X'%x',%d", c.take(id), c.take(branch), format)
}

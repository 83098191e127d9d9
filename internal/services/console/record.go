package console

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
)

// maxWhole limits the text that is shown for a single requested record. The download has all of a longer record.
const maxWhole = 16 << 20

var errMasked = fault{http.StatusForbidden, "MASKED"}

// showRecord answers with one record. The parameters of a search only mark their hits in it.
func (c *Console) showRecord(r *call) (any, error) {
	partition, offset, err := positionIn(r)
	if err != nil {
		return nil, err
	}
	d, err := c.decoderFor(r.ctx, r, maxWhole)
	if err != nil {
		return nil, err
	}
	var line *recordLine
	err = c.readRecord(r, partition, offset, func(w *searchQuery, read *scan.Record) error {
		visible := w.masked(read)
		key, value := w.open(d, visible)
		line = w.show(d, read, visible, key, value)
		return nil
	})
	return line, err
}

// downloadRecord answers with the bytes of a key or a value.
func (c *Console) downloadRecord(w http.ResponseWriter, request *http.Request) {
	ctx, cancel := context.WithTimeout(request.Context(), callTimeout)
	defer cancel()
	part := request.PathValue("part")
	if part != "key" && part != "value" {
		c.fail(w, request, errNotFound.with("A record has a key and a value, but no %s.", part))
		return
	}
	r := &call{request, w, ctx, c.readOnly(request)}
	partition, offset, err := positionIn(r)
	if err != nil {
		c.fail(w, request, err)
		return
	}
	var name string
	var body []byte
	err = c.readRecord(r, partition, offset, func(wanted *searchQuery, read *scan.Record) error {
		stored, visible := read.Value, wanted.masked(read).Value
		if part == "key" {
			stored, visible = read.Key, wanted.masked(read).Key
		}
		switch {
		case !bytes.Equal(stored, visible):
			return errMasked.with("Parts of this %s are hidden from your user, so its bytes cannot be downloaded.", part)
		case stored == nil:
			return errNotFound.with("The %s of this record is null.", part)
		}
		name, body = fmt.Sprintf("%s-%d-%d.%s", wanted.topic, read.Partition, read.Offset, part), bytes.Clone(stored)
		return nil
	})
	if err != nil {
		c.fail(w, request, err)
		return
	}
	asAttachment(w, name)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.Write(body)
}

// positionIn returns the record that the path names.
func positionIn(r *call) (partition int32, offset int64, _ error) {
	positions, err := transfer.ParsePositions([]string{r.PathValue("partition") + "/" + r.PathValue("offset")})
	if err != nil {
		return 0, 0, errInvalid.with("A record is named by the number of its partition and by its offset.")
	}
	return positions[0].Partition, positions[0].Offset, nil
}

// readRecord hands a record of the path's topic to a function, or returns an error.
func (c *Console) readRecord(r *call, partition int32, offset int64, do func(*searchQuery, *scan.Record) error) error {
	if err := enter(r.ctx, c.searches); err != nil {
		return err
	}
	defer func() { <-c.searches }()
	w, err := c.wanted(r.ctx, r)
	if err != nil {
		return err
	}
	topic, err := c.searched(r, w)
	if err != nil {
		return err
	}
	if _, exists := topic.Detail.Partitions[partition]; !exists {
		return errNoTopic.with("Topic %s has no partition %d.", w.topic, partition)
	}
	ranges, err := topic.Ranges(r.ctx, []int32{partition})
	if err != nil {
		return scanProblem(err)
	}
	ranges[0].From, ranges[0].To = max(ranges[0].From, offset), min(ranges[0].To, offset+1)
	s, found := topic.Scan(ranges, new(scan.Meter)), false
	err = s.Run(r.ctx, func(read *scan.Record) error {
		found = true
		return do(w, read)
	})
	switch {
	case err != nil || found:
		return scanProblem(err)
	case len(s.Problems) > 0:
		return errNotFound.with("%s", s.Problems[0])
	case w.committed:
		return errNotFound.with("Partition %d of %s has no record at offset %d, or only one that is not committed.", partition, w.topic, offset)
	}
	return errNotFound.with("Partition %d of %s has no record at offset %d.", partition, w.topic, offset)
}

package console

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// selection is the records that the parameters of a search find.
type selection struct {
	transfer.Selection
	*searchQuery
	decoder *decoder
}

// selection parses the parameters of a search. If chosen is not nil, it limits the selection to the records at those positions.
func (c *Console) selection(ctx context.Context, r *call, chosen []string, committed bool) (s selection, err error) {
	if s.Chosen, err = transfer.ParsePositions(chosen); err != nil {
		return s, errInvalid.with("records: %v.", err)
	}
	if s.searchQuery, err = c.wanted(ctx, r); err != nil {
		return s, err
	}
	s.committed = s.committed || committed
	if s.decoder, err = c.decoderFor(ctx, r, 0); err != nil {
		return s, err
	}
	if s.Topic, err = c.searched(r, s.searchQuery); err != nil {
		return s, err
	}
	from := r.URL.Query().Get("from")
	if from == "" || from == "newest" {
		from = "oldest"
	}
	lanes, _, err := c.settledLanes(r.ctx, s.Topic.Detail, s.searchQuery, from, "")
	if err == nil && len(s.away) > 0 {
		err = errNoLeader.with("These partitions have no leader: %s.", strings.Trim(fmt.Sprint(s.away), "[]"))
	}
	if err == nil {
		err = s.narrow(r.ctx, s.Topic, lanes)
	}
	for _, l := range lanes {
		s.Ranges = append(s.Ranges, scan.Range{Partition: l.partition, From: l.next, To: l.end})
	}
	if w, d := s.searchQuery, s.decoder; w.filtered() {
		s.Match = func(read *scan.Record) bool { return w.matches(d, read.Partition, w.masked(read)) }
	}
	return s, err
}

func (s selection) run(ctx context.Context, to transfer.Sink, report func(transfer.Progress) error) (transfer.Progress, error) {
	withheld := s.Withheld(ctx)
	p, err := s.Run(ctx, to, report)
	p.Note(withheld...)
	if s.where != nil {
		p.Problems = append(p.Problems, s.where.Problems()...)
		p.Note(s.where.Notes()...)
	}
	p.Note(s.decoder.Notes()...)
	return p, err
}

// requireStored returns an error if the console masks this topic for the user. Such a user must not read its raw bytes.
func (r *call) requireStored(topic string) error {
	if permitOf(r.Request).access.Masker(topic) != nil {
		return errMasked.with("Parts of %s are hidden from your user, so its bytes cannot be copied. CSV has what you see.", topic)
	}
	return nil
}

// unmasked wraps a sink that receives the raw bytes of records. It rejects a record of which any part is masked for the user.
type unmasked struct {
	transfer.Sink
	wanted *searchQuery
}

// Write implements transfer.Sink.
func (u unmasked) Write(ctx context.Context, r *scan.Record) error {
	if visible := u.wanted.masked(r); !bytes.Equal(visible.Key, r.Key) || !bytes.Equal(visible.Value, r.Value) || !sameHeaders(visible, r) {
		return errMasked.with("Parts of the record %d/%d are hidden from your user, so its bytes cannot be copied.", r.Partition, r.Offset)
	}
	return u.Sink.Write(ctx, r)
}

func sameHeaders(visible *record.Record, stored *scan.Record) bool {
	return slices.EqualFunc(visible.Headers, stored.Headers, func(a, b record.RecordHeader) bool { return bytes.Equal(a.Value, b.Value) })
}

// exportRecords prepares a file. The request for the file reads the records.
func (c *Console) exportRecords(r *call) (any, error) {
	var request struct {
		Format  string   `json:"format"`
		Records []string `json:"records"` // null for all that the search finds
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	topic, extension := r.PathValue("topic"), ".csv"
	switch request.Format {
	case "", "json":
		if err := r.requireStored(topic); err != nil {
			return nil, err
		}
		extension = ".jsonl"
	case "csv":
	default:
		return nil, errInvalid.with("format is %q; it is json or csv.", request.Format)
	}
	return c.newJob(r, func(j *job) error {
		s, err := c.selection(j.ctx, r, request.Records, false)
		j.file = topic + extension
		j.work = func(file io.Writer, report func(transfer.Progress) error) (transfer.Progress, error) {
			if request.Format == "csv" {
				table := transfer.NewCSV(file, s.asText)
				table.MarkUncommitted(s.Topic)
				table.MarkEncoding()
				return s.run(j.ctx, table, report)
			}
			return s.run(j.ctx, unmasked{transfer.NewJSON(file, topic), s.searchQuery}, report)
		}
		return err
	})
}

// asText returns a record as the list shows it, but whole.
func (s selection) asText(read *scan.Record) record.Record {
	visible := *s.masked(read)
	hideInternals(&visible)
	key, value := s.open(s.decoder, &visible)
	return record.Record{Key: key.textOrRaw(), Value: value.textOrRaw(), Headers: visible.Headers}
}

// resendRecords starts to write committed records to a topic.
func (c *Console) resendRecords(r *call) (any, error) {
	var request struct {
		To       string   `json:"to"`
		Records  []string `json:"records"` // null for all that the search finds
		KeepTime bool     `json:"keepTime"`
		DryRun   bool     `json:"dryRun"`
		Preview  string   `json:"preview"` // the id of a dry run
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if request.To == "" {
		return nil, errInvalid.with("to is empty; it is the topic to write.")
	}
	if err := r.require(writeTopic, request.To); err != nil {
		return nil, err
	}
	if err := r.requireStored(r.PathValue("topic")); err != nil {
		return nil, err
	}
	return c.newJob(r, func(j *job) error {
		s, err := c.selection(j.ctx, r, request.Records, true)
		if err != nil {
			return err
		}
		to, err := transfer.NewResender(r.ctx, s.Topic, request.To, c.writerUnless(request.DryRun))
		if err != nil {
			return err
		}
		if err := c.jobs.limit(j, request.DryRun, request.Preview, &s.Selection); err != nil {
			return err
		}
		to.KeepTime = request.KeepTime
		j.work = func(_ io.Writer, report func(transfer.Progress) error) (transfer.Progress, error) {
			p, err := s.run(j.ctx, unmasked{to, s.searchQuery}, report)
			p.Note(to.Warnings()...)
			return p, err
		}
		return nil
	})
}

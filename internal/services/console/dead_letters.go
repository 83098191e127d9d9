package console

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/scan"
)

// maxLetters is the maximum number of dead-letter records in a response.
const maxLetters = 200

// lettersView is the answer of GET /api/groups/{group}/dead-letters.
type lettersView struct {
	Topic    *string      `json:"topic"`              // null if the group has none, or the user may not read it
	Internal bool         `json:"internal,omitempty"` // the topic is the cluster's own, which nobody can browse
	Dead     int64        `json:"dead"`               // dead-letter records that have not been resent
	Resent   int64        `json:"resent"`             // dead-letter records that have been resent
	Complete bool         `json:"complete"`           // the whole topic was read
	Letters  []letterLine `json:"letters"`            // the newest of those that have not been resent
	Problems []string     `json:"problems"`
}

type letterLine struct {
	Record    string `json:"record"` // in the dead-letter topic
	Timestamp int64  `json:"timestamp"`
	transfer.Letter
	Key   *datum `json:"key"` // of the copy
	Value *datum `json:"value"`
}

func (c *Console) listLetters(r *call) (any, error) {
	v := lettersView{Complete: true, Letters: []letterLine{}, Problems: []string{}}
	q, err := transfer.FindQueue(r.ctx, c.client, r.PathValue("group"))
	switch {
	case errors.Is(err, transfer.ErrNoQueue), errors.Is(err, kerr.InvalidRequest), kafkaerr.Unsupported(err): // Kafka 3 has no such settings
		return v, nil
	case err != nil:
		return nil, err
	case !q.Internal() && !r.may(readTopic, q.Topic):
		return v, nil
	}
	if err := enter(r.ctx, c.searches); err != nil {
		return nil, err
	}
	defer func() { <-c.searches }()
	v.Topic, v.Internal = &q.Topic, q.Internal()
	w := &searchQuery{topic: q.Topic, keyAs: automatic, valueAs: automatic, mask: c.masker(r.ctx, r, q.Topic)}
	d := newDecoder(r.ctx, c.decoder(), q.Topic, minText)
	p, err := q.List(r.ctx, scan.Budget{Time: searchTime, Bytes: searchBytes}, func(read *scan.Record, _ transfer.Letter, resent bool) {
		if resent {
			v.Resent++
			return
		}
		v.Dead++
		visible := w.masked(read)
		l, is := transfer.ParseLetter(visible.Headers)
		if !is || !r.may(viewTopic, l.Topic) {
			return
		}
		position := transfer.Position{Partition: read.Partition, Offset: read.Offset}
		line := letterLine{Record: position.String(), Timestamp: read.Timestamp, Letter: l}
		line.Cause = string(truncate([]byte(l.Cause), minText))
		// A dead-letter record must not bypass the permissions and masks of its original topic.
		if !q.Internal() && r.may(readTopic, l.Topic) && r.requireStored(l.Topic) == nil {
			key, value := w.open(d, visible)
			line.Key, line.Value = key.show(d.maxLength), value.show(d.maxLength)
		}
		v.Letters = append(v.Letters, line)
		if len(v.Letters) == 2*maxLetters {
			v.Letters = newest(v.Letters)
		}
	})
	_, exhausted := errors.AsType[*scan.Exhausted](err)
	if _, missing := errors.AsType[*scan.Missing](err); err != nil && !exhausted && !missing { // the first letter may create the topic
		return nil, scanProblem(err)
	}
	v.Letters, v.Complete, v.Problems = newest(v.Letters), !exhausted, append(v.Problems, p.Problems...)
	return v, nil
}

// newest returns the letters that an answer has space for, the newest first.
func newest(all []letterLine) []letterLine {
	slices.SortFunc(all, func(a, b letterLine) int {
		return cmp.Or(cmp.Compare(b.Timestamp, a.Timestamp), cmp.Compare(b.Offset, a.Offset), cmp.Compare(a.Record, b.Record))
	})
	return all[:min(len(all), maxLetters)]
}

// resendLetters starts to send dead letters back.
func (c *Console) resendLetters(r *call) (any, error) {
	var request struct {
		Records []string `json:"records"` // null for all
		Again   bool     `json:"again"`
		Guess   bool     `json:"guess"`
		DryRun  bool     `json:"dryRun"`
		Preview string   `json:"preview"` // the id of a dry run
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	chosen, err := transfer.ParsePositions(request.Records)
	if err != nil {
		return nil, errInvalid.with("records: %v.", err)
	}
	q, err := transfer.FindQueue(r.ctx, c.client, r.PathValue("group"))
	if errors.Is(err, transfer.ErrNoQueue) {
		return nil, errNotFound.with("This group has no dead-letter topic.")
	}
	if err == nil && !q.Internal() && !r.may(readTopic, q.Topic) {
		err = errForbidden.with("Your user lacks permission to read the dead-letter topic of this group.")
	}
	if err != nil {
		return nil, err
	}
	how := transfer.Return{Chosen: chosen, Again: request.Again, Guess: request.Guess, Writer: c.writerUnless(request.DryRun)}
	how.Admit = func(topic string) error {
		if !r.may(writeTopic, topic) {
			return errors.New("your user lacks the right to write their topic")
		}
		// The outcome says whether a letter's copy equals the record, so a letter made by hand could try values of a hidden field.
		if !q.Internal() && r.may(writeTopic, q.Topic) && r.requireStored(topic) != nil {
			return errors.New("parts of their topic are hidden from your user, who may also write the dead-letter topic")
		}
		return nil
	}
	return c.newJob(r, func(j *job) error {
		if !request.DryRun {
			j.alone = q.Group
		}
		how.Limit = func(s *transfer.Selection) error { return c.jobs.limit(j, request.DryRun, request.Preview, s) }
		j.work = func(_ io.Writer, report func(transfer.Progress) error) (transfer.Progress, error) {
			return q.Resend(j.ctx, how, report)
		}
		return nil
	})
}

// isLetterSetting reports whether a key of a group is about its dead letters. These keys copy records from one topic to another, past
// the rights and masks of both, so a change needs the right to manage the cluster.
func isLetterSetting(key string) bool { return strings.Contains(key, "errors.deadletterqueue.") }

// guardLetterSetting marks a setting that the user may not change, and hides the name of a topic that the user may not see.
func (r *call) guardLetterSetting(line *configLine) {
	if !isLetterSetting(line.Name) {
		return
	}
	line.ReadOnly = line.ReadOnly || !r.may(manageCluster, "")
	if strings.HasSuffix(line.Name, ".topic.name") && line.Source == "group" && line.Value != nil && !r.may(viewTopic, *line.Value) {
		line.Value, line.Sensitive = nil, true
	}
}

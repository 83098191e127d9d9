package schemacheck

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/schema/validate"
	"github.com/millrace-io/millrace/server/internal/codecs"
)

// idUse is what a key or a value says about its schema. It passes if its header or its prefix has a registered id.
type idUse struct {
	key                  bool
	hasHeader, hasPrefix bool
	header, prefix       validate.ID
}

func (u idUse) part() string {
	if u.key {
		return "key"
	}
	return "value"
}

// maxIDUses bounds the distinct ids of one batch that are held in memory.
const maxIDUses = 2 * maxRecordErrors

// checkIDs refuses a batch with a key or a value whose id is not registered for the topic. It asks the registry between two passes over the
// records, so that it holds no codec while it waits.
func (t *Topic) checkIDs(batch record.Batch) Verdict {
	var distinct []idUse
	problems := make(map[idUse]string)
	err := t.visitIDs(batch, func(_ int32, use idUse) {
		if _, seen := problems[use]; !seen && len(distinct) < maxIDUses {
			problems[use] = ""
			distinct = append(distinct, use)
		}
	})
	if err != nil {
		return Verdict{Err: err}
	}
	refused := 0
	for i := 0; i < len(distinct) && refused < maxRecordErrors; i++ {
		problem, err := t.idProblem(distinct[i])
		if err != nil {
			return t.unavailable(err)
		}
		if problem != "" {
			problems[distinct[i]] = problem
			refused++
		}
	}
	if refused == 0 && len(distinct) == maxIDUses {
		return Verdict{Err: kafka.MessageTooLarge.Errorf("the batch has %d schemas or more", maxIDUses)}
	}
	if refused == 0 {
		return Verdict{}
	}
	verdict, last := Verdict{Err: kafka.InvalidRecord.Errorf("one or more records have no schema that is registered for the topic")}, int32(-1)
	err = t.visitIDs(batch, func(index int32, use idUse) {
		if problems[use] == "" || index == last {
			return
		}
		if len(verdict.Records) < maxRecordErrors {
			verdict.Records = append(verdict.Records, record.RecordError{Index: index, Message: problems[use]})
		}
		if verdict.invalid == 0 {
			verdict.example = "the " + use.part() + " has no id of a schema that is registered for the topic"
		}
		verdict.invalid++
		last = index
	})
	if err != nil {
		return Verdict{Err: err}
	}
	return verdict
}

// idProblem returns why a key or a value is refused, or "".
func (t *Topic) idProblem(use idUse) (string, error) {
	strategy := t.valueStrategy
	if use.key {
		strategy = t.keyStrategy
	}
	var ids []validate.ID
	if use.hasHeader {
		ids = append(ids, use.header)
	}
	if use.hasPrefix {
		ids = append(ids, use.prefix)
	}
	if ids == nil {
		return fmt.Sprintf("the %s does not begin with the id of a schema", use.part()), nil
	}
	var failure error
	for _, id := range ids {
		registered, err := t.v.ids.registered(questionOf(t.name, use.part(), strategy, id))
		if registered {
			return "", nil
		} else if err != nil {
			failure = err
		}
	}
	return fmt.Sprintf("the schema %s of the %s is not registered for the topic", ids[0], use.part()), failure
}

// visitIDs calls visit once for each key and value that is checked and not null. The only error is MESSAGE_TOO_LARGE.
func (t *Topic) visitIDs(batch record.Batch, visit func(index int32, use idUse)) error {
	useOf := func(data, header []byte, key bool) idUse {
		use := idUse{key: key}
		use.prefix, _, use.hasPrefix = validate.CutID(data)
		use.header, _, use.hasHeader = validate.CutID(header)
		return use
	}
	w := walk{batch: batch}
	return codecs.WithinOrAlone(t.v.budget, 0, func(lease codecs.Lease) error {
		return w.resume(lease, func(index int32, r record.Record) error {
			if t.keys && r.Key != nil {
				visit(index, useOf(r.Key, lastHeader(r.Headers, validate.KeyHeader), true))
			}
			if t.values && r.Value != nil {
				visit(index, useOf(r.Value, lastHeader(r.Headers, validate.ValueHeader), false))
			}
			return nil
		})
	})
}

package query

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// keyReader decodes the keys of one topic, and notices when its guesses disagree.
type keyReader struct {
	format syntax.KeyFormat
	masked bool // a mask has replaced the present key, so it has lost its format

	// By the length of a key: whether one was taken for an integer, and whether one was taken for something else.
	integers, others [9]bool
}

func (k *keyReader) open(d *decode.Decoder, r *record.Record) decode.Opened {
	key := r.Key
	if k.format != "" && !k.masked {
		return decode.Opened{Datum: decode.Key(key, k.format)}
	}
	opened := d.Read(decode.KeyPart, key, r.Headers)
	if k.masked {
		return opened
	}
	if opened.Form == plan.Guessed {
		k.integers[len(key)] = true
	} else if len(key) < len(k.others) {
		k.others[len(key)] = true
	}
	return opened
}

func (k *keyReader) notes(topic string) (notes []string) {
	for size := range k.integers {
		if k.integers[size] && k.others[size] {
			notes = append(notes, fmt.Sprintf("Only some keys of %d bytes were read as integers. If all are, write %s with (key_format = 'int%d').",
				size, topic, 8*size))
		}
	}
	return notes
}

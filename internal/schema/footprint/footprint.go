// Package footprint charges an account with what decoding a record will allocate, which can be thousands of times the record.
// It leaves invalid bytes to the decoder.
package footprint

import (
	"context"

	"github.com/millrace-io/millrace/internal/system/work"
)

const (
	// RecordBytes is the minimum of the memory limit for decoding one record.
	RecordBytes = 64 << 20
	// FreeBytes is the memory that a row or a record may use without reserving it from the pool of the process.
	FreeBytes = 1 << 20

	bytesPerByte = 2
	// A step of a decoder copies about one byte.
	recordSteps, stepsPerByte = 1 << 30, 256
	// valueBytes is what a decoder allocates for a value in a slice or a map.
	valueBytes = 48
)

// Account returns the account for decoding or encoding a record of this size. Its limits do not depend on other records, so a record that
// is read again has the same outcome. The caller must call Reset. The context may be nil.
func Account(ctx context.Context, size int) work.Account {
	pool := work.Process().Records
	return work.Account{
		Bytes: max(RecordBytes, pool.Size()) + bytesPerByte*int64(size), Steps: recordSteps + stepsPerByte*int64(size),
		Pool: pool, Free: FreeBytes, Context: ctx,
	}
}

// smallJSON is the size up to which a text takes about FreeBytes at most, and is not worth a second pass.
const smallJSON = 16 << 10

// JSON returns what the values of a text take when it is parsed, and 0 for a small text.
func JSON(text []byte) int {
	if len(text) <= smallJSON {
		return 0
	}
	values, _ := countJSON(text, nil)
	return len(text) + values*valueBytes
}

// countJSON counts the values and the objects in a JSON text. Member names count as values, and a number that keeps its digits counts three times.
// It calls opened, unless that is nil, with the text that follows the brace of each object.
func countJSON(text []byte, opened func(rest []byte)) (values, objects int) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
		case '{':
			if values, objects = values+1, objects+1; opened != nil {
				opened(text[i+1:])
			}
		case '[', ',', ':':
			values++
		case '.', 'E':
			values += 2
		case 'e':
			if i > 0 && text[i-1] <= '9' {
				values += 2
			}
		}
	}
	return values, objects
}

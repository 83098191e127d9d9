// Package invalidtext finds the strings that are not valid UTF-8, whose bytes JSON replaces by U+FFFD.
package invalidtext

import (
	"bytes"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
)

// In reports whether a value has such a string at any depth.
func In(v connect.Value) bool {
	if text, encoded := v.Encoded(); encoded {
		return !utf8.Valid(text)
	}
	switch v.Type() {
	case connect.TypeString:
		return !utf8.ValidString(v.Str())
	case connect.TypeArray:
		return slices.ContainsFunc(v.Items(), In)
	case connect.TypeStruct:
		return slices.ContainsFunc(v.StructFields(), In)
	case connect.TypeMap:
		return slices.ContainsFunc(v.Entries(), func(e connect.Entry) bool { return In(e.Key) || In(e.Value) })
	}
	return false
}

// Replaced reports whether the text that a value was written to has lost such bytes. It looks at the value only if the text has U+FFFD.
func Replaced(written []byte, v connect.Value) bool {
	return bytes.Contains(written, []byte("\uFFFD")) && In(v)
}

// KeyAdvice is the remedy for a key with such a string.
const KeyAdvice = "Set key.converter to the format of the keys. StringConverter keeps all bytes with " +
	"key.converter.converter.encoding=ISO-8859-1, and replaces the invalid ones with key.converter.converter.encoding.errors=replace"

// Check is for a sink that has written a record as JSON for an index or a service. It raises a finding for the value, because one stray
// byte would otherwise stop a stream of logs. If the sink has used the key, it returns an error for it, which must fail the task.
func Check(task *connect.SinkContext, r *connect.SinkRecord, written []byte, usesKey bool) error {
	if usesKey && Replaced(written, r.Key.Value) {
		return fmt.Errorf("the key of the record %s is not valid UTF-8, so different keys could become equal. %s", r.Mark, KeyAdvice)
	}
	if Replaced(written, r.Value.Value) {
		topic := r.Mark.TopicPartition().Topic
		// Verdict: exception: One stray byte would stop a stream of logs. StringConverter replaces it only for Pipeline, or if its setting
		// says so.
		task.ReportLoss(connect.Loss{Subject: topic, Cause: "invalid UTF-8", Text: "Records of " + topic + " have strings that are " +
			"not valid UTF-8, and the sink has replaced the invalid bytes by U+FFFD. Have the producer write UTF-8, or bytes."})
	}
	return nil
}

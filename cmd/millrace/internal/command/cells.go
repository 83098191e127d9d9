package command

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// JoinIDs writes broker ids with commas between.
func JoinIDs(ids []int32) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.Itoa(int(id))
	}
	return strings.Join(words, ",")
}

// Size, Grouped and Plural are shorthands for the formatting functions of package amount.
var Size, Grouped, Plural = amount.Bytes, amount.Grouped, amount.Of

// OrNull is the cell of a string that may be null.
func OrNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// OrDash is the cell of a value that may be unknown.
func OrDash[T any](value *T) string {
	if value == nil {
		return "-"
	}
	return fmt.Sprint(*value)
}

// SizeOrDash is OrDash for a number of bytes.
func SizeOrDash(bytes *int64) string {
	if bytes == nil {
		return "-"
	}
	return Size(*bytes)
}

package format

import "fmt"

// MaxExpansion bounds the memory of a schema that is out of proportion to its text: compiled patterns, and long names that the full
// names of their members repeat.
const MaxExpansion = 128 << 20

// ErrExpansion is the error for a schema beyond MaxExpansion.
var ErrExpansion = fmt.Errorf("the patterns and full names of the schema take more than %d MiB of memory", MaxExpansion>>20)

// NameExpansion returns the expansion by one full name of that length. A usual name has none.
func NameExpansion(length int) int64 {
	const usual, copies = 256, 8
	return copies * int64(max(0, length-usual))
}

package command

import "github.com/millrace-io/millrace/internal/amount"

// ParseSize reads bytes with a unit: 512MiB, 2G, 1073741824. Powers of 1024, whatever the spelling, as the
// sizes of memory are.
func ParseSize(flag, value string) (int64, error) {
	n, ok := amount.ParseBytes(value, amount.Binary)
	if !ok || n < 1 || n > 1<<62 {
		return 0, Usagef("%s is %q; it is a number of bytes with a unit, such as 512MiB or 2GiB", flag, value)
	}
	return int64(n), nil
}

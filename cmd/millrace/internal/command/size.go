package command

import "github.com/millrace-io/millrace/internal/system/amount"

// ParseSize reads bytes with a unit: 512MiB, 2G, 1073741824. Powers of 1024, whatever the spelling, as the
// sizes of memory are.
func ParseSize(flag, value string) (int64, error) {
	n, ok := amount.ParseBytes(value, amount.Binary)
	if !ok || n < 1 || n > 1<<62 {
		return 0, Usagef("%s is %q; it is a number of bytes with a unit, such as 512MiB or 2GiB", flag, value)
	}
	return int64(n), nil
}

// ParseRate reads bytes per second: 50MiB, 50MiB/s, 2TB/d or 1Gbit/s. As in ParseSize, a MB is 1,048,576 bytes.
func ParseRate(flag, value string) (int64, error) {
	n, ok := amount.ParseRate(value, amount.Binary)
	if !ok || n < 1 || n > 1<<62 {
		return 0, Usagef("%s is %q; it is a number of bytes per second with a unit, such as 50MiB/s", flag, value)
	}
	return int64(n), nil
}

// RateUnit ends the help of a flag that ParseRate reads.
const RateUnit = "; 1MB is 1MiB"

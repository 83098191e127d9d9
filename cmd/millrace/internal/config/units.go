package config

import (
	"math"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/sizing"
)

// ResolveUnits replaces values such as retention.ms=7d and retention.bytes=10GiB by plain numbers, and prints each.
func ResolveUnits(cmd *cobra.Command, configs map[string]string) error {
	for _, key := range command.SortedKeys(configs) {
		value := strings.TrimSpace(configs[key])
		if value == "" || !unicode.IsDigit(rune(value[0])) || !unicode.IsLetter(rune(value[len(value)-1])) {
			continue
		}
		var number int64
		switch {
		case strings.HasSuffix(key, ".ms"):
			span, err := sizing.Span(value)
			if err != nil {
				return command.Usagef("%s is %q; without a unit it is milliseconds, and with one %w", key, value, err)
			}
			number = span.Milliseconds()
		case strings.HasSuffix(key, ".bytes"):
			bytes, err := sizing.Size(value)
			if err != nil || bytes < 1 || bytes >= math.MaxInt64 {
				return command.Usagef("%s is %q; it is a number of bytes, or a size such as 16KB, 500MiB or 8GiB", key, value)
			}
			number = int64(math.Round(bytes))
		default:
			continue
		}
		configs[key] = strconv.FormatInt(number, 10)
		cmd.PrintErrf("%s: %s is %d.\n", key, value, number)
	}
	return nil
}

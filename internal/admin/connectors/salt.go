package connectors

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/system/redact"
)

// The salt of a hash mask is in the name of its setting, behind saltMark.
const saltMark = ".with.salt."

func hasSalt(key string) bool {
	return strings.HasPrefix(key, "column.mask.hash.") && strings.Contains(key, saltMark)
}

// WithoutSalt returns the name of a setting with redact.Hidden in place of its salt, if it has one.
func WithoutSalt(key string) string {
	if !hasSalt(key) {
		return key
	}
	mask, _, _ := strings.Cut(key, saltMark)
	return mask + saltMark + redact.Hidden
}

// HideSalts renames the settings that have a salt. A number is added where two names would otherwise be equal.
func HideSalts(config map[string]string) {
	counts := make(map[string]int)
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if hasSalt(key) {
			name, value := WithoutSalt(key), config[key]
			if counts[name]++; counts[name] > 1 {
				name += strconv.Itoa(counts[name])
			}
			delete(config, key)
			config[name] = value
		}
	}
}

// RestoreSalts undoes HideSalts with the settings that a connector has. Among several salts of one algorithm, the columns decide.
func RestoreSalts(config, have map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(config)) {
		mask, _, hidden := strings.Cut(key, saltMark+redact.Hidden)
		if !hidden {
			continue
		}
		names := slices.DeleteFunc(slices.Collect(maps.Keys(have)), func(name string) bool { return !strings.HasPrefix(name, mask+saltMark) })
		if len(names) > 1 {
			names = slices.DeleteFunc(names, func(name string) bool { return have[name] != config[key] })
		}
		if len(names) != 1 || config[names[0]] != "" {
			return fmt.Errorf("%s has %s in place of its salt, and the connector has none to keep for these columns; write the salt",
				key, redact.Hidden)
		}
		config[names[0]] = config[key]
		delete(config, key)
	}
	return nil
}

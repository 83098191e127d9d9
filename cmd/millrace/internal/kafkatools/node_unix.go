//go:build unix

package kafkatools

import (
	"fmt"
	"strconv"

	"github.com/millrace-io/millrace/server/offline"
)

// level is the level of a feature as kafka-features shows it: of the metadata by the name of its release.
func level(feature string, n int16) string {
	if feature != "metadata.version" {
		return strconv.Itoa(int(n))
	}
	release, err := offline.ReleaseOf(n)
	if err != nil {
		return fmt.Sprintf("UNKNOWN %d", n)
	}
	return release.Name
}

// releaseLevels returns the levels of all features that belong to a release.
func releaseLevels(name string) (map[string]int16, error) {
	release, err := offline.FindRelease(name)
	if err != nil {
		return nil, err
	}
	levels := map[string]int16{"metadata.version": release.Level}
	for _, f := range release.Features() {
		levels[f.Name] = f.Level
	}
	return levels, nil
}

package kafkatools

import (
	"errors"
	"strconv"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
)

// What the node's own files and tables are needed for is not there on Windows, where no node runs.
var errUnix = errors.New("this needs Linux or macOS; on Windows it works in WSL or a Linux container")

func runDumpLog(*tool.Call) error { return errUnix }
func runStorage(*tool.Call) error { return errUnix }

func storageVersions(*tool.Call, tool.Arguments) error     { return errUnix }
func storageDependencies(*tool.Call, tool.Arguments) error { return errUnix }

func releaseLevels(string) (map[string]int16, error) {
	return nil, errors.New("the releases are not known on Windows; name the levels with --feature")
}

func level(_ string, n int16) string { return strconv.Itoa(int(n)) }
